#include "server/command/stream/ids.h"

#include <fmt/compile.h>
#include <fmt/format.h>

#include <cerrno>
#include <cstdlib>

namespace raftkv::server::stream {
namespace {

// Like Redis, reads a number that is not in canonical form by strtoull(), which accepts "007".
std::optional<uint64_t> parse_part(const std::string& text) {
  if (const auto number = parse_integer(text)) {
    return *number < 0 ? std::nullopt : std::optional(static_cast<uint64_t>(*number));
  }
  char* end = nullptr;
  errno = 0;
  const uint64_t number = std::strtoull(text.c_str(), &end, 10);
  if (errno != 0 || end == text.c_str() || *end != '\0') return std::nullopt;
  return number;
}

void reply_id_and_fields(DataContext& context, const Stream::Iterator& entry) {
  reply_id(context, entry.id());
  Stream::Fields fields = entry.fields();
  context.reply.array(2 * fields.left());
  while (fields.left() != 0) {
    const Stream::Field field = fields.next();
    context.reply.bulk(field.name);
    context.reply.bulk(field.value);
  }
}

}  // namespace

std::optional<StreamId> parse_id(std::string_view text, uint64_t missing_seq) {
  constexpr size_t kBytesMax = 127;
  if (text.size() > kBytesMax) return std::nullopt;
  const size_t dash = text.find('-');
  const auto ms = parse_part(std::string(text.substr(0, dash)));
  if (!ms) return std::nullopt;
  if (dash == std::string_view::npos) return StreamId{*ms, missing_seq};
  const auto seq = parse_part(std::string(text.substr(dash + 1)));
  return seq ? std::optional(StreamId{*ms, *seq}) : std::nullopt;
}

std::optional<StreamId> id_or_reply(DataContext& context, std::string_view text) {
  const std::optional<StreamId> id = parse_id(text);
  if (!id) context.reply.error(kInvalidId);
  return id;
}

StreamId read_id(ArgReader& in) {
  return in.require(parse_id(in.word()), kInvalidId);
}

std::vector<StreamId> ids_of(ArgReader& in, Args texts) {
  std::vector<StreamId> ids;
  ids.reserve(texts.size());
  for (const std::string_view text : texts) ids.push_back(in.require(parse_id(text), kInvalidId));
  return ids;
}

StreamId bound_of(ArgReader& in, std::string_view text, RangeEnd end) {
  const bool first = end == RangeEnd::kFirst;
  if (text == "-") return {};
  if (text == "+") return data::kStreamIdMax;
  const bool open = text.size() > 1 && text.front() == '(';
  const uint64_t missing_seq = first ? 0 : data::kStreamIdMax.seq;
  const StreamId id = in.require(parse_id(text.substr(open ? 1 : 0), missing_seq), kInvalidId);
  if (!open) return id;
  return first ? in.require(data::id_after(id), "ERR invalid start ID for the interval")
               : in.require(data::id_before(id), "ERR invalid end ID for the interval");
}

std::string id_text(StreamId id) {
  return fmt::format(FMT_COMPILE("{}-{}"), id.ms, id.seq);
}

void reply_id(DataContext& context, StreamId id) {
  context.reply.bulk(id_text(id));
}

void reply_entry(DataContext& context, const Stream::Iterator& entry) {
  context.reply.array(2);
  reply_id_and_fields(context, entry);
}

void reply_entry(DataContext& context, const Stream::Iterator& entry, int64_t idle_ms,
                 uint64_t deliveries) {
  context.reply.array(4);
  reply_id_and_fields(context, entry);
  context.reply.integer(idle_ms);
  context.reply.integer(static_cast<int64_t>(deliveries));
}

void reply_entries(DataContext& context, const Stream& stream, uint64_t rank, uint64_t count) {
  context.reply.array(count);
  Stream::Iterator entry = stream.at(rank);
  for (; count != 0; --count, entry.next()) reply_entry(context, entry);
}

void reply_streams_header(DataContext& context, size_t streams) {
  if (context.reply.protocol() == resp::Protocol::kResp2) return context.reply.array(streams);
  context.reply.map(streams);
}

void reply_stream_key_header(DataContext& context, std::string_view key) {
  if (context.reply.protocol() == resp::Protocol::kResp2) context.reply.array(2);
  context.reply.bulk(key);
}

}  // namespace raftkv::server::stream
