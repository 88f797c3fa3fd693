// IDs of stream entries as commands take and give them.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/args/args.h"
#include "storage/data/type/stream.h"

namespace raftkv::server::stream {

using data::Stream;
using data::StreamGroups;
using data::StreamId;

inline constexpr char kInvalidId[] = "ERR Invalid stream ID specified as stream command argument";

// Reads "5-1", or "5", which gets `missing_seq` as its second number.
std::optional<StreamId> parse_id(std::string_view text, uint64_t missing_seq = 0);
std::optional<StreamId> id_or_reply(DataContext& context, std::string_view text);
StreamId read_id(ArgReader& in);
std::vector<StreamId> ids_of(ArgReader& in, Args texts);

// The first or last ID of a range: "-" and "+" are the lowest and the highest one, and "(" in front
// leaves the ID itself out.
enum class RangeEnd : uint8_t { kFirst, kLast };
StreamId bound_of(ArgReader& in, std::string_view text, RangeEnd end);

std::string id_text(StreamId id);
void reply_id(DataContext& context, StreamId id);
// Replies with a stream entry: [ID, [field, value, ...]].
void reply_entry(DataContext& context, const Stream::Iterator& entry);
// Replies with an entry for XREADGROUP CLAIM, adding its idle time and delivery count as they were
// before the call.
void reply_entry(DataContext& context, const Stream::Iterator& entry, int64_t idle_ms,
                 uint64_t deliveries);
// Replies with `count` entries from this rank on.
void reply_entries(DataContext& context, const Stream& stream, uint64_t rank, uint64_t count);
// Write the headers of an XREAD or XREADGROUP reply: reply_streams_header() once, then
// reply_stream_key_header() before the entries of each stream.
void reply_streams_header(DataContext& context, size_t streams);
void reply_stream_key_header(DataContext& context, std::string_view key);

}  // namespace raftkv::server::stream
