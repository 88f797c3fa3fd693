// The declarations of the stream commands.

#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/local_text.h"
#include "server/command/stream/handlers.h"

namespace raftkv::server::stream {
namespace {

// The index of XREADGROUP's first key. A group or a consumer may be named "streams", too.
size_t first_stream_index(Args args) {
  for (size_t i = 1; i + 1 < args.size(); ++i) {
    if (same_word(args[i], "STREAMS")) return i + 1;
    if (same_word(args[i], "GROUP")) i += 2;
  }
  return 0;
}

constexpr ArgDoc kTrimStrategyArguments[] = {arg::token("maxlen", "MAXLEN"),
                                             arg::token("minid", "MINID")};
constexpr ArgDoc kTrimOperatorArguments[] = {arg::token("equal", "="),
                                             arg::token("approximately", "~")};
constexpr ArgDoc kTrimArguments[] = {arg::one_of("strategy", kTrimStrategyArguments),
                                     arg::one_of("operator", kTrimOperatorArguments).optional(),
                                     arg::string("threshold"),
                                     arg::integer("count", "LIMIT").optional()};
constexpr ArgDoc kReferenceWords[] = {arg::token("keepref", "KEEPREF"),
                                      arg::token("delref", "DELREF"), arg::token("acked", "ACKED")};
constexpr ArgDoc kReferences = arg::one_of("condition", kReferenceWords).optional();
constexpr ArgDoc kMessageArguments[] = {arg::string("pid"), arg::string("iid")};
constexpr ArgDoc kIdmpArguments[] = {arg::string("pid", "IDMPAUTO"),
                                     arg::block("idmp", kMessageArguments, "IDMP")};
constexpr ArgDoc kXaddIdOrAutoArguments[] = {arg::token("auto_id", "*"), arg::string("id")};
constexpr ArgDoc kXaddFieldValueArguments[] = {arg::string("field"), arg::string("value")};
constexpr ArgDoc kXaddArguments[] = {
    arg::key("key"),
    arg::token("nomkstream", "NOMKSTREAM").optional(),
    kReferences,
    arg::one_of("idmp", kIdmpArguments).optional(),
    arg::block("trim", kTrimArguments).optional(),
    arg::one_of("id_or_auto", kXaddIdOrAutoArguments),
    arg::block("field_value", kXaddFieldValueArguments).multiple()};
constexpr ArgDoc kXrangeArguments[] = {arg::key("key"), arg::string("start"), arg::string("end"),
                                       arg::integer("count", "COUNT").optional()};
constexpr ArgDoc kXrevrangeArguments[] = {arg::key("key"), arg::string("end"), arg::string("start"),
                                          arg::integer("count", "COUNT").optional()};
constexpr ArgDoc kStreamsArguments[] = {arg::key("key").multiple(), arg::string("id").multiple()};
constexpr ArgDoc kMaxCount = arg::integer("maxcount", "MAXCOUNT").optional();
constexpr ArgDoc kMaxSize = arg::integer("maxsize", "MAXSIZE").optional();
constexpr ArgDoc kXreadArguments[] = {arg::integer("count", "COUNT").optional(), kMaxCount,
                                      kMaxSize, arg::integer("milliseconds", "BLOCK").optional(),
                                      arg::block("streams", kStreamsArguments, "STREAMS")};
constexpr ArgDoc kXdelArguments[] = {arg::key("key"), arg::string("id").multiple()};
constexpr ArgDoc kXtrimArguments[] = {arg::key("key"), arg::block("trim", kTrimArguments),
                                      kReferences};
constexpr ArgDoc kCountedIds[] = {arg::integer("numids"), arg::string("id").multiple()};
constexpr ArgDoc kIds = arg::block("ids", kCountedIds, "IDS");
constexpr ArgDoc kXdelexArguments[] = {arg::key("key"), kReferences, kIds};
constexpr ArgDoc kXackdelArguments[] = {arg::key("key"), arg::string("group"), kReferences, kIds};
constexpr ArgDoc kXnackModes[] = {arg::token("silent", "SILENT"), arg::token("fail", "FAIL"),
                                  arg::token("fatal", "FATAL")};
constexpr ArgDoc kXnackArguments[] = {arg::key("key"),
                                      arg::string("group"),
                                      arg::one_of("mode", kXnackModes),
                                      kIds,
                                      arg::integer("count", "RETRYCOUNT").optional(),
                                      arg::token("force", "FORCE").optional()};
constexpr ArgDoc kXcfgsetArguments[] = {arg::key("key"),
                                        arg::integer("idmp-duration", "IDMP-DURATION").optional(),
                                        arg::integer("idmp-maxsize", "IDMP-MAXSIZE").optional()};
constexpr ArgDoc kXsetidArguments[] = {
    arg::key("key"), arg::string("last-id"),
    arg::integer("entries_added", "ENTRIESADDED").optional(),
    arg::string("max_deleted_entry_id", "MAXDELETEDID").optional()};
constexpr ArgDoc kXinfoStreamFullArguments[] = {arg::integer("count", "COUNT").optional()};
constexpr ArgDoc kXinfoStreamArguments[] = {
    arg::key("key"), arg::block("full", kXinfoStreamFullArguments, "FULL").optional()};
constexpr ArgDoc kGroupArguments[] = {arg::key("key"), arg::string("groupname")};
constexpr ArgDoc kGroupConsumerArguments[] = {arg::key("key"), arg::string("groupname"),
                                              arg::string("consumername")};
constexpr ArgDoc kGroupIdArguments[] = {arg::string("id"), arg::token("new_id", "$")};
constexpr ArgDoc kXgroupSetidArguments[] = {arg::key("key"), arg::string("groupname"),
                                            arg::one_of("id", kGroupIdArguments),
                                            arg::integer("entries_read", "ENTRIESREAD").optional()};
constexpr ArgDoc kXgroupCreateArguments[] = {
    arg::key("key"), arg::string("groupname"), arg::one_of("id", kGroupIdArguments),
    arg::token("mkstream", "MKSTREAM").optional(),
    arg::integer("entries_read", "ENTRIESREAD").optional()};
constexpr ArgDoc kXreadgroupGroupConsumerArguments[] = {arg::string("group"),
                                                        arg::string("consumer")};
constexpr ArgDoc kXreadgroupArguments[] = {
    arg::block("group_consumer", kXreadgroupGroupConsumerArguments, "GROUP"),
    arg::integer("count", "COUNT").optional(),
    kMaxCount,
    kMaxSize,
    arg::integer("milliseconds", "BLOCK").optional(),
    arg::integer("min-idle-time", "CLAIM").optional(),
    arg::token("noack", "NOACK").optional(),
    arg::block("streams", kStreamsArguments, "STREAMS")};
constexpr ArgDoc kXackArguments[] = {arg::key("key"), arg::string("group"),
                                     arg::string("id").multiple()};
constexpr ArgDoc kXpendingFiltersArguments[] = {
    arg::integer("min-idle-time", "IDLE").optional(), arg::string("start"), arg::string("end"),
    arg::integer("count"), arg::string("consumer").optional()};
constexpr ArgDoc kXpendingArguments[] = {
    arg::key("key"), arg::string("group"),
    arg::block("filters", kXpendingFiltersArguments).optional()};
constexpr ArgDoc kXclaimArguments[] = {arg::key("key"),
                                       arg::string("group"),
                                       arg::string("consumer"),
                                       arg::string("min-idle-time"),
                                       arg::string("id").multiple(),
                                       arg::integer("ms", "IDLE").optional(),
                                       arg::unix_time("unix-time-milliseconds", "TIME").optional(),
                                       arg::integer("count", "RETRYCOUNT").optional(),
                                       arg::token("force", "FORCE").optional(),
                                       arg::token("justid", "JUSTID").optional(),
                                       arg::string("id", "LASTID").optional()};
constexpr ArgDoc kXautoclaimArguments[] = {arg::key("key"),
                                           arg::string("group"),
                                           arg::string("consumer"),
                                           arg::string("min-idle-time"),
                                           arg::string("start"),
                                           arg::integer("count", "COUNT").optional(),
                                           arg::token("justid", "JUSTID").optional()};

constexpr CommandSpec kXinfoCommands[] = {
    {.name = "consumers",
     .arity = 4,
     .flags = kReadonly,
     .keys = key_at(2, kKeyRo | kKeyAccess),
     .data = stream::xinfo_consumers,
     .group = "stream",
     .summary = "Lists the consumers in a consumer group.",
     .since = "5.0.0",
     .complexity = "O(N log N), where N is the number of consumers",
     .arguments = kGroupArguments,
     .tips = "nondeterministic_output"},
    {.name = "groups",
     .arity = 3,
     .flags = kReadonly,
     .keys = key_at(2, kKeyRo | kKeyAccess),
     .data = stream::xinfo_groups,
     .group = "stream",
     .summary = "Lists the consumer groups of a stream.",
     .since = "5.0.0",
     .complexity = "O(N log N), where N is the number of groups",
     .arguments = kKeyArgument},
    {.name = "stream",
     .arity = -3,
     .flags = kReadonly,
     .keys = key_at(2, kKeyRo | kKeyAccess),
     .data = stream::xinfo_stream,
     .group = "stream",
     .summary = "Returns details about a stream.",
     .since = "5.0.0",
     .complexity = "O(log N), where N is the number of entries. "
                   "With `FULL`, O(M), where M is the number of elements returned.",
     .arguments = kXinfoStreamArguments,
     .remark = "RaftKV does not use a radix tree, so `radix-tree-keys` "
               "and `radix-tree-nodes` are estimates that assume a tree with full nodes. "
               "With `FULL`, long consumer names are subject to the same limit as in `XPENDING`."},
    help_subcommand("stream", "5.0.0"),
};

constexpr CommandSpec kXgroupCommands[] = {
    {.name = "create",
     .arity = -5,
     .flags = kWrite | kDenyOom,
     .keys = key_at(2, kKeyRw | kKeyInsert),
     .data = stream::xgroup_create,
     .propagation = Propagation::kElements,
     .group = "stream",
     .summary = "Creates a consumer group for a stream.",
     .since = "5.0.0",
     .complexity = "O(log N), where N is the number of groups",
     .arguments = kXgroupCreateArguments},
    {.name = "setid",
     .arity = -5,
     .flags = kWrite,
     .keys = key_at(2, kKeyRw | kKeyUpdate),
     .data = stream::xgroup_setid,
     .propagation = Propagation::kElements,
     .group = "stream",
     .summary = "Sets the ID of the last entry delivered to a consumer group.",
     .since = "5.0.0",
     .complexity = "O(log N), where N is the number of groups",
     .arguments = kXgroupSetidArguments},
    {.name = "destroy",
     .arity = 4,
     .flags = kWrite,
     .keys = key_at(2, kKeyRw | kKeyDelete),
     .data = stream::xgroup_destroy,
     .propagation = Propagation::kVerbatim,
     .group = "stream",
     .summary = "Deletes a consumer group.",
     .since = "5.0.0",
     .complexity = "O(log N), where N is the number of pending entries",
     .arguments = kGroupArguments},
    {.name = "createconsumer",
     .arity = 5,
     .flags = kWrite | kDenyOom,
     .keys = key_at(2, kKeyRw | kKeyInsert),
     .data = stream::xgroup_createconsumer,
     .propagation = Propagation::kElements,
     .group = "stream",
     .summary = "Adds a consumer to a consumer group.",
     .since = "6.2.0",
     .complexity = "O(log N), where N is the number of consumers",
     .arguments = kGroupConsumerArguments},
    {.name = "delconsumer",
     .arity = 5,
     .flags = kWrite,
     .keys = key_at(2, kKeyRw | kKeyDelete),
     .data = stream::xgroup_delconsumer,
     .propagation = Propagation::kVerbatim,
     .group = "stream",
     .summary = "Removes a consumer from a group and discards its list of pending entries.",
     .since = "5.0.0",
     .complexity = "O(N), where N is the number of entries pending for the consumer",
     .arguments = kGroupConsumerArguments},
    help_subcommand("stream", "5.0.0"),
};

}  // namespace

std::span<const CommandSpec> commands() {
  static constexpr CommandSpec kCommands[] = {
      {.name = "xadd",
       .arity = -5,
       .flags = kWrite | kDenyOom | kFast,
       .keys = one_key(kKeyRw | kKeyUpdate),
       .data = stream::xadd,
       .propagation = Propagation::kElements,
       .group = "stream",
       .summary = "Appends an entry to a stream.",
       .since = "5.0.0",
       .complexity = "O(log N), where N is the length of the stream",
       .arguments = kXaddArguments,
       .tips = "nondeterministic_output"},
      {.name = "xlen",
       .arity = 2,
       .flags = kReadonly | kFast,
       .keys = one_key(kKeyRo),
       .data = stream::xlen,
       .group = "stream",
       .summary = "Counts the entries in a stream.",
       .since = "5.0.0",
       .complexity = "O(1)",
       .arguments = kKeyArgument},
      {.name = "xrange",
       .arity = -4,
       .flags = kReadonly,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = stream::xrange,
       .group = "stream",
       .summary = "Returns the stream entries in an ID range.",
       .since = "5.0.0",
       .complexity = "O(log N + M), "
                     "where N is the length of the stream and M is the number of entries returned",
       .arguments = kXrangeArguments},
      {.name = "xrevrange",
       .arity = -4,
       .flags = kReadonly,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = stream::xrevrange,
       .group = "stream",
       .summary = "Returns the stream entries in an ID range, in reverse order.",
       .since = "5.0.0",
       .complexity = "O(log N + M), "
                     "where N is the length of the stream and M is the number of entries returned",
       .arguments = kXrevrangeArguments},
      {.name = "xread",
       .arity = -4,
       .flags = kReadonly | kBlocking | kMovableKeys,
       .keys = KeySpec{.access = kKeyRo | kKeyAccess,
                       .first = 1,
                       .keyword = "STREAMS",
                       .last = -1,
                       .limit = 2},
       .data = stream::xread,
       .group = "stream",
       .summary = "Reads entries after a given ID from one or more streams, "
                  "optionally blocking until entries arrive.",
       .since = "5.0.0",
       .complexity = "O(log N + M) per stream, "
                     "where N is the length of the stream and M is the number of entries returned",
       .arguments = kXreadArguments,
       .remark = "The same stream cannot be specified more than 16 times in one call. "
                 "Duplicate entries in the reply are limited to 32 MB."},
      {.name = "xdel",
       .arity = -3,
       .flags = kWrite | kFast,
       .keys = one_key(kKeyRw | kKeyDelete),
       .data = stream::xdel,
       .propagation = Propagation::kElements,
       .group = "stream",
       .summary = "Deletes entries from a stream.",
       .since = "5.0.0",
       .complexity = "O(log N) per entry",
       .arguments = kXdelArguments},
      {.name = "xtrim",
       .arity = -4,
       .flags = kWrite,
       .keys = one_key(kKeyRw | kKeyDelete),
       .data = stream::xtrim,
       .propagation = Propagation::kElements,
       .group = "stream",
       .summary =
           "Trims a stream to a maximum length or a minimum ID by deleting the oldest entries.",
       .since = "5.0.0",
       .complexity = "O(log N), where N is the length of the stream",
       .arguments = kXtrimArguments,
       .remark = "Approximate trimming (`~`) keeps up to 99 extra entries, "
                 "with a total size of less than 4096 bytes.",
       .tips = "nondeterministic_output"},
      {.name = "xsetid",
       .arity = -3,
       .flags = kWrite | kDenyOom | kFast,
       .keys = one_key(kKeyRw | kKeyUpdate),
       .data = stream::xsetid,
       .propagation = Propagation::kStreamIds,
       .group = "stream",
       .summary = "Sets the last ID of a stream. Intended for tools that copy streams.",
       .since = "5.0.0",
       .complexity = "O(log N), where N is the length of the stream",
       .arguments = kXsetidArguments},
      {.name = "xinfo",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "stream",
       .summary = "Reports information about streams.",
       .since = "5.0.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = kXinfoCommands},
      {.name = "xgroup",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "stream",
       .summary = "Manages consumer groups.",
       .since = "5.0.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = kXgroupCommands},
      {.name = "xreadgroup",
       .arity = -7,
       .flags = kWrite | kBlocking | kMovableKeys,
       .keys = KeySpec{.access = kKeyRo | kKeyAccess,
                       .first = 4,
                       .keyword = "STREAMS",
                       .last = -1,
                       .limit = 2,
                       .find = first_stream_index},
       .data = stream::xreadgroup,
       .propagation = Propagation::kElements,
       .group = "stream",
       .summary = "Delivers entries from one or more streams to a consumer in a group, "
                  "optionally blocking until entries arrive.",
       .since = "5.0.0",
       .complexity = "O(log N) per entry returned",
       .arguments = kXreadgroupArguments,
       .remark = "The same stream cannot be specified more than 16 times in one call. "
                 "Duplicate entries in the reply are limited to 32 MB. Once the field names in a "
                 "reply reach 128 MiB, any remaining new entries are left for the next call."},
      {.name = "xack",
       .arity = -4,
       .flags = kWrite | kFast,
       .keys = one_key(kKeyRw | kKeyUpdate),
       .data = stream::xack,
       .propagation = Propagation::kStreamIds,
       .group = "stream",
       .summary = "Acknowledges entries, so that they are no longer pending in the consumer group.",
       .since = "5.0.0",
       .complexity = "O(log N) per entry",
       .arguments = kXackArguments},
      {.name = "xpending",
       .arity = -3,
       .flags = kReadonly,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = stream::xpending,
       .group = "stream",
       .summary =
           "Returns the pending entries of a consumer group and the consumers that own them.",
       .since = "5.0.0",
       .complexity = "O(log N + M), where N is the number of pending entries "
                     "and M is the number of entries scanned",
       .arguments = kXpendingArguments,
       .remark = "A reply can contain at most 32 MB of long consumer names (names longer "
                 "than 256 bytes).",
       .tips = "nondeterministic_output"},
      {.name = "xclaim",
       .arity = -6,
       .flags = kWrite | kFast,
       .keys = one_key(kKeyRw | kKeyUpdate),
       .data = stream::xclaim,
       .propagation = Propagation::kElements,
       .group = "stream",
       .summary = "Transfers ownership of pending entries to another consumer.",
       .since = "5.0.0",
       .complexity = "O(log N) per entry",
       .arguments = kXclaimArguments,
       .remark = "The same entry cannot be specified more than 16 times in one call. "
                 "Duplicate entries in the reply are limited to 32 MB.",
       .tips = "nondeterministic_output"},
      {.name = "xautoclaim",
       .arity = -6,
       .flags = kWrite | kFast,
       .keys = one_key(kKeyRw | kKeyDelete),
       .data = stream::xautoclaim,
       .propagation = Propagation::kElements,
       .group = "stream",
       .summary = "Finds pending entries that have been idle for a given time, "
                  "and transfers them to another consumer.",
       .since = "6.2.0",
       .complexity = "O(log N) per entry scanned",
       .arguments = kXautoclaimArguments,
       .tips = "nondeterministic_output"},
      {.name = "xdelex",
       .arity = -5,
       .flags = kWrite | kFast,
       .keys = one_key(kKeyRw | kKeyDelete),
       .data = stream::xdelex,
       .propagation = Propagation::kElements,
       .group = "stream",
       .summary = "Deletes stream entries. "
                  "Options control how entries that consumer groups still reference are handled.",
       .since = "8.2.0",
       .complexity =
           "O(log N) per entry. "
           "With `DELREF` or `ACKED`, this is multiplied by the number of consumer groups.",
       .arguments = kXdelexArguments,
       .remark = "With `DELREF` or `ACKED`, the number of IDs multiplied by the number of "
                 "consumer groups cannot exceed 10 million."},
      {.name = "xackdel",
       .arity = -6,
       .flags = kWrite | kFast,
       .keys = one_key(kKeyRw | kKeyUpdate | kKeyDelete),
       .data = stream::xackdel,
       .propagation = Propagation::kElements,
       .group = "stream",
       .summary = "Acknowledges stream entries and deletes them.",
       .since = "8.2.0",
       .complexity =
           "O(log N) per entry. "
           "With `DELREF` or `ACKED`, this is multiplied by the number of consumer groups.",
       .arguments = kXackdelArguments,
       .remark = "With `DELREF` or `ACKED`, the number of IDs multiplied by the number of "
                 "consumer groups cannot exceed 10 million."},
      {.name = "xnack",
       .arity = -7,
       .flags = kWrite | kFast,
       .keys = one_key(kKeyRw | kKeyUpdate),
       .data = stream::xnack,
       .propagation = Propagation::kElements,
       .group = "stream",
       .summary = "Releases pending entries so that they can be claimed immediately.",
       .since = "8.8.0",
       .complexity = "O(log N) per entry",
       .arguments = kXnackArguments},
      {.name = "xcfgset",
       .arity = -2,
       .flags = kWrite | kFast,
       .keys = one_key(kKeyRw | kKeyUpdate),
       .data = stream::xcfgset,
       .propagation = Propagation::kElements,
       .group = "stream",
       .summary = "Sets how many idempotency IDs (see XADD IDMP) a stream retains, "
                  "and for how long.",
       .since = "8.6.0",
       .complexity = "O(log N)",
       .arguments = kXcfgsetArguments,
       .remark =
           "The memory used by expired IDs is freed by later `XADD IDMP` calls on the stream."},
  };
  return kCommands;
}

}  // namespace raftkv::server::stream
