#include "server/command/work.h"

#include <algorithm>
#include <limits>

#include "server/command/args/args.h"
#include "server/command/args/number_args.h"
#include "server/command/bitmap/handlers.h"
#include "server/command/cluster/cluster_keys.h"
#include "server/command/generic/handlers.h"
#include "server/command/geo/handlers.h"
#include "server/command/hash/handlers.h"
#include "server/command/hyperloglog/handlers.h"
#include "server/command/list/handlers.h"
#include "server/command/set/handlers.h"
#include "server/command/sort/handlers.h"
#include "server/command/sorted_set/handlers.h"
#include "server/command/stream/handlers.h"
#include "server/command/stream/read_call.h"
#include "server/command/strings/handlers.h"
#include "server/command/work_parts.h"
#include "storage/data/container.h"
#include "storage/snapshot/rdb_payload.h"

namespace raftkv::server {
namespace {

uint64_t of_bytes(uint64_t bytes) {
  constexpr uint64_t kBytesInStep = 512;
  return bytes / kBytesInStep;
}

// Copying large arguments into the dataset takes time, too.
uint64_t of_arguments(Args args) {
  uint64_t bytes = 0;
  for (const std::string_view arg : args) bytes += arg.size();
  return args.size() + of_bytes(bytes);
}

struct ValueSize {
  uint64_t elements = 0;
  uint64_t steps = 0;  // for the whole value

