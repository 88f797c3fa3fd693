// The reads that tell something about each match. What they reply for a missing key, a missing
// value or a value of another kind follows no rule in Redis, so each command says it.

#include <algorithm>

#include "base/memory_ceiling.h"
#include "server/command/json/call.h"
#include "server/command/json/handlers.h"
#include "storage/data/json/text.h"

namespace raftkv::server::json {
namespace {

// Each text is an error. Null stands for a null reply.
struct Inspection {
  std::optional<Kind> kind{};    // of the values that have an answer; nothing: all
  const char* no_key = nullptr;  // with a JSONPath
  // With a legacy path.
  const char* legacy_no_key = nullptr;
  const char* legacy_no_match = nullptr;
  const char* legacy_other_kind = nullptr;
  // RESP3 has the whole reply in one more array.
  bool nested_in_resp3 = false;
};

// Replies for the key and the path in the first two arguments. answer(value) writes one reply.
template <typename Answer>
void inspect(DataContext& context, const Inspection& inspection, Answer answer) {
  resp::ReplyWriter& reply = context.reply;
  const auto path = path_or_reply(context, 2);
  if (!path) return;
  const auto document = container_or_reply<Json>(context, context.args[1]);
  if (!document) return;
  std::optional<Matches> matches;
  if (document->exists() && !(matches = results_or_reply(context, *path, *document))) return;

  const auto error_or_null = [&](const char* error) { error ? reply.error(error) : reply.null(); };
  if (inspection.nested_in_resp3 && reply.protocol() == resp::Protocol::kResp3) reply.array(1);
  if (!matches) return error_or_null(path->legacy ? inspection.legacy_no_key : inspection.no_key);
  if (!path->legacy) {
    reply.array(matches->nodes.size());
  } else if (matches->nodes.empty()) {
    return error_or_null(inspection.legacy_no_match);
  }
  for (const Node* node : matches->nodes) {
    MemoryCeiling::time_check_point();
    if (!inspection.kind || node->value.kind() == inspection.kind) {
      answer(node->value);
    } else {
      error_or_null(path->legacy ? inspection.legacy_other_kind : nullptr);
    }
  }
}

constexpr char kNoSuchObject[] = "ERR Path does not exist or not an object";

const char* name_of(Kind kind) {
  constexpr const char* kNames[] = {"null",   "boolean", "integer", "number",
                                    "string", "array",   "object"};
  return kNames[static_cast<size_t>(kind)];
}

// `stop` is exclusive, and 0 stands for the end.
int64_t index_in(const Value& array, const Value& wanted, int64_t start, int64_t stop) {
  const int64_t size = array.size();
  if (size == 0) return -1;
  start = std::clamp<int64_t>(start < 0 ? start + size : start, 0, size - 1);
  if (stop <= 0) stop += size;
  Children at(array);
  for (at.skip(static_cast<uint64_t>(start)); at && at.index() < stop; at.next()) {
    if (data::json::equal(*at, wanted, data::json::Numbers::kByKindAndValue)) return at.index();
  }
  return -1;
}

void reply_as_resp(resp::ReplyWriter& reply, const Value& value) {
  if (value.kind() == Kind::kBoolean) return reply.simple(value.packed_text());
  if (!value.is_container()) return reply_value(reply, value, Format::kExpand);
  reply.array(1 + size_t{value.size()} * (value.is_object() ? 2 : 1));
  reply.simple(value.is_object() ? "{" : "[");
  for (Children at(value); at; at.next()) {
    if (value.is_object()) reply.bulk(data::json::unquote(at->name()));
    reply_as_resp(reply, *at);
  }
}

}  // namespace

void type(DataContext& context) {
  inspect(context, {.nested_in_resp3 = true},
          [&](const Value& value) { context.reply.bulk(name_of(value.kind())); });
}

void string_length(DataContext& context) {
  inspect(context,
          {.kind = Kind::kString,
           .no_key = kNoDocument,
           .legacy_no_match = kNoSuchPath,
           .legacy_other_kind = kNotAJsonString},
          [&](const Value& string) {
            context.reply.integer(std::ssize(data::json::unquote(string.packed_text())));
          });
}

void arrlen(DataContext& context) {
  inspect(context,
          {.kind = Kind::kArray,
           .no_key = kNoDocument,
           .legacy_no_match = kNoSuchPath,
           .legacy_other_kind = kNoSuchArray},
          [&](const Value& array) { context.reply.integer(array.size()); });
}

void arrindex(DataContext& context) {
  ArgReader in(context.args, 4);
  if (in.left() > 2) in.fail(wrong_number_of_arguments("json.arrindex"));
  const int64_t start = in.more() ? in.integer() : 0;
  const int64_t stop = in.more() ? in.integer() : 0;
  if (in.failed()) return context.reply.error(in.error());
  const auto wanted = value_or_reply(context, context.args[3]);
  if (!wanted) return;
  inspect(context,
          {.kind = Kind::kArray,
           .no_key = kNoSuchPath,
           .legacy_no_key = kNoSuchPath,
           .legacy_no_match = kNoSuchPath,
           .legacy_other_kind = "WRONGTYPE wrong type of path value - expected array"},
          [&](const Value& array) {
            context.reply.integer(index_in(array, Value(wanted->text), start, stop));
          });
}

void objlen(DataContext& context) {
  inspect(context,
          {.kind = Kind::kObject,
           .no_key = kNoSuchObject,
           .legacy_other_kind = "WRONGTYPE wrong type of path value - expected object"},
          [&](const Value& object) { context.reply.integer(object.size()); });
}

void objkeys(DataContext& context) {
  inspect(context,
          {.kind = Kind::kObject, .no_key = kNoDocument, .legacy_other_kind = kNoSuchObject},
          [&](const Value& object) {
            context.reply.array(object.size());
            for (Children at(object); at; at.next())
              context.reply.bulk(data::json::unquote(at->name()));
          });
}

void as_resp(DataContext& context) {
  inspect(context, {.legacy_no_match = kNoSuchPath},
          [&](const Value& value) { reply_as_resp(context.reply, value); });
}

void debug_memory(DataContext& context) {
  const auto path = path_or_reply(context, 3);
  if (!path) return;
  const auto document = container_or_reply<Json>(context, context.args[2]);
  if (!document) return;
  if (!document->exists()) return path->legacy ? context.reply.integer(0) : context.reply.array(0);
  const auto matches = results_or_reply(context, *path, *document);
  if (!matches) return;
  if (path->legacy && matches->nodes.empty()) return context.reply.error(kNoSuchPath);
  if (!path->legacy) context.reply.array(matches->nodes.size());
  for (const Node* node : matches->nodes)
    context.reply.integer(static_cast<int64_t>(node->value.text_bytes()));
}

}  // namespace raftkv::server::json
