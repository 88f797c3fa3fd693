#include "server/recovery/start_decision.h"

#include <gtest/gtest.h>

namespace raftkv::server {
namespace {

TEST(StartDecision, FollowsTheTable) {
  using enum StartDecision::Action;
  using enum StartFacts::Content;
  using enum StartFacts::File;
  using enum StartFacts::Node;
  constexpr auto kTakeFile = StartFacts::Choice::kImport;
  constexpr auto kKeepData = StartFacts::Choice::kKeep;
  constexpr bool kAof = true;
  const struct {
    StartFacts facts;
    StartDecision expected;
  } rows[] = {
      {{}, {kServe}},
      {{.dump = kChanged, .content = kEmpty}, {kImport}},
      {{.dump = kChanged, .content = kUnusable}, {kRefuseUnusable}},
      {{.dump = kChanged, .aof = kChanged}, {kImport}},
      {{.aof = kChanged}, {kRefuseUnknownAppendonly, kAof}},
      {{.appendonly = false, .aof = kChanged}, {kServe}},
      {{.appendonly = true, .dump = kChanged}, {kImport}},
      {{.appendonly = true, .dump = kChanged, .aof = kChanged}, {kImport, kAof}},
      {{.appendonly = true, .dump = kChanged, .aof = kPlaceholder}, {kRefusePlaceholder, kAof}},
      {{.appendonly = true, .dump = kChanged, .aof = kKnown, .choice = kTakeFile}, {kImport}},
      {{.appendonly = true, .aof = kChanged, .aof_is_in_use = true}, {kRefuseRunningRedis, kAof}},

      {{.node = kLost}, {kServe}},
      {{.node = kLost, .dump = kChanged}, {kRefuseLostDirectory}},
      {{.node = kLost, .appendonly = true, .aof = kChanged}, {kRefuseLostDirectory, kAof}},
      {{.node = kUntracked, .dump = kChanged}, {kServeAndDisregard}},
      {{.node = kClustered, .dump = kChanged, .choice = kTakeFile}, {kServeAndDisregard}},
      {{.node = kClustered, .appendonly = true, .aof = kChanged}, {kServeAndDisregard, kAof}},

      {{.node = kSingle, .choice = kTakeFile}, {kServe}},
      {{.node = kSingle, .dump = kKnown, .aof = kChanged}, {kServe}},
      {{.node = kSingle, .dump = kKnown, .choice = kTakeFile}, {kImport}},
      {{.node = kSingle, .dump = kChanged}, {kImport}},
      {{.node = kSingle, .dump = kChanged, .content = kEmpty}, {kRefuseConflict}},
      {{.node = kSingle, .dump = kChanged, .choice = kTakeFile, .content = kEmpty}, {kImport}},
      {{.node = kSingle, .dump = kChanged, .choice = kTakeFile, .content = kUnusable},
       {kRefuseUnusable}},
      {{.node = kSingle, .dump = kChanged, .choice = kKeepData}, {kServeAndDisregard}},
      {{.node = kSingle, .dump = kChanged, .has_unsaved_writes = true}, {kRefuseConflict}},
      {{.node = kSingle, .appendonly = true, .aof = kPlaceholder}, {kServe}},
      {{.node = kSingle, .appendonly = true, .aof = kSkipped}, {kRefuseConflict, kAof}},
      {{.node = kSingle, .appendonly = true, .dump = kChanged}, {kImport}},
      {{.node = kSingle, .appendonly = true, .dump = kChanged, .aof = kChanged}, {kImport, kAof}},
      {{.node = kSingle, .appendonly = true, .dump = kChanged, .aof = kKnown}, {kRefuseConflict}},
  };
  for (const auto& row : rows) {
    const StartDecision decision = decide_start(row.facts);
    EXPECT_EQ(decision.action, row.expected.action) << "row " << &row - rows;
    EXPECT_EQ(decision.concerns_aof, row.expected.concerns_aof) << "row " << &row - rows;
  }
}

}  // namespace
}  // namespace raftkv::server
