// The writes that change numbers, booleans, strings and arrays in place.

#include <algorithm>
#include <cmath>
#include <string>
#include <vector>

#include "server/command/json/call.h"
#include "server/command/json/handlers.h"
#include "storage/data/json/text.h"

namespace raftkv::server::json {
namespace {

struct Update {
  const char* event;
  bool (*accepts)(const Value&);
  const char* legacy_no_match;  // the error if a legacy path has no value that is accepted
};

constexpr Update array_update(const char* event) {
  return {event, [](const Value& value) { return value.is_array(); }, kNoSuchArray};
}

// The result for each match, as JSON text. It is empty for a match that has none. A legacy path has
// only the result of its last accepted match.
using Results = std::vector<std::string>;

// Changes the document of the first key. plan(node, patch, result) is called for each accepted
// match, and returns false if it has replied with an error.
template <typename Plan>
std::optional<Results> update_or_reply(DataContext& context, const Path& path, const Update& update,
                                       Plan plan) {
  const auto document = writable_or_reply(context, context.args[1]);
  if (!document || !(document->exists() || refuse(context, kNoDocument))) return std::nullopt;
  const auto matches = select_or_reply(context, path.segments, *document);
  if (!matches) return std::nullopt;
  Patch patch;
  Results results;
  for (const Node* node : matches->nodes) {
    if (update.accepts(node->value)) {
      if (path.legacy) results.clear();
      if (!plan(*node, patch, results.emplace_back())) return std::nullopt;
    } else if (!path.legacy) {
      results.emplace_back();
    }
  }
  if (path.legacy && results.empty()) {
    context.reply.error(update.legacy_no_match);
    return std::nullopt;
  }
  if (!apply_or_reply(context, patch, update.event)) return std::nullopt;
  return results;
}

void reply_results(DataContext& context, const Path& path, const std::optional<Results>& results,
                   Format format = Format::kExpand) {
  if (!results) return;
  if (!path.legacy) context.reply.array(results->size());
  for (const std::string& result : *results)
    result.empty() ? context.reply.null() : reply_value(context.reply, Value(result), format);
}

// --- numbers

enum class Arithmetic : uint8_t { kAdd, kMultiply };

// Two integers give an integer.
bool compute(DataContext& context, Arithmetic arithmetic, const Value& a, const Value& b,
             std::string& result) {
  const bool adds = arithmetic == Arithmetic::kAdd;
  if (const auto first = a.integer(), second = b.integer(); first && second) {
    int64_t exact = 0;
    if (adds ? __builtin_add_overflow(*first, *second, &exact)
             : __builtin_mul_overflow(*first, *second, &exact))
      return refuse(context, "ERR numeric overflow");
    result = std::to_string(exact);
    return true;
  }
  const double rounded = adds ? a.number() + b.number() : a.number() * b.number();
  if (!std::isfinite(rounded)) return refuse(context, "ERR result is not a number");
  data::json::append_double(result, rounded);
  return true;
}

void update_numbers(DataContext& context, Arithmetic arithmetic, const char* event) {
  auto path = path_or_reply(context, 2);
  if (!path) return;
  const auto operand = value_or_reply(context, context.args[3]);
  if (!operand) return;
  const bool resp3 = context.reply.protocol() == resp::Protocol::kResp3;
  // RESP3 has the reply of a JSONPath for a legacy path, too. The change is the same, as it must
  // be: a replay does not know the protocol.
  if (resp3) path->legacy = false;
  const Update update = {event, [](const Value& value) { return value.is_number(); },
                         "ERR Path does not exist or does not contains a number"};
  const auto results = update_or_reply(
      context, *path, update, [&](const Node& node, Patch& patch, std::string& result) {
        const Value number(operand->text);
        if (!number.is_number()) return refuse(context, "ERR bad input number");
        if (!compute(context, arithmetic, node.value, number, result)) return false;
        patch.replace(node, patch.keep(result));
        return true;
      });
  if (!results || resp3) return reply_results(context, *path, results);
  if (path->legacy) return context.reply.bulk(results->front());
  std::string text = "[";
  for (const std::string& result : *results)
    Value(result.empty() ? std::string_view("null") : result).append_as_child(text);
  context.reply.bulk(text += ']');
}

// --- arrays

// Inserts the values in the arguments from `first` on. Without an index, it appends them.
void insert_elements(DataContext& context, std::optional<int64_t> index, size_t first,
                     const char* event) {
  std::vector<Parsed> parsed;
  uint32_t depth = 0;
  for (const std::string_view text : context.args.subspan(first)) {
    auto value = value_or_reply(context, text);
    if (!value) return;
    depth = std::max(depth, value->depth);
    parsed.push_back(*std::move(value));
  }
  std::vector<Value> elements;
  elements.reserve(parsed.size());
  for (const Parsed& value : parsed) elements.emplace_back(value.text);
  const auto path = path_or_reply(context, 2);
  if (!path) return;
  const auto plan = [&](const Node& array, Patch& patch, std::string& result) {
    const int64_t size = array.value.size();
    const int64_t at = !index ? size : *index < 0 ? *index + size : *index;
    if (at < 0 || at > size) return refuse(context, "ERR index out of bounds");
    patch.insert(array, at == size ? Patch::kEnd : static_cast<uint32_t>(at), elements);
    result = std::to_string(size + std::ssize(elements));
    return depth_fits_or_reply(context, array.depth + 1 + depth);
  };
  reply_results(context, *path, update_or_reply(context, *path, array_update(event), plan));
}

// The index of the nearest element. `size` must not be 0.
uint32_t nearest_index(int64_t index, int64_t size) {
  return static_cast<uint32_t>(std::clamp<int64_t>(index < 0 ? index + size : index, 0, size - 1));
}

}  // namespace

void numincrby(DataContext& context) {
  update_numbers(context, Arithmetic::kAdd, "json.numincrby");
}

void nummultby(DataContext& context) {
  update_numbers(context, Arithmetic::kMultiply, "json.nummultby");
}

void toggle(DataContext& context) {
  const auto path = path_or_reply(context, 2);
  if (!path) return;
  const Update update = {"json.toggle",
                         [](const Value& value) { return value.kind() == Kind::kBoolean; },
                         "ERR Path does not exist or not a bool"};
  const auto plan = [&](const Node& node, Patch& patch, std::string& result) {
    const bool now = node.value.packed_text() == "false";
    const char* const text = now ? "true" : "false";
    patch.replace(node, text);
    result = path->legacy ? text : now ? "1" : "0";
    return true;
  };
  reply_results(context, *path, update_or_reply(context, *path, update, plan),
                path->legacy ? Format::kText : Format::kExpand);
}

void strappend(DataContext& context) {
  const bool has_path = context.args.size() > 3;
  const auto path = path_or_reply(context, has_path ? 2 : context.args.size());
  if (!path) return;
  const auto suffix = value_or_reply(context, context.args[has_path ? 3 : 2]);
  if (!suffix) return;
  const Update update = {"json.strappend", [](const Value& value) { return value.is_string(); },
                         "ERR Path does not exist or not a string"};
  const auto plan = [&](const Node& node, Patch& patch, std::string& result) {
    if (!Value(suffix->text).is_string()) return refuse(context, kNotAJsonString);
    std::string text(node.value.packed_text());
    text.pop_back();  // the quotes between the two
    text.append(suffix->text, 1);
    result = std::to_string(data::json::unquote(text).size());
    patch.replace(node, patch.keep(std::move(text)));
    return true;
  };
  reply_results(context, *path, update_or_reply(context, *path, update, plan));
}

void arrappend(DataContext& context) {
  if (context.args.size() < 4)
    return context.reply.error(wrong_number_of_arguments("json.arrappend"));
  insert_elements(context, std::nullopt, 3, "json.arrappend");
}

void arrinsert(DataContext& context) {
  if (const auto index = integer_or_reply(context, context.args[3]))
    insert_elements(context, index, 4, "json.arrinsert");
}

void arrpop(DataContext& context) {
  ArgReader in(context.args, 2);
  // Unlike in Redis, RESP2 has FORMAT, too: a replay does not know the protocol.
  const Format format = in.option("FORMAT", 1) ? read_format(in, "STRINGS") : Format::kText;
  const Path path = in.require(parse_path(in.more() ? in.word() : "."));
  if (path.legacy && format != Format::kText)
    in.fail("ERR Legacy paths are supported only with FORMAT STRINGS");
  const int64_t index = parse_integer(in.peek()).value_or(-1);  // Redis ignores any other word
  if (in.failed()) return context.reply.error(in.error());
  const auto plan = [&](const Node& array, Patch& patch, std::string& result) {
    const uint32_t size = array.value.size();
    if (size == 0) return true;
    const uint32_t at = nearest_index(index, size);
    const Node element = array.child(*array.value.element(at), at);
    result = element.value.text();
    patch.erase(element);
    return true;
  };
  reply_results(context, path, update_or_reply(context, path, array_update("json.arrpop"), plan),
                format);
}

void arrtrim(DataContext& context) {
  ArgReader in(context.args, 3);
  const int64_t start = in.integer();
  const int64_t stop = in.integer();
  if (in.failed()) return context.reply.error(in.error());
  const auto path = path_or_reply(context, 2);
  if (!path) return;
  const auto plan = [&](const Node& array, Patch& patch, std::string& result) {
    const uint32_t size = array.value.size();
    const uint32_t begin = size == 0 || start >= size ? size : nearest_index(start, size);
    const uint32_t end = size == 0 ? 0 : nearest_index(stop, size) + 1;
    begin < end ? patch.trim(array, begin, end) : patch.replace(array, "[]");
    result = std::to_string(begin < end ? end - begin : 0);
    return true;
  };
  reply_results(context, *path,
                update_or_reply(context, *path, array_update("json.arrtrim"), plan));
}

}  // namespace raftkv::server::json
