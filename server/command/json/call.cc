#include "server/command/json/call.h"

#include <fmt/format.h>

#include "storage/data/json/text.h"

namespace raftkv::server::json {
namespace {

std::string too_deep() {
  return fmt::format("ERR recursion limit exceeded: JSON nesting is limited to {} levels",
                     data::json::kDepthMax);
}

std::string too_large() {
  return fmt::format("ERR a JSON document cannot exceed {} MiB; split it across multiple keys",
                     data::json::kTextBytesMax >> 20);
}

std::string error_of(const data::json::ParseError& error) {
  switch (error.kind) {
    case data::json::ParseError::Kind::kTooDeep:
      return too_deep();
    case data::json::ParseError::Kind::kTooLarge:
      return too_large();
    case data::json::ParseError::Kind::kSyntax:
      break;
  }
  return fmt::format("ERR invalid JSON after byte {}: {}", error.offset, error.problem);
}

}  // namespace

bool refuse(DataContext& context, std::string_view error) {
  context.reply.error(error);
  return false;
}

std::optional<Path> path_or_reply(DataContext& context, size_t argument) {
  auto path = parse_path(argument < context.args.size() ? context.args[argument] : ".");
  if (path) return *std::move(path);
  context.reply.error(path.error().text);
  return std::nullopt;
}

std::optional<Parsed> value_or_reply(DataContext& context, std::string_view text) {
  auto parsed = data::json::parse(text);
  if (parsed) return *std::move(parsed);
  context.reply.error(error_of(parsed.error()));
  return std::nullopt;
}

std::optional<Matches> select_or_reply(DataContext& context, std::span<const Segment> segments,
                                       const Json& document, uint64_t limit) {
  auto matches = select(segments, document.root(), limit, context.pattern_results);
  if (!matches) {
    context.reply.error(
        "ERR the path is too expensive to evaluate on this document; "
        "use fewer '..' operators, wildcards and filters, or simplify any regular expressions");
  }
  return matches;
}

std::optional<Matches> results_or_reply(DataContext& context, const Path& path,
                                        const Json& document) {
  return select_or_reply(context, path.segments, document, path.legacy ? 1 : UINT64_MAX);
}

std::optional<Json> writable_or_reply(DataContext& context, std::string_view key) {
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, Json::kType)) return std::nullopt;
  return data::view_of<Json>(entry);
}

bool depth_fits_or_reply(DataContext& context, uint32_t depth) {
  return depth <= data::json::kDepthMax || refuse(context, too_deep());
}

bool size_fits_or_reply(DataContext& context, const Patch& patch) {
  return patch.fits() || refuse(context, too_large());
}

bool apply_or_reply(DataContext& context, const Patch& patch, std::string_view event) {
  if (patch.empty()) return true;
  if (!size_fits_or_reply(context, patch)) return false;
  context.keyspace.edit<Json>(context.args[1])->apply(patch);
  context.notify(EventClass::kModule, event, context.args[1]);
  return true;
}

Format read_format(ArgReader& in, std::string_view text_name) {
  const std::string_view name = in.word();  // unlike other options, only in upper case
  if (name == "EXPAND1") return Format::kExpandScalars;
  if (name == "EXPAND") return Format::kExpand;
  if (name != text_name) in.fail("ERR wrong reply format");
  return Format::kText;
}

void reply_value(resp::ReplyWriter& reply, const Value& value, Format format) {
  const bool as_text = format == Format::kText || (format == Format::kExpandScalars &&
                                                   (value.is_string() || value.is_container()));
  if (as_text)
    return value.is_packed() ? reply.bulk(value.packed_text()) : reply.bulk(value.text());
  switch (value.kind()) {
    case Kind::kNull:
      return reply.null();
    case Kind::kBoolean:
      return reply.boolean(value.packed_text() == "true");
    case Kind::kInteger:
    case Kind::kDouble:
      if (const auto integer = value.integer()) return reply.integer(*integer);
      return reply.double_value(value.number());
    case Kind::kString:
      return reply.bulk(data::json::unquote(value.packed_text()));
    case Kind::kArray:
      reply.array(value.size());
      break;
    case Kind::kObject:
      reply.map(value.size());
      break;
  }
  for (Children at(value); at; at.next()) {
    if (value.is_object()) reply.bulk(data::json::unquote(at->name()));
    reply_value(reply, *at, format);
  }
}

}  // namespace raftkv::server::json
