// Commands that add and remove entries.

#include <algorithm>
#include <utility>

#include "server/command/args/container_args.h"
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
  std::optional<IdempotencyKey> message;
};

// Reads what follows MAXLEN or MINID.
void read_trim_threshold(ArgReader& in, Trim::By by, Trim& trim) {
  if (std::exchange(trim.by, by) != Trim::By::kNothing) {
    in.fail("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
  }
  trim.approximate = in.keyword<bool>({{"~", true}, {"=", false}}, 1).value_or(false);
  if (by == Trim::By::kId) {
    trim.id = read_id(in);
  } else {
    trim.length = in.integer({.min = 0}, "ERR The MAXLEN argument must be >= 0.");
  }
}

void read_xadd_id(ArgReader& in, const DataContext& context, Options& options) {
  const std::string_view text = in.word();
  const size_t dash = text.find('-');
  options.auto_sequence = dash != std::string_view::npos && text.substr(dash) == "-*";
  options.id =
      in.require(parse_id(options.auto_sequence ? text.substr(0, dash) : text), kInvalidId);
  // IDMP with an explicit ID is allowed only in commands imported from a Redis primary, which sends
  // its replicas the ID that it has generated.
  if (options.message && !context.clock.imported) {
    in.fail("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
  }
}

// Reads the options of XADD and its ID, or the options of XTRIM.
Options read_options(ArgReader& in, const DataContext& context, bool add) {
  constexpr Keyword<Trim::By> kThresholds[] = {{"MAXLEN", Trim::By::kLength},
                                               {"MINID", Trim::By::kId}};
  Options options;
  Trim& trim = options.trim;
  while (in.more() && !(add && in.option("*"))) {
    if (!trim.references && (trim.references = in.keyword(kReferencePolicies))) continue;
    if (const auto by = in.keyword(kThresholds, 1)) {
      read_trim_threshold(in, *by, trim);
    } else if (in.option("LIMIT", 1)) {
      trim.limit = in.integer({.min = 0}, "ERR The LIMIT argument must be >= 0.");
    } else if (!add) {
      in.fail(kSyntaxError);
    } else if (const bool named = in.option("IDMP", 2); named || in.option("IDMPAUTO", 1)) {
      read_idempotency_key(in, named, options.message);
    } else if (!in.flag("NOMKSTREAM", options.only_existing)) {
      read_xadd_id(in, context, options);
      break;
    }
  }
  if (trim.limit.value_or(0) != 0 && trim.by == Trim::By::kNothing) {
    in.fail("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
  } else if (!add && trim.by == Trim::By::kNothing) {
    in.fail("ERR syntax error, XTRIM must be called with a trimming strategy");
  } else if (trim.limit && !trim.approximate && !context.clock.imported) {
    // A Redis primary turns "~" into "=" for its replicas, and leaves the LIMIT, which they ignore.
    in.fail("ERR syntax error, LIMIT cannot be used without the special ~ option");
  }
  return options;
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

void add(Stream::Editor& stream, Stream::Head head, StreamId id, Args fields) {
  data::NewEntry entry(stream);
  for (size_t i = 0; i < fields.size(); i += 2) entry.add({fields[i], fields[i + 1]});
  stream.add(id, entry);
  head.last_id = id;
  ++head.entries_added;
  stream.set_head(head);
}

}  // namespace

void xadd(DataContext& context) {
  const Args args = context.args;
  ArgReader in(args, 2);
  Options options = read_options(in, context, /*add=*/true);
  const Args fields = in.rest();
  if (fields.empty() || fields.size() % 2 != 0) in.fail(wrong_number_of_arguments("xadd"));
  if (options.id == StreamId{} && !options.auto_sequence) {
    in.fail("ERR The ID specified in XADD must be greater than 0-0");
  }
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, args[1]);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  if (entry == nullptr && options.only_existing) return context.reply.null();
  if (auto& message = options.message) {
    if (message->name.empty())
      message->name = data::StreamProducers::idempotent_id_from_content(fields);
    if (!options.id && reply_if_duplicate(context, data::view_of<Stream>(entry), *message)) return;
  }
  const Stream::Head head = data::view_of<Stream>(entry).head();
  const auto id = next_id(options, head.last_id, context.to_unix(context.clock.now));
  if (const char* error = validate_add(head.last_id, id, fields)) return context.reply.error(error);
  notify_value_set(context, EventClass::kStream, "xadd", args[1], entry);
  auto stream = context.keyspace.edit<Stream>(args[1]);
  add(*stream, head, *id, fields);
  if (options.message) record_idempotency_key(context, *stream, *options.message, *id);
  apply_trim(context, *stream, options.trim);
  reply_id(context, *id);
}

void xtrim(DataContext& context) {
  ArgReader in(context.args, 2);
  const Options options = read_options(in, context, /*add=*/false);
  if (in.failed()) return context.reply.error(in.error());
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  if (entry == nullptr) return context.reply.integer(0);
  auto stream = context.keyspace.edit<Stream>(key);
  context.reply.integer(static_cast<int64_t>(apply_trim(context, *stream, options.trim)));
}

void xdel(DataContext& context) {
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  if (entry == nullptr) return context.reply.integer(0);
  ArgReader in(context.args, 2);
  // Only in an import: another shard has trimmed these entries, which leaves the head alone.
  const bool trimmed = context.clock.imported && in.option("TRIMMED", 1);
  const std::vector<StreamId> ids = ids_of(in, in.rest());
  if (in.failed()) return context.reply.error(in.error());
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

XsetidOptions read_xsetid_options(ArgReader& in, const DataContext& context, StreamId last_id) {
  XsetidOptions options;
  while (in.more()) {
    if (in.option("ENTRIESADDED", 1)) {
      options.entries_added = in.integer({.min = 0}, "ERR entries_added must be positive");
    } else if (in.option("MAXDELETEDID", 1)) {
      options.max_deleted_id = read_id(in);
      // Redis 7.0 lets a stream get into this state, and a migration keeps it.
      if (last_id < options.max_deleted_id && !context.clock.imported) {
        in.fail("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id");
      }
    } else {
      in.fail(kSyntaxError);
    }
  }
  return options;
}

}  // namespace

void xsetid(DataContext& context) {
  const std::string_view key = context.args[1];
  ArgReader in(context.args, 2);
  const StreamId id = read_id(in);
  const XsetidOptions options = read_xsetid_options(in, context, id);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, key);
  if (entry == nullptr) return context.reply.error(kNoSuchKey);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  const auto stream = data::view_of<Stream>(entry);
  Stream::Head head = stream.head();
  const uint64_t size = stream.size();
  if (id < head.max_deleted_id) {
    return context.reply.error(
        "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
  }
  if (size != 0 && id < stream.at(size - 1).id()) {
    return context.reply.error(
        "ERR The ID specified in XSETID is smaller than the target stream top item");
  }
  if (size != 0 && options.entries_added && static_cast<uint64_t>(*options.entries_added) < size) {
    return context.reply.error(
        "ERR The entries_added specified in XSETID is smaller than the target stream length");
  }
  head.last_id = id;
  if (options.entries_added) head.entries_added = static_cast<uint64_t>(*options.entries_added);
  if (options.max_deleted_id != StreamId{}) head.max_deleted_id = options.max_deleted_id;
  context.keyspace.edit<Stream>(key)->set_head(head);
  context.notify(EventClass::kStream, "xsetid", key);
  context.reply.ok();
}

}  // namespace raftkv::server::stream
