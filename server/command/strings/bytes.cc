// Commands that read and write strings as bytes, whole or in part.

#include <algorithm>
#include <memory>

#include "server/command/args/args.h"
#include "server/command/args/repeated_values.h"
#include "server/command/strings/handlers.h"

namespace raftkv::server::strings {
namespace {

// True if a string of `length` bytes at `offset` stays within the limit. Else replies with the
// error.
bool within_max_length_or_reply(DataContext& context, int64_t offset, size_t length) {
  // Neither side can overflow: an argument is no longer than the limit itself.
  if (static_cast<int64_t>(length) <= kStringBytesMax &&
      offset <= kStringBytesMax - static_cast<int64_t>(length)) {
    return true;
  }
  context.reply.error(kStringTooLong);
  return false;
}

// The part of a string of `size` bytes that GETRANGE start end selects. Negative offsets count from
// the end. Offsets outside of the string are clamped.
struct Slice {
  size_t first = 0;
  size_t count = 0;
};

Slice slice_of(int64_t size, int64_t start, int64_t end) {
  if (start < 0 && end < 0 && start > end) return {};
  if (start < 0) start = std::max<int64_t>(start + size, 0);
  if (end < 0) end = std::max<int64_t>(end + size, 0);
  end = std::min(end, size - 1);
  if (start > end) return {};
  return {static_cast<size_t>(start), static_cast<size_t>(end - start + 1)};
}

void reply_part(DataContext& context, const data::Entry& entry, size_t first, size_t count) {
  data::IntBuffer buffer;
  const std::string_view whole = data::string_of(entry, buffer);
  const std::string_view part = whole.substr(first, count);
  // Copy a small substring: sharing it would let a slow client keep the whole value in memory.
  if (part.size() < data::kLargeStringBytes || part.size() < whole.size() / 4 * 3) [[likely]]
    return context.reply.bulk(part);
  const auto value = std::make_shared<const data::ValueRef>(data::share(entry));
  context.reply.bulk(value, value->string().substr(first, count));
}

}  // namespace

void reply_value(DataContext& context, const data::Entry* entry) {
  if (!entry) return context.reply.null();
  reply_part(context, *entry, 0, std::string_view::npos);
}

void get(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (string_or_reply(context, entry)) reply_value(context, entry);
}

void getdel(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!string_or_reply(context, entry)) return;
  reply_value(context, entry);
  if (entry) erase_live(context, context.args[1]);
}

// Unlike GET, this treats a key of another type as absent.
void mget(DataContext& context) {
  context.keyspace.prefetch(context.args.subspan(1));
  RepeatedValues values(context, context.args.subspan(1));
  context.reply.array(context.args.size() - 1);
  for (const std::string_view key : context.args.subspan(1)) {
    const data::Entry* entry = lookup_read(context, key);
    const bool string = entry && data::type_of(*entry) == data::Type::kString;
    reply_value(context, string ? entry : nullptr);
    if (!values.within_limit()) return;
  }
}

void strlen(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!string_or_reply(context, entry)) return;
  context.reply.integer(entry ? static_cast<int64_t>(data::string_length(*entry)) : 0);
}

void getrange(DataContext& context) {
  ArgReader in(context.args, 2);
  const int64_t start = in.integer();
  const int64_t end = in.integer();
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!entry) return context.reply.bulk("");
  if (!string_or_reply(context, entry)) return;
  const auto size = static_cast<int64_t>(data::string_length(*entry));
  const Slice slice = slice_of(size, start, end);
  reply_part(context, *entry, slice.first, slice.count);
}

void setrange(DataContext& context) {
  const std::string_view key = context.args[1];
  const std::string_view bytes = context.args[3];
  ArgReader in(context.args, 2);
  const int64_t offset = in.integer({.min = 0}, "ERR offset is out of range");
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, key);
  if (!string_or_reply(context, entry)) return;
  if (bytes.empty()) {
    // Nothing is written, so nothing is created or padded either.
    return context.reply.integer(entry ? static_cast<int64_t>(data::string_length(*entry)) : 0);
  }
  if (!within_max_length_or_reply(context, offset, bytes.size())) return;
  notify_value_set(context, EventClass::kString, "setrange", key, entry);
  const size_t length = context.keyspace.write_range(key, static_cast<size_t>(offset), bytes);
  context.reply.integer(static_cast<int64_t>(length));
}

void append(DataContext& context) {
  const std::string_view key = context.args[1];
  const std::string_view bytes = context.args[2];
  const data::Entry* entry = lookup_write(context, key);
  if (!string_or_reply(context, entry)) return;
  if (!entry) {
    notify_value_set(context, EventClass::kString, "append", key, entry);
    context.keyspace.set_string(key, bytes);
    return context.reply.integer(static_cast<int64_t>(bytes.size()));
  }
  const size_t old_length = data::string_length(*entry);
  if (!within_max_length_or_reply(context, static_cast<int64_t>(old_length), bytes.size())) return;
  notify_value_set(context, EventClass::kString, "append", key, entry);
  const size_t length = context.keyspace.write_range(key, old_length, bytes);
  context.reply.integer(static_cast<int64_t>(length));
}

}  // namespace raftkv::server::strings
