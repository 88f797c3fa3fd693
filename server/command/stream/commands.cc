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

constexpr ArgDoc kTrimStrategyArguments[] = {
    {.name = "maxlen", .type = "pure-token", .token = "MAXLEN"},
    {.name = "minid", .type = "pure-token", .token = "MINID"}};
constexpr ArgDoc kTrimOperatorArguments[] = {
    {.name = "equal", .type = "pure-token", .token = "="},
    {.name = "approximately", .type = "pure-token", .token = "~"}};
constexpr ArgDoc kTrimArguments[] = {
    {.name = "strategy", .type = "oneof", .children = kTrimStrategyArguments},
    {.name = "operator",
     .type = "oneof",
     .flags = ArgDoc::kOptional,
     .children = kTrimOperatorArguments},
    {.name = "threshold", .type = "string"},
    {.name = "count", .type = "integer", .token = "LIMIT", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kReferenceWords[] = {{.name = "keepref", .type = "pure-token", .token = "KEEPREF"},
                                      {.name = "delref", .type = "pure-token", .token = "DELREF"},
                                      {.name = "acked", .type = "pure-token", .token = "ACKED"}};
constexpr ArgDoc kReferences = {
    .name = "condition", .type = "oneof", .flags = ArgDoc::kOptional, .children = kReferenceWords};
constexpr ArgDoc kMessageArguments[] = {{.name = "pid", .type = "string"},
                                        {.name = "iid", .type = "string"}};
constexpr ArgDoc kIdmpArguments[] = {
    {.name = "pid", .type = "string", .token = "IDMPAUTO"},
    {.name = "idmp", .type = "block", .token = "IDMP", .children = kMessageArguments}};
constexpr ArgDoc kXaddIdOrAutoArguments[] = {
    {.name = "auto_id", .type = "pure-token", .token = "*"}, {.name = "id", .type = "string"}};
constexpr ArgDoc kXaddFieldValueArguments[] = {{.name = "field", .type = "string"},
                                               {.name = "value", .type = "string"}};
constexpr ArgDoc kXaddArguments[] = {
    {.name = "key", .type = "key"},
    {.name = "nomkstream", .type = "pure-token", .token = "NOMKSTREAM", .flags = ArgDoc::kOptional},
    kReferences,
    {.name = "idmp", .type = "oneof", .flags = ArgDoc::kOptional, .children = kIdmpArguments},
    {.name = "trim", .type = "block", .flags = ArgDoc::kOptional, .children = kTrimArguments},
    {.name = "id_or_auto", .type = "oneof", .children = kXaddIdOrAutoArguments},
    {.name = "field_value",
     .type = "block",
     .flags = ArgDoc::kMultiple,
     .children = kXaddFieldValueArguments}};
constexpr ArgDoc kXrangeArguments[] = {
    {.name = "key", .type = "key"},
    {.name = "start", .type = "string"},
    {.name = "end", .type = "string"},
    {.name = "count", .type = "integer", .token = "COUNT", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kXrevrangeArguments[] = {
    {.name = "key", .type = "key"},
    {.name = "end", .type = "string"},
    {.name = "start", .type = "string"},
    {.name = "count", .type = "integer", .token = "COUNT", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kStreamsArguments[] = {
    {.name = "key", .type = "key", .flags = ArgDoc::kMultiple},
    {.name = "id", .type = "string", .flags = ArgDoc::kMultiple}};
constexpr ArgDoc kMaxCount = {
    .name = "maxcount", .type = "integer", .token = "MAXCOUNT", .flags = ArgDoc::kOptional};
constexpr ArgDoc kMaxSize = {
    .name = "maxsize", .type = "integer", .token = "MAXSIZE", .flags = ArgDoc::kOptional};
constexpr ArgDoc kXreadArguments[] = {
    {.name = "count", .type = "integer", .token = "COUNT", .flags = ArgDoc::kOptional},
    kMaxCount,
    kMaxSize,
    {.name = "milliseconds", .type = "integer", .token = "BLOCK", .flags = ArgDoc::kOptional},
    {.name = "streams", .type = "block", .token = "STREAMS", .children = kStreamsArguments}};
constexpr ArgDoc kXdelArguments[] = {{.name = "key", .type = "key"},
                                     {.name = "id", .type = "string", .flags = ArgDoc::kMultiple}};
constexpr ArgDoc kXtrimArguments[] = {{.name = "key", .type = "key"},
                                      {.name = "trim", .type = "block", .children = kTrimArguments},
                                      kReferences};
constexpr ArgDoc kCountedIds[] = {{.name = "numids", .type = "integer"},
                                  {.name = "id", .type = "string", .flags = ArgDoc::kMultiple}};
constexpr ArgDoc kIds = {.name = "ids", .type = "block", .token = "IDS", .children = kCountedIds};
constexpr ArgDoc kXdelexArguments[] = {{.name = "key", .type = "key"}, kReferences, kIds};
constexpr ArgDoc kXackdelArguments[] = {
    {.name = "key", .type = "key"}, {.name = "group", .type = "string"}, kReferences, kIds};
constexpr ArgDoc kXnackModes[] = {{.name = "silent", .type = "pure-token", .token = "SILENT"},
                                  {.name = "fail", .type = "pure-token", .token = "FAIL"},
                                  {.name = "fatal", .type = "pure-token", .token = "FATAL"}};
constexpr ArgDoc kXnackArguments[] = {
    {.name = "key", .type = "key"},
    {.name = "group", .type = "string"},
    {.name = "mode", .type = "oneof", .children = kXnackModes},
    kIds,
    {.name = "count", .type = "integer", .token = "RETRYCOUNT", .flags = ArgDoc::kOptional},
    {.name = "force", .type = "pure-token", .token = "FORCE", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kXcfgsetArguments[] = {{.name = "key", .type = "key"},
                                        {.name = "idmp-duration",
                                         .type = "integer",
                                         .token = "IDMP-DURATION",
                                         .flags = ArgDoc::kOptional},
                                        {.name = "idmp-maxsize",
                                         .type = "integer",
                                         .token = "IDMP-MAXSIZE",
                                         .flags = ArgDoc::kOptional}};
constexpr ArgDoc kXsetidArguments[] = {{.name = "key", .type = "key"},
                                       {.name = "last-id", .type = "string"},
                                       {.name = "entries_added",
                                        .type = "integer",
                                        .token = "ENTRIESADDED",
                                        .flags = ArgDoc::kOptional},
                                       {.name = "max_deleted_entry_id",
                                        .type = "string",
                                        .token = "MAXDELETEDID",
                                        .flags = ArgDoc::kOptional}};
constexpr ArgDoc kXinfoStreamFullArguments[] = {
    {.name = "count", .type = "integer", .token = "COUNT", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kXinfoStreamArguments[] = {{.name = "key", .type = "key"},
                                            {.name = "full",
                                             .type = "block",
                                             .token = "FULL",
                                             .flags = ArgDoc::kOptional,
                                             .children = kXinfoStreamFullArguments}};
constexpr ArgDoc kGroupArguments[] = {{.name = "key", .type = "key"},
                                      {.name = "groupname", .type = "string"}};
constexpr ArgDoc kGroupConsumerArguments[] = {{.name = "key", .type = "key"},
                                              {.name = "groupname", .type = "string"},
                                              {.name = "consumername", .type = "string"}};
constexpr ArgDoc kGroupIdArguments[] = {{.name = "id", .type = "string"},
                                        {.name = "new_id", .type = "pure-token", .token = "$"}};
constexpr ArgDoc kXgroupSetidArguments[] = {
    {.name = "key", .type = "key"},
    {.name = "groupname", .type = "string"},
    {.name = "id", .type = "oneof", .children = kGroupIdArguments},
    {.name = "entries_read",
     .type = "integer",
     .token = "ENTRIESREAD",
     .flags = ArgDoc::kOptional}};
constexpr ArgDoc kXgroupCreateArguments[] = {
    {.name = "key", .type = "key"},
    {.name = "groupname", .type = "string"},
    {.name = "id", .type = "oneof", .children = kGroupIdArguments},
    {.name = "mkstream", .type = "pure-token", .token = "MKSTREAM", .flags = ArgDoc::kOptional},
    {.name = "entries_read",
     .type = "integer",
     .token = "ENTRIESREAD",
     .flags = ArgDoc::kOptional}};
constexpr ArgDoc kXreadgroupGroupConsumerArguments[] = {{.name = "group", .type = "string"},
                                                        {.name = "consumer", .type = "string"}};
constexpr ArgDoc kXreadgroupArguments[] = {
    {.name = "group_consumer",
     .type = "block",
     .token = "GROUP",
     .children = kXreadgroupGroupConsumerArguments},
    {.name = "count", .type = "integer", .token = "COUNT", .flags = ArgDoc::kOptional},
    kMaxCount,
    kMaxSize,
    {.name = "milliseconds", .type = "integer", .token = "BLOCK", .flags = ArgDoc::kOptional},
    {.name = "min-idle-time", .type = "integer", .token = "CLAIM", .flags = ArgDoc::kOptional},
    {.name = "noack", .type = "pure-token", .token = "NOACK", .flags = ArgDoc::kOptional},
    {.name = "streams", .type = "block", .token = "STREAMS", .children = kStreamsArguments}};
constexpr ArgDoc kXackArguments[] = {{.name = "key", .type = "key"},
                                     {.name = "group", .type = "string"},
                                     {.name = "id", .type = "string", .flags = ArgDoc::kMultiple}};
constexpr ArgDoc kXpendingFiltersArguments[] = {
    {.name = "min-idle-time", .type = "integer", .token = "IDLE", .flags = ArgDoc::kOptional},
    {.name = "start", .type = "string"},
    {.name = "end", .type = "string"},
    {.name = "count", .type = "integer"},
    {.name = "consumer", .type = "string", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kXpendingArguments[] = {{.name = "key", .type = "key"},
                                         {.name = "group", .type = "string"},
                                         {.name = "filters",
                                          .type = "block",
                                          .flags = ArgDoc::kOptional,
                                          .children = kXpendingFiltersArguments}};
constexpr ArgDoc kXclaimArguments[] = {
    {.name = "key", .type = "key"},
    {.name = "group", .type = "string"},
    {.name = "consumer", .type = "string"},
    {.name = "min-idle-time", .type = "string"},
    {.name = "id", .type = "string", .flags = ArgDoc::kMultiple},
    {.name = "ms", .type = "integer", .token = "IDLE", .flags = ArgDoc::kOptional},
    {.name = "unix-time-milliseconds",
     .type = "unix-time",
     .token = "TIME",
     .flags = ArgDoc::kOptional},
    {.name = "count", .type = "integer", .token = "RETRYCOUNT", .flags = ArgDoc::kOptional},
    {.name = "force", .type = "pure-token", .token = "FORCE", .flags = ArgDoc::kOptional},
    {.name = "justid", .type = "pure-token", .token = "JUSTID", .flags = ArgDoc::kOptional},
    {.name = "id", .type = "string", .token = "LASTID", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kXautoclaimArguments[] = {
    {.name = "key", .type = "key"},
    {.name = "group", .type = "string"},
    {.name = "consumer", .type = "string"},
    {.name = "min-idle-time", .type = "string"},
    {.name = "start", .type = "string"},
    {.name = "count", .type = "integer", .token = "COUNT", .flags = ArgDoc::kOptional},
    {.name = "justid", .type = "pure-token", .token = "JUSTID", .flags = ArgDoc::kOptional}};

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
       .propagation = Propagation::kVerbatim,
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
       .propagation = Propagation::kVerbatim,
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
