// JSON.GET and JSON.MGET.

#include <set>
#include <string>
#include <vector>

#include "server/command/json/call.h"
#include "server/command/json/handlers.h"
#include "storage/data/json/text.h"

namespace raftkv::server::json {
namespace {

constexpr auto kReplyBytesMax = static_cast<size_t>(kStringBytesMax);
constexpr char kReplyTooLong[] = "ERR the reply would exceed 512 MiB; select fewer values";

struct GetCall {
  struct NamedPath {
    std::string_view text;
    Path path;
  };
  std::vector<NamedPath> paths;
  data::json::Layout layout;
  Format format = Format::kText;

  bool is_legacy() const {
    return std::ranges::all_of(paths, [](const NamedPath& named) { return named.path.legacy; });
  }
};

GetCall read_get_call(ArgReader& in, resp::Protocol protocol) {
  GetCall call;
  const Keyword<std::string_view*> layouts[] = {{"INDENT", &call.layout.indent},
                                                {"NEWLINE", &call.layout.newline},
                                                {"SPACE", &call.layout.space}};
  while (in.more()) {
    if (const auto blanks = in.keyword(layouts, 1)) {
      **blanks = in.word();
    } else if (in.option("FORMAT", 1)) {
      // As in Redis, RESP2 ignores the option after a path.
      const bool resp2 = protocol == resp::Protocol::kResp2;
      if (resp2 && call.paths.empty()) in.fail("ERR FORMAT argument is not supported on RESP2");
      const Format format = read_format(in, "STRING");
      if (!resp2) call.format = format;
    } else if (in.keyword(layouts) || in.option("FORMAT")) {
      in.fail(wrong_number_of_arguments("json.get"));
    } else if (!in.option("NOESCAPE")) {  // an option of RedisJSON 1 without an effect
      const std::string_view text = in.word();
      call.paths.push_back({text, in.require(parse_path(text))});
    }
  }
  if (call.paths.empty()) call.paths.push_back({".", Path{.legacy = true, .segments = {}}});
  return call;
}

// Adds the length of their text to `bytes`, because a path may select a large value many times.
bool reply_fits(DataContext& context, const Matches& matches, size_t& bytes) {
  for (const Node* node : matches.nodes) bytes += node->value.text_bytes() + 1;
  return bytes <= kReplyBytesMax || refuse(context, kReplyTooLong);
}

void append_array(std::string& out, const Matches& matches) {
  out += '[';
  for (const Node* node : matches.nodes) {
    if (out.back() != '[') out += ',';
    node->value.append_text(out);
  }
  out += ']';
}

// Appends the first match of a legacy path, or else an array of all.
bool append_result(DataContext& context, std::string& out, const Path& path, bool legacy,
                   const Json& document) {
  const auto matches = select_or_reply(context, path.segments, document, legacy ? 1 : UINT64_MAX);
  size_t bytes = out.size();
  if (!matches || !reply_fits(context, *matches, bytes)) return false;
  out.reserve(bytes + 2);
  if (!legacy) {
    append_array(out, *matches);
  } else if (matches->nodes.empty()) {
    return refuse(context, kNoSuchPath);
  } else {
    matches->nodes.front()->value.append_text(out);
  }
  return true;
}

// The result of one path, or an object with that of each path.
bool append_results(DataContext& context, std::string& out, const GetCall& call,
                    const Json& document) {
  const bool legacy = call.is_legacy();
  if (call.paths.size() == 1)
    return append_result(context, out, call.paths[0].path, legacy, document);
  std::set<std::string_view> seen;
  for (const auto& [text, path] : call.paths) {
    if (!seen.insert(text).second) continue;
    out += out.empty() ? '{' : ',';
    RAFTKV_CHECK(data::json::append_quoted(out, text), "a parsed JSON path is not valid UTF-8");
    out += ':';
    if (!append_result(context, out, path, legacy, document)) return false;
  }
  out += '}';
  return true;
}

void get_text(DataContext& context, const GetCall& call, const Json& document) {
  std::string text;
  if (!append_results(context, text, call, document)) return;
  if (call.layout.empty()) return context.reply.bulk(text);
  std::string laid_out;
  if (!data::json::append_with_layout(laid_out, text, call.layout, kReplyBytesMax))
    return context.reply.error(kReplyTooLong);
  context.reply.bulk(laid_out);
}

// An array of matches for each path, also for a legacy path.
void get_expanded(DataContext& context, const GetCall& call, const Json& document) {
  std::vector<Matches> all;
  size_t bytes = 0;
  for (const auto& [text, path] : call.paths) {
    auto matches = select_or_reply(context, path.segments, document);
    if (!matches || !reply_fits(context, *matches, bytes)) return;
    all.push_back(*std::move(matches));
  }
  context.reply.array(all.size());
  for (const Matches& matches : all) {
    context.reply.array(matches.nodes.size());
    for (const Node* node : matches.nodes) reply_value(context.reply, node->value, call.format);
  }
}

}  // namespace

void get(DataContext& context) {
  ArgReader in(context.args, 2);
  const GetCall call = read_get_call(in, context.reply.protocol());
  if (in.failed()) return context.reply.error(in.error());
  const auto document = container_or_reply<Json>(context, context.args[1]);
  if (!document) return;
  if (!document->exists()) return context.reply.null();
  if (call.format == Format::kText) return get_text(context, call, *document);
  get_expanded(context, call, *document);
}

void mget(DataContext& context) {
  const Args keys = context.args.subspan(1, context.args.size() - 2);
  const auto path = path_or_reply(context, context.args.size() - 1);
  if (!path) return;
  context.reply.array(keys.size());
  for (const std::string_view key : keys) {
    const data::Entry* entry = lookup_read(context, key);
    if (entry == nullptr || data::type_of(*entry) != Json::kType) {
      context.reply.null();
      continue;
    }
    // An error is the element of its key.
    const auto matches = results_or_reply(context, *path, data::view_of<Json>(entry));
    if (size_t bytes = 0; !matches || !reply_fits(context, *matches, bytes)) continue;
    if (!path->legacy) {
      std::string text;
      append_array(text, *matches);
      context.reply.bulk(text);
    } else if (matches->nodes.empty()) {
      context.reply.null();
    } else {
      reply_value(context.reply, matches->nodes.front()->value, Format::kText);
    }
  }
}

}  // namespace raftkv::server::json
