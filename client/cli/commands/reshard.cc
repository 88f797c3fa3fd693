// shards move, shards rebalance, shards remove, shards abort.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/plural.h"
#include "client/cli/commands/commands.h"
#include "client/cli/output/console_reporter.h"
#include "client/cli/output/json_text.h"
#include "client/shards/resharder.h"

namespace raftkv::client {
namespace {

// Plans, checks, and then makes the moves.
class ReshardCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.toggle("dry_run", &dry_run_,
                 "run the checks and show what would be done, without changing anything");
    flags.text("spool_dir", &options_.spool_dir,
               "directory for temporary files; it needs enough free space for the data transferred "
               "in one slot move. The data is stored unencrypted");
    flags.number("patience_s", &options_.patience_s, 1, 86'400,
                 "give up after this many seconds if a shard is unresponsive or the replication "
                 "lag is not decreasing");
    flags.toggle("force", &options_.force, force_help());
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    ConsoleReporter reporter(console, common.command);
    const Result<> valid = read_arguments();
    auto cluster =
        valid ? ClusterAdmin::open(nodes, common.timeout()) : std::unexpected(valid.error());
    const Result<std::string> done =
        cluster ? reshard(*cluster, reporter, common.json) : std::unexpected(cluster.error());
    const int failure = valid ? kExitFailed : kExitUsage;
    if (!done && !common.json) return reporter.fail(done.error().text, failure);
    const nlohmann::json object = {{"ok", done.has_value()},
                                   {done ? "result" : "error", done ? *done : done.error().text},
                                   {"dry_run", dry_run_},
                                   {"moves", moves_}};
    common.json ? console.out(dump(object)) : reporter.result(*done);
    return done ? kExitOk : failure;
  }

 protected:
  virtual const char* force_help() const {
    return "proceed even if a target shard appears to have too little memory";
  }
  virtual Result<> read_arguments() { return {}; }
  virtual Result<MovePlan> plan(ClusterAdmin& cluster) = 0;
  // Returns the last line of the output.
  virtual Result<std::string> finish(Resharder&, size_t slots) {
    return fmt::format("{} {}.", plural(slots, "slot"), dry_run_ ? "would move" : "moved");
  }

  // A plan for all shards needs the slot maps of all.
  static Result<> check_all_serve(ClusterAdmin& cluster, uint32_t besides = 0) {
    for (const auto& [number, shard] : cluster.shards()) {
      if (auto serves = cluster.serving(number); !serves && number != besides)
        return without_value(serves);
    }
    return {};
  }

  static std::vector<ChangeRule> change_rules_of(ClusterAdmin& cluster) {
    std::vector<ChangeRule> rules;
    for (const auto& [number, shard] : cluster.shards()) {
      if (shard && shard->is_connected())
        std::ranges::copy(shard->report().change_rules, std::back_inserter(rules));
    }
    return rules;
  }

  MoverOptions options_;
  bool dry_run_ = false;

 private:
  virtual bool settles_before_finish() const { return true; }

  Result<std::string> reshard(ClusterAdmin& cluster, Reporter& reporter, bool json) {
    Resharder resharder(cluster, options_, reporter);
    RAFTKV_TRY(cluster.check_given_nodes());
    const auto moves = plan(cluster);
    RAFTKV_TRY(moves ? resharder.check(*moves) : without_value(moves));
    size_t slots = 0;
    for (const SlotMove& move : *moves) {
      const auto outcome = RAFTKV_TRY(dry_run_ ? MoveOutcome() : resharder.move(move));
      slots += move.slots.size();
      moves_.push_back({{"from", move.from}, {"to", move.to}, {"slots", move.slots.text()}});
      std::string line = move_text(move);
      if (!dry_run_) {
        moves_.back().update({{"keys", outcome.keys},
                              {"took_ms", outcome.took.count()},
                              {"pause_ms", outcome.longest_pause.count()}});
        line += fmt::format("  {} in {:.1f} s; writes on shard {} were paused for {} ms",
                            plural(outcome.keys, "key"),
                            std::chrono::duration<double>(outcome.took).count(), move.from,
                            outcome.longest_pause.count());
      }
      if (!json) reporter.result(line);
    }
    if (auto settled = dry_run_ || !settles_before_finish() ? Result<>() : resharder.settle();
        !settled)
      return std::unexpected((slots != 0 ? "the slots have moved, but " : "") +
                             settled.error().text);
    auto last_line = RAFTKV_TRY(finish(resharder, slots));
    RAFTKV_TRY(cluster.check_coverage());
    return last_line;
  }

  nlohmann::json moves_ = nlohmann::json::array();
};

class ShardsMoveCommand : public ReshardCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("slots", &text_, "the slots or slot ranges to move, such as 0-99,200");
    flags.required_number("to", &to_, 1, kShardsMax, "the number of the target shard");
    ReshardCommand::declare(flags);
  }

 private:
  Result<> read_arguments() override {
    const auto slots = SlotSet::parse(text_);
    slots_ = slots.value_or(SlotSet());
    return slots && slots->empty() ? std::unexpected("no slots specified") : without_value(slots);
  }

  Result<MovePlan> plan(ClusterAdmin& cluster) override {
    const auto to = static_cast<uint32_t>(to_);
    RAFTKV_TRY(cluster.serving(to));
    return plan_move(cluster.topology(), slots_, to);
  }

  std::string text_;
  SlotSet slots_;
  int64_t to_ = 0;
};

