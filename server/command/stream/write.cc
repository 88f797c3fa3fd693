// Commands that add and remove entries.

#include <algorithm>

#include "server/command/args/container_args.h"
#include "server/command/args/number_args.h"
#include "server/command/stream/handlers.h"
#include "server/command/stream/ids.h"
#include "server/command/stream/producers.h"
#include "server/command/stream/references.h"

namespace raftkv::server::stream {
namespace {

struct Trim {
  enum class By : uint8_t { kNothing, kLength, kId };
  By by = By::kNothing;
  uint64_t length = 0;
  StreamId id;
  bool approximate = false;  // "~": some more entries may remain
  std::optional<uint64_t> limit;
  std::optional<ReferencePolicy> references;
};

struct Options {
  Trim trim;
  // XADD
  bool only_existing = false;
  std::optional<StreamId> id;  // nothing: the next one
  bool auto_sequence = false;  // "5-*": the next one with this time
  size_t id_index = 0;
  std::optional<IdempotencyKey> message;
};

// Reads MAXLEN or MINID at `index`, which moves to its last argument. False after an error reply.
bool parse_trim_threshold(DataContext& context, size_t& index, Trim& trim) {
  const Args args = context.args;
  const bool by_length = same_word(args[index], "MAXLEN");
  if (trim.by != Trim::By::kNothing) {
    context.reply.error(
        "ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
    return false;
  }
  const std::string_view next = args[++index];
  trim.approximate = next == "~" && index + 1 < args.size();
  if (trim.approximate || (next == "=" && index + 1 < args.size())) ++index;
  if (!by_length) {
    const auto id = id_or_reply(context, args[index]);
    if (!id) return false;
    trim.by = Trim::By::kId;
    trim.id = *id;
    return true;
  }
  const auto length = integer_or_reply(context, args[index]);
  if (!length) return false;
  if (*length < 0) {
    context.reply.error("ERR The MAXLEN argument must be >= 0.");
    return false;
  }
  trim.by = Trim::By::kLength;
  trim.length = static_cast<uint64_t>(*length);
  return true;
}

bool parse_trim_limit(DataContext& context, std::string_view text, Trim& trim) {
  const auto limit = integer_or_reply(context, text);
  if (!limit) return false;
  if (*limit < 0) {
    context.reply.error("ERR The LIMIT argument must be >= 0.");
    return false;
  }
  trim.limit = static_cast<uint64_t>(*limit);
  return true;
}

bool parse_xadd_id(DataContext& context, std::string_view text, Options& options) {
  const size_t dash = text.find('-');
  options.auto_sequence = dash != std::string_view::npos && text.substr(dash) == "-*";
  options.id = id_or_reply(context, options.auto_sequence ? text.substr(0, dash) : text);
  // IDMP with an explicit ID is allowed only in commands imported from a Redis primary, which sends
  // its replicas the ID that it has generated.
  if (options.id && options.message && !context.clock.imported) {
    context.reply.error("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
    return false;
  }
  return options.id.has_value();
}

// True if the trimming options are consistent, checked in Redis's order. False after an error
// reply.
bool trim_options_valid_or_reply(DataContext& context, const Trim& trim, bool add) {
  const char* error = nullptr;
  if (trim.limit.value_or(0) != 0 && trim.by == Trim::By::kNothing) {
    error = "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy";
  } else if (!add && trim.by == Trim::By::kNothing) {
    error = "ERR syntax error, XTRIM must be called with a trimming strategy";
  } else if (trim.limit && !trim.approximate && !context.clock.imported) {
    // A Redis primary turns "~" into "=" for its replicas, and leaves the LIMIT, which they ignore.
    error = "ERR syntax error, LIMIT cannot be used without the special ~ option";
  }
  if (error != nullptr) context.reply.error(error);
  return error == nullptr;
}

// Reads the options of XADD, up to the ID, or those of XTRIM. Empty after an error reply.
std::optional<Options> options_or_reply(DataContext& context, bool add) {
  const Args args = context.args;
  Options options;
  size_t i = 2;
  for (; i < args.size(); ++i) {
    const bool more = i + 1 < args.size();
    if (add && args[i] == "*") break;
    if (more && (same_word(args[i], "MAXLEN") || same_word(args[i], "MINID"))) {
      if (!parse_trim_threshold(context, i, options.trim)) return std::nullopt;
    } else if (more && same_word(args[i], "LIMIT")) {
      if (!parse_trim_limit(context, args[++i], options.trim)) return std::nullopt;
    } else if (add && same_word(args[i], "NOMKSTREAM")) {
      options.only_existing = true;
    } else if (!options.trim.references && reference_policy_named(args[i])) {
      options.trim.references = reference_policy_named(args[i]);
    } else if (add && ((more && same_word(args[i], "IDMPAUTO")) ||
                       (i + 2 < args.size() && same_word(args[i], "IDMP")))) {
      if (!parse_idmp_option(context, i, options.message)) return std::nullopt;
    } else if (add) {
      if (!parse_xadd_id(context, args[i], options)) return std::nullopt;
      break;
    } else {
      context.reply.error(kSyntaxError);
      return std::nullopt;
    }
  }
  options.id_index = i;
  return trim_options_valid_or_reply(context, options.trim, add) ? std::optional(options)
                                                                 : std::nullopt;
}

// True if the `count` entries from `rank` on would fill a node of Redis by their size.
bool fill_a_node(const Stream& stream, uint64_t rank, uint64_t count) {
  constexpr size_t kNodeBytes = 4096;
  if (count == 0) return false;
  size_t bytes = 0;
  for (Stream::Iterator entry = stream.at(rank); count != 0; entry.next(), --count) {
    for (Stream::Fields fields = entry.fields(); fields.left() != 0;) {
      const Stream::Field field = fields.next();
      bytes += field.name.size() + field.value.size();
      if (bytes >= kNodeBytes) return true;
    }
  }
  return false;
}

// Returns how many of the oldest entries MAXLEN or MINID removes. With "~", Redis removes only
// whole radix tree nodes, whose sizes depend on earlier writes. Here "~" rounds down to a multiple
// of 100, as if all nodes were full, unless all entries go or the rest is large.
uint64_t count_entries_to_trim(const Stream& stream, const Trim& trim) {
  constexpr uint64_t kTogether = 100;
  constexpr uint64_t kLimit = 100 * kTogether;
  const uint64_t size = stream.size();
  if (trim.by == Trim::By::kNothing) return 0;
  uint64_t more =
      trim.by == Trim::By::kId ? stream.count_before(trim.id) : size - std::min(size, trim.length);
  if (!trim.approximate) return more;
  const uint64_t limit = trim.limit.value_or(kLimit);
  if (limit != 0 && more > limit) more = limit;
  const uint64_t rounded = more / kTogether * kTogether;
  return more == size || fill_a_node(stream, rounded, more - rounded) ? more : rounded;
}

// Trims the stream of the command's key, and returns how many entries were removed.
uint64_t apply_trim(DataContext& context, Stream::Editor& stream, const Trim& trim) {
  const uint64_t end = trim.by == Trim::By::kId ? stream.count_before(trim.id) : stream.size();
  const uint64_t removed = erase_oldest(stream, count_entries_to_trim(stream, trim), end,
                                        trim.references.value_or(ReferencePolicy::kKeep));
  if (removed != 0) context.notify(EventClass::kStream, "xtrim", context.args[1]);
  return removed;
}

// The ID of the next entry; nothing if it would not be above the last one.
std::optional<StreamId> next_id(const Options& options, StreamId last, data::TimeMs now) {
  if (!options.id) {
    const StreamId present{static_cast<uint64_t>(now), 0};
    return present.ms > last.ms ? present : data::id_after(last);
  }
  StreamId id = *options.id;
  if (options.auto_sequence && id.ms == last.ms) {
    if (last.seq == data::kStreamIdMax.seq) return std::nullopt;
    id.seq = last.seq + 1;
  }
  return id > last ? std::optional(id) : std::nullopt;
}

constexpr char kIdTooSmallError[] =
    "ERR The ID specified in XADD is equal or smaller than the target stream top item";

// The error if these fields can't be added with this ID, else null.
const char* validate_add(StreamId last, std::optional<StreamId> id, Args fields) {
  if (last == data::kStreamIdMax) {
    return "ERR The stream has exhausted the last possible ID, unable to add more items";
  }
  if (!id) return kIdTooSmallError;
  size_t bytes = 0;
  for (const std::string_view field : fields) bytes += field.size() + Stream::kFieldBytes;
  return bytes > Stream::kEntryBytesMax ? "ERR Elements are too large to be stored" : nullptr;
}

void add(Stream::Editor& stream, StreamId id, Args fields) {
  data::NewEntry entry(stream);
  for (size_t i = 0; i < fields.size(); i += 2) entry.add({fields[i], fields[i + 1]});
  stream.add(id, entry);
  Stream::Head head = stream.head();
  head.last_id = id;
  ++head.entries_added;
  stream.set_head(head);
}

}  // namespace

void xadd(DataContext& context) {
  const Args args = context.args;
  auto options = options_or_reply(context, true);
  if (!options) return;
  const Args fields = args.subspan(std::min(options->id_index + 1, args.size()));
  if (fields.empty() || fields.size() % 2 != 0) {
    return context.reply.error(wrong_number_of_arguments("xadd"));
  }
  if (options->id == StreamId{} && !options->auto_sequence) {
    return context.reply.error("ERR The ID specified in XADD must be greater than 0-0");
  }
  const data::Entry* entry = lookup_write(context, args[1]);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  if (entry == nullptr && options->only_existing) return context.reply.null();
  if (auto& message = options->message) {
    if (message->name.empty())
      message->name = data::StreamProducers::idempotent_id_from_content(fields);
    if (!options->id && reply_if_duplicate(context, data::view_of<Stream>(entry), *message)) return;
  }
  const StreamId last = data::view_of<Stream>(entry).head().last_id;
  const auto id = next_id(*options, last, context.to_unix(context.clock.now));
  if (const char* error = validate_add(last, id, fields)) return context.reply.error(error);
  notify_value_set(context, EventClass::kStream, "xadd", args[1], entry);
  auto stream = context.keyspace.edit<Stream>(args[1]);
  add(*stream, *id, fields);
  if (options->message) record_idempotency_key(context, *stream, *options->message, *id);
  apply_trim(context, *stream, options->trim);
  reply_id(context, *id);
}

void xtrim(DataContext& context) {
  const auto options = options_or_reply(context, false);
  if (!options) return;
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  if (entry == nullptr) return context.reply.integer(0);
  auto stream = context.keyspace.edit<Stream>(key);
  context.reply.integer(static_cast<int64_t>(apply_trim(context, *stream, options->trim)));
}

void xdel(DataContext& context) {
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  if (entry == nullptr) return context.reply.integer(0);
  // Only in an import: another shard has trimmed these entries, which leaves the head alone.
  const bool trimmed =
      context.clock.imported && context.args.size() > 3 && same_word(context.args[2], "TRIMMED");
  const std::vector<StreamId> ids = ids_or_reply(context, context.args.subspan(trimmed ? 3 : 2));
  if (ids.empty()) return;
  auto stream = context.keyspace.edit<Stream>(key);
  Stream::Head head = stream->head();
  int64_t deleted = 0;
  for (const StreamId id : ids) {
    if (!stream->erase(id)) continue;
    if (!trimmed) head.max_deleted_id = std::max(head.max_deleted_id, id);
    ++deleted;
  }
  if (deleted != 0) {
    stream->set_head(head);
    context.notify(EventClass::kStream, "xdel", key);
  }
  context.reply.integer(deleted);
}

namespace {

struct XsetidOptions {
  std::optional<int64_t> entries_added;
  StreamId max_deleted_id;  // 0-0: no change
};

// Empty after an error reply.
std::optional<XsetidOptions> xsetid_options_or_reply(DataContext& context, StreamId last_id) {
  const Args args = context.args;
  XsetidOptions options;
  const auto refuse = [&](const char* error) -> std::optional<XsetidOptions> {
    context.reply.error(error);
    return std::nullopt;
  };
  for (size_t i = 3; i < args.size(); i += 2) {
    const bool more = i + 1 < args.size();
    if (more && same_word(args[i], "ENTRIESADDED")) {
      options.entries_added = integer_or_reply(context, args[i + 1]);
      if (!options.entries_added) return std::nullopt;
      if (*options.entries_added < 0) return refuse("ERR entries_added must be positive");
    } else if (more && same_word(args[i], "MAXDELETEDID")) {
      const auto id = id_or_reply(context, args[i + 1]);
      if (!id) return std::nullopt;
      // Redis 7.0 lets a stream get into this state, and a migration keeps it.
      if (last_id < *id && !context.clock.imported) {
        return refuse(
            "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
      }
      options.max_deleted_id = *id;
    } else {
      return refuse(kSyntaxError);
    }
  }
  return options;
}

}  // namespace

void xsetid(DataContext& context) {
  const std::string_view key = context.args[1];
  const auto id = id_or_reply(context, context.args[2]);
  if (!id) return;
  const auto options = xsetid_options_or_reply(context, *id);
  if (!options) return;
  const data::Entry* entry = lookup_write(context, key);
  if (entry == nullptr) return context.reply.error(kNoSuchKey);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  const auto stream = data::view_of<Stream>(entry);
  Stream::Head head = stream.head();
  const uint64_t size = stream.size();
  if (*id < head.max_deleted_id) {
    return context.reply.error(
        "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
  }
  if (size != 0 && *id < stream.at(size - 1).id()) {
    return context.reply.error(
        "ERR The ID specified in XSETID is smaller than the target stream top item");
  }
  if (size != 0 && options->entries_added &&
      static_cast<uint64_t>(*options->entries_added) < size) {
    return context.reply.error(
        "ERR The entries_added specified in XSETID is smaller than the target stream length");
  }
  head.last_id = *id;
  if (options->entries_added) head.entries_added = static_cast<uint64_t>(*options->entries_added);
  if (options->max_deleted_id != StreamId{}) head.max_deleted_id = options->max_deleted_id;
  context.keyspace.edit<Stream>(key)->set_head(head);
  context.notify(EventClass::kStream, "xsetid", key);
  context.reply.ok();
}

}  // namespace raftkv::server::stream
