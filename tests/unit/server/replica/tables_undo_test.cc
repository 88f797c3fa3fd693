// The undo log covers the replicated state beside the keys.
#include <gtest/gtest.h>

#include <random>
#include <string>
#include <vector>

#include "server/replica/state/library_table.h"
#include "server/replica/state/once_table.h"
#include "server/replica/state/script_table.h"
#include "server/replica/state/shared_settings.h"

namespace raftkv::server {
namespace {

class TablesUndo : public testing::Test {
 protected:
  TablesUndo() { undo.set_recording(true); }

  // Makes changes, rolls some back and commits the others. `twin` gets only those that stay.
  // change(table, random) must depend on nothing else. between() runs when all is committed.
  template <typename Table>
  void compare_with_twin(Table& table, auto change, auto describe, auto between) {
    Table twin;
    table.set_undo_log(&undo);
    for (int round = 0; round < 1500; ++round) {
      std::vector<std::pair<data::UndoLog::Position, uint32_t>> items;
      for (uint32_t i = random_() % 8; i > 0; --i) {
        const auto before = describe(table);
        const auto [savepoint, seed] = items.emplace_back(undo.savepoint(), random_());
        change(table, std::minstd_rand(seed));
        ASSERT_TRUE(undo.position() != savepoint || describe(table) == before);
      }
      if (const size_t kept = random_() % 8; kept < items.size()) {
        undo.roll_back(items[kept].first);
        items.resize(kept);
      }
      undo.commit(undo.savepoint());
      for (const auto& [savepoint, seed] : items) change(twin, std::minstd_rand(seed));
      ASSERT_EQ(describe(table), describe(twin)) << round;
      between();
    }
  }

  data::UndoLog undo;

 private:
  std::mt19937 random_{5};
};

void change_sessions(OnceTable& table, std::minstd_rand random) {
  const std::vector<OnceTable::SessionInfo> open = table.list(0, 10, 0);
  uint64_t now = 1;
  for (const OnceTable::SessionInfo& session : open) now = std::max(now, session.used_us);
  now += random() % 3 * 100'000;
  if (open.empty() || random() % 10 == 0) {
    table.open({.ttl_s = 2,
                .protocol = resp::Protocol::kResp2,
                .replies_max = 4,
                .reply_bytes_max = 100,
                .sessions_max = 4,
                .table_bytes_max = 1500 + random() % 3 * 800},
               now);
    return;
  }
  const OnceTable::SessionInfo& session = open[random() % open.size()];
  if (random() % 40 == 0) return (void)table.close(session.id, now);
  if (random() % 10 == 0) {
    const std::string before = table.encode();
    const bool expired = table.has_expired(now);
    table.expire(now, 1);
    EXPECT_EQ(table.encode() != before, expired);
    return;
  }
  const uint64_t sequence = session.acked + random() % 12;
  const uint64_t lowest = random() % 4 == 0 ? session.acked + random() % 6 : 0;
  if (table.arrived(session.id, sequence, lowest, now).verdict == OnceTable::Verdict::kFresh) {
    table.executed(session.id, sequence, std::string(random() % 60, 'r'));
  }
}

TEST_F(TablesUndo, SessionsAlsoWhileASnapshotScanRuns) {
  OnceTable table;
  std::string at_cut;  // empty: none runs
  std::string written;
  int cuts = 0;
  const auto describe = [](const OnceTable& of) { return std::pair(of.encode(), of.bytes()); };
  compare_with_twin(table, change_sessions, describe, [&] {
    if (at_cut.empty()) {
      at_cut = table.encode();
      table.begin_scan([&](std::string_view bytes) { written += bytes; });
    } else if (!table.advance_scan(1)) {
      EXPECT_EQ(OnceTable::decode(std::exchange(written, {})).value().encode(),
                std::exchange(at_cut, {}));
      ++cuts;
    }
  });
  EXPECT_GT(cuts, 100);
}

TEST_F(TablesUndo, ARetryAtTheSameTimeChangesNothing) {
  OnceTable table;
  table.set_undo_log(&undo);
  const uint64_t id =
      table.open({.ttl_s = 9, .replies_max = 1, .reply_bytes_max = 9, .sessions_max = 1}, 1)
          .value();
  table.arrived(id, 1, 0, 2);
  table.executed(id, 1, "+OK\r\n");
  const data::UndoLog::Position position = undo.position();
  EXPECT_EQ(table.arrived(id, 1, 0, 2).verdict, OnceTable::Verdict::kKept);
  EXPECT_EQ(undo.position(), position);
}

TEST_F(TablesUndo, Scripts) {
  ScriptTable table;
  size_t most = 0;
  const auto change = [](ScriptTable& of, std::minstd_rand random) {
    if (random() % 1000 == 0) return of.clear();
    of.add("return " + std::to_string(random() % 2000), /*kept=*/random() % 20 == 0);
  };
  const auto describe = [](const ScriptTable& of) { return std::pair(of.digest(), of.bytes()); };
  compare_with_twin(table, change, describe, [&] { most = std::max(most, table.count()); });
  EXPECT_GT(most, ScriptTable::kEvaluatedMax);
}

TEST_F(TablesUndo, Libraries) {
  LibraryTable table;
  const auto change = [](LibraryTable& of, std::minstd_rand random) {
    const std::string name(1 + random() % 4, 'l');
    if (random() % 20 == 0) return of.clear();
    if (random() % 3 == 0) return (void)of.remove(name);
    const std::string code = "#!lua name=" + name + "\n" + std::string(random() % 9, ' ');
    const std::string function = name + std::to_string(random() % 2);
    of.put(make_library(*lua::read_library_head(code), code, {{function, {.name = function}}}));
  };
  const auto describe = [](const LibraryTable& of) {
    const LibrarySet& set = of.libraries();
    return std::tuple(of.digest(), set.bytes(), set.functions_count(),
                      set.find_function("l0").library != nullptr);
  };
  compare_with_twin(table, change, describe, [] {});
}

TEST_F(TablesUndo, SettingsAndTheMeterThatFollowsThem) {
  SharedSettings settings;
  data::AccessMeter meter;
  settings.record_change(undo, meter);
  ASSERT_TRUE(settings.set("maxmemory-policy", "allkeys-lfu"));
  meter.set_rules(settings.eviction.access);
  undo.roll_back(0);
  EXPECT_EQ(settings.digest(), SharedSettings().digest());
  EXPECT_FALSE(meter.rules().frequency);
}

}  // namespace
}  // namespace raftkv::server