class ShardsRebalanceCommand : public ReshardCommand {
 private:
  Result<MovePlan> plan(ClusterAdmin& cluster) override {
    RAFTKV_TRY(check_all_serve(cluster));
    imbalance_ = imbalance_reason(cluster.topology(), change_rules_of(cluster));
    return plan_rebalance(cluster.topology(), change_rules_of(cluster));
  }

  Result<std::string> finish(Resharder& resharder, size_t slots) override {
    const std::string moved = RAFTKV_TRY(ReshardCommand::finish(resharder, slots));
    return imbalance_.empty() ? moved : moved + " " + imbalance_;
  }

  std::string imbalance_;
};

class ShardsRemoveCommand : public ReshardCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("shard", &text_, "the number of the shard to remove");
    ReshardCommand::declare(flags);
  }

 private:
  const char* force_help() const override {
    return "proceed even if a target shard appears to have too little memory, or if a shard that "
           "owns no slots is unreachable";
  }

  Result<> read_arguments() override {
    const uint64_t number = info_number(text_).value_or(0);
    if (number == 1)
      return std::unexpected("shard 1 cannot be removed; remove another shard instead");
    if (number == 0 || number > kShardsMax) {
      return std::unexpected(
          fmt::format("the shard number must be between 1 and {}, not '{}'", kShardsMax, text_));
    }
    number_ = static_cast<uint32_t>(number);
    return {};
  }

  Result<MovePlan> plan(ClusterAdmin& cluster) override {
    const Topology& topology = cluster.topology();
    if (topology.find(number_) == nullptr)
      return std::unexpected(fmt::format("shard {} does not exist", number_));
    RAFTKV_TRY(check_all_serve(cluster, number_));
    if (topology.find(number_)->left) return MovePlan();
    const Result<ShardAdmin>& shard = cluster.shards().at(number_);
    const bool has_slots = !topology.slots.slots_of(number_).empty();
    if ((shard && shard->is_connected()) || (!has_slots && options_.force))
      return plan_removal(topology, change_rules_of(cluster), number_);
    return std::unexpected(fmt::format("{}. If the shard is permanently lost, {}",
                                       cluster.serving(number_).error().text,
                                       has_slots ? "run 'raftkv-cli shards replace' first"
                                                 : "use --force to remove it (it owns no slots)"));
  }

  Result<std::string> finish(Resharder& resharder, size_t) override {
    RAFTKV_TRY(resharder.check_last_handoffs(number_));
    RAFTKV_TRY(resharder.check_logins());
    RAFTKV_TRY(resharder.retire(number_, dry_run_));
    if (dry_run_) return fmt::format("Shard {} would be removed.", number_);
    return fmt::format("Shard {} has been removed. You can now stop its nodes.", number_);
  }

  std::string text_;
  uint32_t number_ = 0;
};

class ShardsAbortCommand : public ReshardCommand {
 public:
  void declare(Flags& flags) override {
    flags.toggle("dry_run", &dry_run_,
                 "show which slots are being imported, without changing anything");
  }

 private:
  Result<MovePlan> plan(ClusterAdmin& cluster) override {
    for (const auto& [number, shard] : cluster.shards()) {
      if (shard) importing_ = importing_ | shard->record().importing;
      if (!shard)
        unasked_ =
            std::unexpected(shard.error().text + ". That shard may still be importing slots");
    }
    return MovePlan();
  }

  Result<std::string> finish(Resharder& resharder, size_t) override {
    const auto slots = dry_run_ ? importing_ : resharder.abort_all();
    Result<> done = without_value(slots);
    if (done && !dry_run_) done = resharder.settle();
    if (done) done = unasked_;
    if (!done) return std::unexpected(done.error());
    if (slots->empty()) return "No slot move is in progress.";
    return fmt::format("The move of slots {} {}; the slots stay on their source shard.",
                       slots_text(*slots), dry_run_ ? "would be aborted" : "was aborted");
  }

  // Settling needs every shard, and an unrelated one must not prevent the abort.
  bool settles_before_finish() const override { return false; }

  SlotSet importing_;
  Result<> unasked_;
};

}  // namespace

CliCommandSpecs reshard_commands() {
  return {
      {"shards rebalance", "distribute the slots evenly across the shards",
       "Requires no downtime: each move pauses writes on its source shard for a few\n"
       "milliseconds. If the command is interrupted, run it again. The slots of a change stream\n"
       "only move together, so large parts can leave the shards uneven.",
       make_command<ShardsRebalanceCommand>},
      {"shards move", "move slots to a shard",
       "Like 'raftkv-cli shards rebalance', but moves only the specified slots.",
       make_command<ShardsMoveCommand>},
      {"shards remove", "move all slots off a shard, then remove the shard",
       "Do not stop the shard's nodes until this command has succeeded. If the command is\n"
       "interrupted, run it again.",
       make_command<ShardsRemoveCommand>},
      {"shards abort", "abort a running or interrupted slot move",
       "The slots stay on the source shard, and the target shard deletes its copy.",
       make_command<ShardsAbortCommand>},
  };
}

}  // namespace raftkv::client
