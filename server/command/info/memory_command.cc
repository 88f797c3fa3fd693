// MEMORY: how much memory a key and the process take, and what to do about it.

#include <fmt/format.h>

#include <algorithm>

#include "server/command/args/args.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/info/dataset_stats.h"
#include "server/command/info/info.h"
#include "server/command/info/process_memory.h"
#include "server/command/inspection/introspection_command.h"

namespace raftkv::server {
namespace {

void usage(DataContext& context) {
  const Args options = context.args.subspan(3);
  for (size_t i = 0; i < options.size(); i += 2) {
    if (!same_word(options[i], "samples") || i + 1 == options.size()) {
      return context.reply.error(kSyntaxError);
    }
    const std::optional<int64_t> samples = integer_or_reply(context, options[i + 1]);
    if (!samples) return;
    if (*samples < 0) return context.reply.error(kSyntaxError);
  }
  const data::Entry* entry = context.keyspace.find(context.args[2], context.clock);
  if (!entry) return context.reply.null();
  context.reply.integer(static_cast<int64_t>(data::memory_of(*entry)));
}

double ratio(uint64_t part, uint64_t whole) {
  return whole == 0 ? 0 : static_cast<double>(part) / static_cast<double>(whole);
}

int64_t signed_byte_difference(uint64_t more, uint64_t less) {
  return static_cast<int64_t>(more) - static_cast<int64_t>(less);
}

// Writes Redis's fields, but not those about things that do not exist here: the replication
// backlog, the buffers of the AOF, and replicas among the clients.
class StatsReply {
 public:
  explicit StatsReply(resp::ReplyWriter& reply) : reply_(reply) {}
  void bytes(std::string_view name, int64_t value) {
    reply_.bulk(name);
    reply_.integer(value);
  }
  void bytes(std::string_view name, uint64_t value) { bytes(name, static_cast<int64_t>(value)); }
  void ratio(std::string_view name, double value) {
    reply_.bulk(name);
    reply_.double_value(value);
  }

