// Prints the table of docs/internals/memory.md, "The undo log and the memory ceiling": nanoseconds
// of processor time for a write, as a follower makes it and as the leader does.
#include <algorithm>
#include <cstdio>
#include <random>
#include <string>
#include <vector>

#include "base/memory_ceiling.h"
#include "storage/data/databases.h"
#include "storage/data/type/hash.h"
#include "storage/data/type/list.h"
#include "storage/data/type/sorted_set.h"
#include "tests/support/cpu_time.h"

namespace raftkv::data {
namespace {

constexpr uint64_t kMillion = 1'000'000;
constexpr int kRounds = 9;
constexpr int kWrites = 50'000;
// A batch is committed when the next one is full.
constexpr int kBatchWrites = 100;

std::minstd_rand draw;  // NOLINT(cert-msc51-cpp): each run makes the same writes

std::string name(uint64_t number) {
  return std::to_string(100 * kMillion + number);
}

using Write = void (*)(Keyspace&, std::string_view key, uint64_t element);

void set(Keyspace& keyspace, std::string_view key, uint64_t) {
  static const std::string kValue(64, 'v');
  keyspace.set_string(key, kValue);
}
void hset(Keyspace& keyspace, std::string_view key, uint64_t element) {
  keyspace.edit<Hash>(key)->set(name(element), name(draw() % kMillion));
}
void zadd(Keyspace& keyspace, std::string_view key, uint64_t element) {
  keyspace.edit<SortedSet>(key)->set(name(element), static_cast<double>(draw() % kMillion));
}
void lpush(Keyspace& keyspace, std::string_view key, uint64_t element) {
  keyspace.edit<List>(key)->push(ListEnd::kHead, name(element));
}
void lpush_or_rpop(Keyspace& keyspace, std::string_view key, uint64_t element) {
  auto list = keyspace.edit<List>(key);
  if (list->size() % 2 == 0) return list->push(ListEnd::kHead, name(element));
  list->erase(list->at(list->size() - 1));
}

void write_as_leader(UndoLog& undo, const auto& write) {
  UndoLog::Position in_flight = undo.savepoint();
  for (int i = 1; i <= kWrites; ++i) {
    undo.set_recording(true);
    RAFTKV_CHECK(MemoryCeiling(SIZE_MAX).guard(write), "the write ran out of memory");
    undo.set_recording(false);
    undo.take_dependency();
    if (i % kBatchWrites == 0) undo.commit(std::exchange(in_flight, undo.savepoint()));
  }
  undo.commit(undo.savepoint());
}

void measure(const char* title, uint64_t elements, Write fill, Write change) {
  const uint64_t keys = kMillion / elements;
  Databases databases(7);
  Keyspace& keyspace = databases.at(0);
  for (uint64_t i = 0; i < kMillion; ++i) fill(keyspace, name(i / elements), i % elements);
  const auto write = [&] { change(keyspace, name(draw() % keys), draw() % elements); };
  std::vector<double> plain;
  std::vector<double> recorded;
  for (int round = 0; round < kRounds; ++round) {
    plain.push_back(test::cpu_ms([&] {
      for (int i = 0; i < kWrites; ++i) write();
    }));
    recorded.push_back(test::cpu_ms([&] { write_as_leader(databases.undo(), write); }));
  }
  const auto median_ns = [](std::vector<double>& ms) {
    std::ranges::sort(ms);
    return ms[ms.size() / 2] * 1e6 / kWrites;
  };
  std::printf("| %s | %.0f | %.0f |\n", title, median_ns(plain), median_ns(recorded));
}

}  // namespace
}  // namespace raftkv::data

int main() {
  using namespace raftkv::data;  // NOLINT(google-build-using-namespace)
  measure("`SET`, a million keys", 1, set, set);
  measure("`HSET`, 10 fields", 10, hset, hset);
  measure("`HSET`, a million", kMillion, hset, hset);
  measure("`ZADD`, 10 members", 10, zadd, zadd);
  measure("`ZADD`, a million", kMillion, zadd, zadd);
  measure("`LPUSH`/`RPOP`, 10 elements", 10, lpush, lpush_or_rpop);
  measure("`LPUSH`/`RPOP`, a million", kMillion, lpush, lpush_or_rpop);
}