  uint64_t steps_for(uint64_t count) const {
    constexpr uint64_t kCountMax = uint64_t{1} << 32;  // so that the product can't overflow
    return std::min(count, kCountMax) * (elements == 0 ? 1 : steps / elements);
  }
};

ValueSize size_of(const data::Keyspace& keyspace, std::string_view key) {
  // An expired value counts, too: deleting it takes time.
  data::Clock clock = data::Clock::at(std::numeric_limits<data::TimeMs>::min());
  const data::Entry* entry = keyspace.find(key, clock);
  if (entry == nullptr) return {};
  const data::Type type = data::Keyspace::type_of(*entry);
  if (type == data::Type::kString)
    return {.steps = of_bytes(data::Keyspace::string_length(*entry))};
  const auto& trees = data::Keyspace::trees_of(entry, type);
  const uint64_t elements = trees.front().size();
  const uint64_t pending = type == data::Type::kStream ? trees[1].size() : 0;
  return {elements, elements + pending + of_bytes(data::Keyspace::memory_of(*entry))};
}

// Calls visit(size) for the value of each key that the command reads.
template <typename Visit>
void for_each_read(DataContext& context, Visit visit) {
  const CommandSpec* spec = CommandTable::instance().resolve(context.args);
  for_each_key_place(*spec, context.args, [&](size_t place, uint32_t access) {
    if ((access & (kKeyRo | kKeyRw)) != 0)
      visit(size_of(context.keyspace, context.args[place]).steps);
  });
}

// A key or a pattern may be named COUNT, too. So the largest number after such a word counts.
std::optional<uint64_t> count_option(Args args) {
  std::optional<uint64_t> most;
  for (size_t i = 1; i + 1 < args.size(); ++i) {
    if (!same_word(args[i], "COUNT")) continue;
    const auto count = parse_integer(args[i + 1]);
    if (count) most = std::max<uint64_t>(most.value_or(0), std::max<int64_t>(*count, 0));
  }
  return most;
}

uint64_t of_keys(DataContext& context) {
  return context.keyspace.size();
}

uint64_t of_values(DataContext& context) {
  uint64_t steps = 0;
  for_each_read(context, [&](uint64_t size) { steps += size; });
  return steps;
}

uint64_t of_smallest(DataContext& context) {
  uint64_t smallest = std::numeric_limits<uint64_t>::max();
  uint64_t values = 0;
  for_each_read(context, [&](uint64_t size) {
    smallest = std::min(smallest, size);
    ++values;
  });
  return values == 0 ? 0 : smallest * values;
}

uint64_t of_count(DataContext& context) {
  const auto count = context.args.size() > 2 ? parse_integer(context.args[2]) : std::nullopt;
  if (!count) return 0;
  const ValueSize size = size_of(context.keyspace, context.args[1]);
  // With a negative count, the command draws that many elements, with repetition.
  if (*count < 0) return size.steps_for(0 - static_cast<uint64_t>(*count));
  return size.steps_for(std::min(static_cast<uint64_t>(*count), size.elements));
}

uint64_t of_scan(DataContext& context) {
  return count_option(context.args).value_or(0);
}

uint64_t of_group_read(DataContext& context) {
  const auto call = stream::parse_read_call(context.args);
  if (!call) return 0;
  const uint64_t all = of_values(context);
  return call->count == 0 ? all : std::min(call->count, all) * call->keys.size();
}

// COUNT 0 asks for all entries.
uint64_t of_stream_info(DataContext& context) {
  return count_option(context.args) == 0U ? of_values(context) : of_scan(context);
}

uint64_t of_places(DataContext& context) {
  const auto start = parse_integer(context.args[2]);
  const auto stop = parse_integer(context.args[3]);
  if (!start || !stop) return 0;
  const ValueSize size = size_of(context.keyspace, context.args[1]);
  return size.steps_for(place_range(*start, *stop, size.elements).count);
}

// RESTORE creates a container element by element.
uint64_t of_payload(DataContext& context) {
  constexpr uint64_t kBytesInElement = 4;
  const std::string_view payload = context.args[3];
  return (payload.size() + storage::unpacked_bytes_max(payload)) / kBytesInElement;
}

// SORT compares each element with about ten others, and may look up keys for it.
uint64_t of_sorting(DataContext& context) {
  constexpr uint64_t kStepsOfElement = 8;
  const uint64_t patterns = (context.args.size() - 2) / 2;
  return (kStepsOfElement + patterns) * of_values(context);
}

uint64_t of_sketches(DataContext& context) {
  constexpr uint64_t kStepsOfSketch = 256;
  return kStepsOfSketch * context.args.size();
}

struct WorkRow {
  DataHandler handler;
  WorkOf work;
};
constexpr WorkRow kWorkRows[] = {
    {generic::keys, of_keys},
    {generic::scan, of_scan},
    {generic::dump, of_values},
    {generic::restore, of_payload},
    {cluster::countkeysinslot, of_keys},
    {cluster::getkeysinslot, of_keys},
    {strings::setrange, strings::work_of_setrange},
    {strings::append, strings::work_of_append},
    {strings::lcs, strings::work_of_lcs},
    {strings::digest, of_values},
    {strings::delex, of_values},
    {hash::hgetall, of_values},
    {hash::hkeys, of_values},
    {hash::hvals, of_values},
    {hash::hrandfield, of_count},
    {hash::hscan, of_scan},
    {list::lpop, of_count},
    {list::rpop, of_count},
    {list::lmpop, of_scan},
    {list::blmpop, of_scan},
    {list::lrange, of_places},
    {list::lpos, of_values},
    {list::linsert, of_values},
    {list::lrem, of_values},
    {set::spop, of_count},
    {set::srandmember, of_count},
    {set::smembers, of_values},
    {set::sscan, of_scan},
    {set::sinter, of_smallest},
    {set::sinterstore, of_smallest},
    {set::sintercard, of_smallest},
    {set::sunion, of_values},
    {set::sunionstore, of_values},
    {set::sdiff, of_values},
    {set::sdiffstore, of_values},
    {sorted_set::zrange, sorted_set::work_of_zrange},
    {sorted_set::zrevrange, sorted_set::work_of_zrevrange},
    {sorted_set::zrangebyscore, sorted_set::work_of_zrangebyscore},
    {sorted_set::zrevrangebyscore, sorted_set::work_of_zrevrangebyscore},
    {sorted_set::zrangebylex, sorted_set::work_of_zrangebylex},
    {sorted_set::zrevrangebylex, sorted_set::work_of_zrevrangebylex},
    {sorted_set::zrangestore, sorted_set::work_of_zrangestore},
    {sorted_set::zremrangebyrank, sorted_set::work_of_zremrangebyrank},
    {sorted_set::zremrangebyscore, sorted_set::work_of_zremrangebyscore},
    {sorted_set::zremrangebylex, sorted_set::work_of_zremrangebylex},
    {sorted_set::zpopmin, of_count},
    {sorted_set::zpopmax, of_count},
    {sorted_set::zmpop, of_scan},
    {sorted_set::bzmpop, of_scan},
    {sorted_set::zrandmember, of_count},
    {sorted_set::zscan, of_scan},
    {sorted_set::zunion, of_values},
    {sorted_set::zunionstore, of_values},
    {sorted_set::zinter, of_smallest},
    {sorted_set::zinterstore, of_smallest},
    {sorted_set::zintercard, of_smallest},
    {sorted_set::zdiff, of_values},
    {sorted_set::zdiffstore, of_values},
    {stream::xrange, stream::work_of_xrange},
    {stream::xrevrange, stream::work_of_xrevrange},
    {stream::xread, stream::work_of_xread},
    {stream::xreadgroup, of_group_read},
    {stream::xinfo_stream, of_stream_info},
    {stream::xinfo_groups, of_values},
    {stream::xinfo_consumers, of_values},
    {stream::xgroup_delconsumer, of_values},
    {stream::xpending, of_values},
    {stream::xautoclaim, of_scan},
    {geo::geosearch, geo::work_of_geosearch},
    {geo::geosearchstore, geo::work_of_geosearchstore},
    {geo::georadius, geo::work_of_georadius},
    {geo::georadius_ro, geo::work_of_georadius},
    {geo::georadiusbymember, geo::work_of_georadiusbymember},
    {geo::georadiusbymember_ro, geo::work_of_georadiusbymember},
    {bitmap::setbit, bitmap::work_of_setbit},
    {bitmap::bitfield, bitmap::work_of_bitfield},
    {bitmap::bitcount, of_values},
    {bitmap::bitpos, of_values},
    {bitmap::bitop, of_values},
    {hyperloglog::pfcount, of_sketches},
    {hyperloglog::pfmerge, of_sketches},
    {sort::sort, of_sorting},
    {sort::sort_ro, of_sorting},
};

// A hash table from handlers to estimates, since each command that runs is looked up.
class WorkTable {
 public:
  WorkTable() {
    for (const WorkRow& row : kWorkRows) {
      size_t slot = slot_of(row.handler);
      while (slots_[slot].handler != nullptr) slot = (slot + 1) % kSlots;
      slots_[slot] = row;
    }
  }
  WorkOf find(DataHandler handler) const {
    size_t slot = slot_of(handler);
    while (slots_[slot].handler != nullptr && slots_[slot].handler != handler) {
      slot = (slot + 1) % kSlots;
    }
    return slots_[slot].work;
  }

