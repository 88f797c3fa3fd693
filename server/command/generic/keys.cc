// Commands that delete, rename and inspect keys.

#include "server/command/args/args.h"
#include "server/command/generic/handlers.h"
#include "storage/data/access_meter.h"

namespace raftkv::server::generic {
namespace {

void rename_with(DataContext& context, bool only_if_absent) {
  const std::string_view from = context.args[1];
  const std::string_view to = context.args[2];
  if (!lookup_write(context, from)) return context.reply.error(kNoSuchKey);
  // RENAMENX of a key to itself replies 0, too.
  if (lookup_write(context, to) && only_if_absent) return context.reply.integer(0);
  if (from != to) {
    context.keyspace.rename(from, to);
    context.notify(EventClass::kNew, "new", to);
    context.notify(EventClass::kGeneric, "rename_from", from);
    context.notify(EventClass::kGeneric, "rename_to", to);
  }
  if (only_if_absent) {
    context.reply.integer(1);
  } else {
    context.reply.ok();
  }
}

// Returns the entry of the key that OBJECT names. If there is none, replies nil and returns null.
const data::Entry* object_or_reply(DataContext& context) {
  const data::Entry* entry = lookup_quietly(context, context.args[2]);
  if (!entry) context.reply.null();
  return entry;
}

}  // namespace

void del(DataContext& context) {
  int64_t deleted = 0;
  context.keyspace.prefetch(context.args.subspan(1));
  for (const std::string_view key : context.args.subspan(1)) {
    deleted += erase_live(context, key) ? 1 : 0;
  }
  context.reply.integer(deleted);
}

void exists(DataContext& context) {
  int64_t found = 0;
  context.keyspace.prefetch(context.args.subspan(1));
  for (const std::string_view key : context.args.subspan(1)) {
    found += lookup_read(context, key) ? 1 : 0;
  }
  context.reply.integer(found);
}

void type(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  context.reply.simple(entry ? data::type_name(data::type_of(*entry)) : "none");
}

void rename(DataContext& context) {
  rename_with(context, false);
}
void renamenx(DataContext& context) {
  rename_with(context, true);
}

void object_encoding(DataContext& context) {
  const data::Entry* entry = object_or_reply(context);
  if (entry) context.reply.bulk(data::encoding_of(*entry));
}

void object_freq(DataContext& context) {
  const data::Entry* entry = object_or_reply(context);
  if (!entry) return;
  const data::AccessMeter* meter = data::AccessScope::current().meter;
  if (meter != nullptr && meter->rules().frequency) {
    return context.reply.integer(meter->frequency(data::access_of(*entry), context.clock.now));
  }
  context.reply.error(
      "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
      "when switching between policies at runtime LRU and LFU data will take some time to adjust.");
}

void object_idletime(DataContext& context) {
  const data::Entry* entry = object_or_reply(context);
  if (!entry) return;
  const data::AccessMeter* meter = data::AccessScope::current().meter;
  if (meter == nullptr) return context.reply.integer(0);
  if (!meter->rules().frequency) {
    return context.reply.integer(meter->idle_seconds(data::access_of(*entry), context.clock.now));
  }
  context.reply.error(
      "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when "
      "switching between policies at runtime LRU and LFU data will take some time to adjust.");
}

void object_refcount(DataContext& context) {
  if (object_or_reply(context)) context.reply.integer(1);
}

}  // namespace raftkv::server::generic
