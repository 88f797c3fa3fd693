// Long commands run in another thread (docs/design.md, "Long commands"). The whole dataset is lent
// to that thread for one item of an entry, or for one read. This class decides which commands are
// long, lends the dataset and takes it back.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "server/command/info/dataset_facts.h"
#include "server/replica/apply/run_beside.h"
#include "server/replica/consensus.h"
#include "server/replica/memory/memory_budget.h"
#include "server/replica/payload.h"
#include "server/replica/state/state_machine.h"
#include "server/replica/turn_share.h"

namespace raftkv::server {

// Facts about the replicated state, for INFO and the like.
struct StateFacts {
  DatasetFacts dataset;
  SessionFacts sessions;
  ScriptFacts scripts;
};

class Lender {
 public:
  // `on_return` learns for how many microseconds the dataset was lent.
  Lender(Consensus& consensus, StateMachine& state, MemoryBudget& memory, TurnShares& shares,
         std::function<void(uint64_t)> on_return)
      : consensus_(consensus),
        state_(state),
        memory_(memory),
        shares_(shares),
        on_return_(std::move(on_return)) {}

  // Cheap checks: if they say no, takes_long() need not be asked. `bytes` begin with the item.
  bool may_take_long(const CommandSpec& spec, std::string_view bytes) const;
  bool may_take_long(const CommandSpec* spec, const TransactionPlan* plan,
                     std::string_view bytes) const;
  // Estimates the work from the sizes of the values. `bytes` begin with the item.
  bool takes_long(std::string_view bytes);
  bool takes_long(const CommandSpec& spec, Args args, uint32_t database);
  // After takes_long(bytes): the item without the bytes that follow it.
  std::string_view measured_item(std::string_view bytes) const {
    return bytes.substr(0, bytes.size() - measured_.remaining());
  }

  // Runs `work` in another thread. The dataset is back in a later turn.
  void lend(std::shared_ptr<RunBeside> run, std::function<void()> work);
  // The two halves of lend(), for a long script, which has its own thread. Call end_loan() after
  // StateMachine::take_back().
  void begin_loan();
  void end_loan();
  // A turn applies entries, then runs reads, then scripts. Call this when the result of a loan is
  // delivered: work of that kind, and of the kinds before it, then waits for the next turn. So
  // after three loans at most, a turn ends with the dataset in the loop, and all that waits for it
  // runs.
  enum class Borrower : uint8_t { kEntry, kRead, kScript };
  void let_others_in(Borrower last);

  // Calls `then` as soon as the dataset is not lent: now, or in a later turn.
  void when_returned(std::function<void()> then);
  // While the dataset is lent, these are the facts from before.
  StateFacts state_facts() const;

 private:
  void take_back();

  Consensus& consensus_;
  StateMachine& state_;
  MemoryBudget& memory_;
  TurnShares& shares_;
  const std::function<void(uint64_t)> on_return_;
  PayloadReader measured_{""};  // its position is after the item that takes_long() measured last

  // Valid while the dataset is lent.
  raft::MonotonicUs lent_since_us_ = 0;
  StateFacts facts_before_;
  std::vector<std::function<void()>> wait_for_dataset_;
};

}  // namespace raftkv::server