 private:
  static constexpr size_t kSlots = 1024;  // ten times the rows

  // The addresses of functions are multiples of 16.
  static size_t slot_of(DataHandler handler) {
    return (reinterpret_cast<uintptr_t>(handler) >> 4) % kSlots;
  }

  WorkRow slots_[kSlots] = {};
};

const WorkTable kWork;

}  // namespace

uint64_t work_of_writing(const DataContext& context, size_t end) {
  return of_bytes(context.keyspace.write_cost(context.args[1], end));
}

uint64_t steps_moved_by(const CommandSpec& spec, Args args, data::Databases& databases,
                        uint32_t database) {
  const WrappedCommand call = unwrap(spec, args);
  const DataHandler handler = call.spec == nullptr ? nullptr : call.spec->data;
  if (handler == generic::swapdb) return databases.live_memory();
  const bool moves = handler == generic::copy || handler == generic::move ||
                     handler == generic::rename || handler == generic::renamenx;
  return moves ? size_of(databases.at(database), call.args[1]).steps : 0;
}

WorkOf work_of(const CommandSpec& spec) {
  return spec.data == nullptr ? nullptr : kWork.find(spec.data);
}

uint64_t steps_of(const CommandSpec& spec, Args args, data::Databases& databases,
                  uint32_t database) {
  const WrappedCommand call = unwrap(spec, args);
  const WorkOf work = call.spec == nullptr ? nullptr : work_of(*call.spec);
  if (work == nullptr) return of_arguments(args);
  resp::ReplyBuffer unread;
  resp::ReplyWriter reply(unread);
  DataContext context{databases, database, data::Clock::at(0), call.args, reply};
  return of_arguments(args) + work(context);
}

}  // namespace raftkv::server