 private:
  resp::ReplyWriter& reply_;
};

void stats(LocalContext& context) {
  const Host& host = context.host;
  const ProcessMemory memory = process_memory();
  const DatasetStats sizes = dataset_stats(host);
  const uint64_t dataset = sizes.memory_used;
  uint64_t keys = 0;
  for (const DatabaseStats& database : sizes.databases) keys += database.keys;
  const uint64_t beyond_start = used_memory(host) - memory.at_start;

  context.reply.map(21);
  StatsReply reply(context.reply);
  reply.bytes("peak.allocated", memory.resident_peak);
  reply.bytes("total.allocated", memory.allocated);
  reply.bytes("startup.allocated", memory.at_start);
  reply.bytes("clients.normal", host.clients.buffers().total);
  reply.bytes("overhead.total", signed_byte_difference(memory.allocated, dataset));
  reply.bytes("keys.count", keys);
  reply.bytes("keys.bytes-per-key", keys == 0 ? 0 : beyond_start / keys);
  reply.bytes("dataset.bytes", dataset);
  reply.ratio("dataset.percentage", 100 * ratio(dataset, beyond_start));
  reply.ratio("peak.percentage", 100 * ratio(memory.resident, memory.resident_peak));
  reply.bytes("allocator.allocated", memory.allocated);
  reply.bytes("allocator.active", memory.active);
  reply.bytes("allocator.resident", memory.mapped);
  reply.ratio("allocator-fragmentation.ratio", ratio(memory.active, memory.allocated));
  reply.bytes("allocator-fragmentation.bytes",
              signed_byte_difference(memory.active, memory.allocated));
  reply.ratio("allocator-rss.ratio", ratio(memory.mapped, memory.active));
  reply.bytes("allocator-rss.bytes", signed_byte_difference(memory.mapped, memory.active));
  reply.ratio("rss-overhead.ratio", ratio(memory.resident, memory.mapped));
  reply.bytes("rss-overhead.bytes", signed_byte_difference(memory.resident, memory.mapped));
  reply.ratio("fragmentation", ratio(memory.resident, memory.allocated));
  reply.bytes("fragmentation.bytes", signed_byte_difference(memory.resident, memory.allocated));
}

// A full cache is healthy as long as it can evict keys.
std::string maxmemory_problems(const Host& host) {
  const MemoryStats sizes = host.dataset.memory();
  const uint64_t limit = sizes.smallest_maxmemory;
  const uint64_t own = host.settings.numbers().memory_max_bytes;
  std::string report;
  if (limit != 0 && sizes.counted > limit / 10 * 9 && !sizes.can_evict) {
    report += fmt::format(
        "- The dataset uses {}, and the lowest maxmemory setting of any node is {}. "
        "Writes that need more memory are refused above this limit.\n",
        human_bytes(sizes.counted), human_bytes(limit));
  }
  // The default varies slightly among machines of one type.
  if (limit != 0 && (own == 0 || limit < own - own / 20)) {
    report += fmt::format(
        "- This node's maxmemory has no effect, because another node has a lower limit of {}. "
        "Set maxmemory on every node; CONFIG SET on the standalone port changes only the leader.\n",
        human_bytes(limit));
  }
  if (sizes.safe_maxmemory != 0 && limit > sizes.safe_maxmemory) {
    report += fmt::format(
        "- maxmemory is {}, but only {} of data fit safely in this node's memory. "
        "Lower maxmemory or add memory, or the kernel may kill this node.\n",
        human_bytes(limit), human_bytes(sizes.safe_maxmemory));
  }
  return report;
}

// Replies with one line for each problem that an operator should know.
void memory_doctor(LocalContext& context) {
  constexpr uint64_t kLittle = uint64_t{64} << 20;
  constexpr double kMuch = 1.5;
  const Host& host = context.host;
  const ProcessMemory memory = process_memory();
  const uint64_t clients = host.clients.buffers().total;
  std::string report = maxmemory_problems(host);
  if (memory.resident > kLittle && ratio(memory.mapped, memory.active) > kMuch) {
    report += fmt::format(
        "- The allocator is holding {} of free pages. It returns them to the operating system "
        "within a minute, or immediately after MEMORY PURGE.\n",
        human_bytes(memory.mapped - memory.active));
  }
  if (memory.resident > kLittle && ratio(memory.active, memory.allocated) > kMuch) {
    report += fmt::format(
        "- Memory is fragmented: {} of free memory is scattered across partially used pages. "
        "The node reclaims this memory automatically. If the problem persists, restart the node; "
        "the other nodes continue to serve clients.\n",
        human_bytes(memory.active - memory.allocated));
  }
  if (clients > kLittle && ratio(clients, memory.allocated) > 0.25) {
    report += fmt::format(
        "- Client buffers use {}. CLIENT LIST shows the usage per client (qbuf, omem). "
        "Some clients may not be reading their replies.\n",
        human_bytes(clients));
  }
  if (report.empty()) report = "No memory problems detected on this node.\n";
  context.reply.verbatim("txt", report);
}

void malloc_stats(LocalContext& context) {
  const std::string report = allocator_report();
  if (report.empty()) {
    return context.reply.bulk("Stats not supported for the current allocator");
  }
  context.reply.verbatim("txt", report);
}

void purge(LocalContext& context) {
  context.host.node.release_memory();
  context.reply.ok();
}

constexpr ArgDoc kUsageArguments[] = {arg::key("key"), arg::integer("count", "SAMPLES").optional()};

}  // namespace

std::span<const CommandSpec> memory_subcommands() {
  static const CommandSpec kSubcommands[] = {
      {.name = "usage",
       .arity = -3,
       .flags = kReadonly | kNeverTouches,
       .keys = key_at(2, kKeyRo),
       .data = usage,
       .group = "server",
       .summary = "Returns the number of bytes used by a key and its value.",
       .since = "4.0.0",
       .complexity = "O(1)",
       .arguments = kUsageArguments,
       .remark = "The result is exact, so `SAMPLES` has no effect."},
      {.name = "stats",
       .arity = 2,
       .flags = 0,
       .keys = {},
       .local = stats,
       .group = "server",
       .summary = "Returns a breakdown of this node's memory usage.",
       .since = "4.0.0",
       .complexity = "O(1)",
       .remark = "Omits fields that do not apply to RaftKV, such as the replication backlog.",
       .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
      {.name = "doctor",
       .arity = 2,
       .flags = 0,
       .keys = {},
       .local = memory_doctor,
       .group = "server",
       .summary = "Reports memory problems on this node, with advice.",
       .since = "4.0.0",
       .complexity = "O(1)",
       .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
      {.name = "malloc-stats",
       .arity = 2,
       .flags = 0,
       .keys = {},
       .local = malloc_stats,
       .group = "server",
       .summary = "Returns the memory allocator's internal statistics.",
       .since = "4.0.0",
       .complexity = "Depends on the amount of allocated memory. Can be slow.",
       .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
      {.name = "purge",
       .arity = 2,
       .flags = 0,
       .keys = {},
       .local = purge,
       .group = "server",
       .summary = "Releases free memory to the operating system.",
       .since = "4.0.0",
       .complexity = "Depends on the amount of allocated memory. Can be slow.",
       .remark = "Returns immediately. Memory is released in the background, "
                 "without blocking clients.",
       .tips = "request_policy:all_shards response_policy:all_succeeded"},
      help_subcommand("server", "4.0.0"),
  };
  return kSubcommands;
}

}  // namespace raftkv::server
