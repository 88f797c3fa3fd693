// What the handlers of JSON commands share. A function that returns nothing or false has replied
// with an error.
#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "server/command/args/container_args.h"
#include "server/command/json/select.h"
#include "storage/data/json/parser.h"
#include "storage/data/type/json.h"

namespace raftkv::server::json {

using data::Json;
using data::json::Children;
using data::json::Kind;
using data::json::Parsed;
using data::json::Patch;

inline constexpr char kNoDocument[] =
    "ERR could not perform this operation on a key that doesn't exist";
inline constexpr char kNoSuchPath[] = "ERR Path does not exist";
inline constexpr char kNoSuchArray[] = "ERR Path does not exist or not an array";
inline constexpr char kNotAJsonString[] = "WRONGTYPE wrong type of path value - expected string";

// Replies with the error, and returns false.
bool refuse(DataContext& context, std::string_view error);

// The path in this argument; the legacy path of the root if the call is shorter.
std::optional<Path> path_or_reply(DataContext& context, size_t argument);
std::optional<Parsed> value_or_reply(DataContext& context, std::string_view text);
std::optional<Matches> select_or_reply(DataContext& context, std::span<const Segment> segments,
                                       const Json& document, uint64_t limit = UINT64_MAX);
// The matches for a read, which needs only the first one of a legacy path.
std::optional<Matches> results_or_reply(DataContext& context, const Path& path,
                                        const Json& document);

// --- writes

// The document of the key; one that does not exist() if there is no such key.
std::optional<Json> writable_or_reply(DataContext& context, std::string_view key);
// `depth`: that of the document's deepest new container.
bool depth_fits_or_reply(DataContext& context, uint32_t depth);
bool size_fits_or_reply(DataContext& context, const Patch& patch);
// Applies the patch to the document of the first key, and sends the event, unless it is empty.
bool apply_or_reply(DataContext& context, const Patch& patch, std::string_view event);

// --- replies

// The option FORMAT, with which a client of RESP3 gets values in the types of the protocol.
enum class Format : uint8_t {
  kText,
  kExpandScalars,  // EXPAND1: strings and containers stay text
  kExpand,
};
// `text_name`: what this command calls kText.
Format read_format(ArgReader& in, std::string_view text_name);
void reply_value(resp::ReplyWriter& reply, const Value& value, Format format);

}  // namespace raftkv::server::json
