// shards move, shards rebalance, shards remove, shards abort.
#include <fmt/format.h>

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
    flags.toggle("dry_run", &dry_run_, "check and show what would be done, and change nothing");
    flags.text("spool_dir", &options_.spool_dir,
               "a folder with room for the data of one move, which lie there unencrypted");
    flags.number("patience_s", &options_.patience_s, 1, 86'400,
                 "for how many seconds a shard may be silent, or the lag may fail to shrink");
    flags.toggle("force", &options_.force, force_help());
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    ConsoleReporter reporter(console, common.command);
    const Result<> valid = read_arguments();
    auto deployment =
        valid ? DeploymentAdmin::open(nodes, common.timeout()) : std::unexpected(valid.error());
    const Result<std::string> done = deployment ? reshard(*deployment, reporter, common.json)
                                                : std::unexpected(deployment.error());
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
  virtual const char* force_help() const { return "although a target seems to lack room"; }
  virtual Result<> read_arguments() { return {}; }
  virtual Result<MovePlan> plan(DeploymentAdmin& deployment) = 0;
  // Returns the last line of the output.
  virtual Result<std::string> finish(Resharder&, size_t slots) {
    return fmt::format("{} slots {}.", slots, dry_run_ ? "would move" : "have moved");
  }

  // A plan for all shards needs the slot maps of all.
  static Result<> check_all_serve(DeploymentAdmin& deployment, uint32_t besides = 0) {
    for (const auto& [number, shard] : deployment.shards()) {
      if (auto serves = deployment.serving(number); !serves && number != besides)
        return without_value(serves);
    }
    return {};
  }

  MoverOptions options_;
  bool dry_run_ = false;

 private:
  Result<std::string> reshard(DeploymentAdmin& deployment, Reporter& reporter, bool json) {
    Resharder resharder(deployment, options_, reporter);
    const auto moves = plan(deployment);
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
        line += fmt::format("  {} in {:.1f} s; writes of shard {} waited {} ms",
                            plural(outcome.keys, "key"),
                            std::chrono::duration<double>(outcome.took).count(), move.from,
                            outcome.longest_pause.count());
      }
      if (!json) reporter.result(line);
    }
    if (auto settled = dry_run_ ? Result<>() : resharder.settle(); !settled)
      return std::unexpected((slots != 0 ? "the slots have moved, but " : "") +
                             settled.error().text);
    return finish(resharder, slots);
  }

  nlohmann::json moves_ = nlohmann::json::array();
};

class ShardsMoveCommand : public ReshardCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("slots", &text_, "slots and ranges, such as 0-99,200");
    flags.required_number("to", &to_, 1, kShardsMax, "the shard that gets them");
    ReshardCommand::declare(flags);
  }

 private:
  Result<> read_arguments() override {
    const auto slots = SlotSet::parse(text_);
    slots_ = slots.value_or(SlotSet());
    return slots && slots->empty() ? std::unexpected("no slot is named") : without_value(slots);
  }

  Result<MovePlan> plan(DeploymentAdmin& deployment) override {
    const auto to = static_cast<uint32_t>(to_);
    RAFTKV_TRY(deployment.serving(to));
    return plan_move(deployment.topology(), slots_, to);
  }

  std::string text_;
  SlotSet slots_;
  int64_t to_ = 0;
};

class ShardsRebalanceCommand : public ReshardCommand {
 private:
  Result<MovePlan> plan(DeploymentAdmin& deployment) override {
    RAFTKV_TRY(check_all_serve(deployment));
    return plan_rebalance(deployment.topology());
  }
};

class ShardsRemoveCommand : public ReshardCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("shard", &text_, "its number");
    ReshardCommand::declare(flags);
  }

 private:
  const char* force_help() const override {
    return "although a target seems to lack room, or a shard without slots does not answer";
  }

  Result<> read_arguments() override {
    const uint64_t number = info_number(text_).value_or(0);
    if (number == 1) return std::unexpected("shard 1 can't be removed; remove another one");
    if (number == 0 || number > kShardsMax) {
      return std::unexpected(
          fmt::format("a shard has a number from 1 to {}, not '{}'", kShardsMax, text_));
    }
    number_ = static_cast<uint32_t>(number);
    return {};
  }

  Result<MovePlan> plan(DeploymentAdmin& deployment) override {
    const Topology& topology = deployment.topology();
    if (topology.find(number_) == nullptr)
      return std::unexpected(fmt::format("there is no shard {}", number_));
    RAFTKV_TRY(check_all_serve(deployment, number_));
    if (topology.find(number_)->left) return MovePlan();
    const Result<ShardAdmin>& shard = deployment.shards().at(number_);
    const bool has_slots = !topology.slots.slots_of(number_).empty();
    if ((shard && shard->is_connected()) || (!has_slots && options_.force))
      return plan_removal(topology, number_);
    return std::unexpected(fmt::format(
        "{}. If it is lost, {}", deployment.serving(number_).error().text,
        has_slots ? "run raftkv-cli shards replace first" : "give --force: it has no slots"));
  }

  Result<std::string> finish(Resharder& resharder, size_t) override {
    RAFTKV_TRY(resharder.check_last_handoffs(number_));
    if (dry_run_) return fmt::format("Shard {} would be removed.", number_);
    RAFTKV_TRY(resharder.retire(number_));
    return fmt::format("Shard {} is removed. Its nodes can be stopped now.", number_);
  }

  std::string text_;
  uint32_t number_ = 0;
};

class ShardsAbortCommand : public ReshardCommand {
 public:
  void declare(Flags& flags) override {
    flags.toggle("dry_run", &dry_run_,
                 "show the slots that are being imported, and change nothing");
  }

 private:
  Result<MovePlan> plan(DeploymentAdmin& deployment) override {
    for (const auto& [number, shard] : deployment.shards()) {
      if (shard) importing_ = importing_ | shard->record().importing;
      if (!shard) unasked_ = std::unexpected(shard.error().text + ". It may still import slots");
    }
    return MovePlan();
  }

  Result<std::string> finish(Resharder& resharder, size_t) override {
    const auto slots = dry_run_ ? importing_ : resharder.abort_all();
    Result<> done = without_value(slots);
    if (done && !dry_run_) done = resharder.settle();
    if (done) done = unasked_;
    if (!done) return std::unexpected(done.error());
    if (slots->empty()) return "No migration runs.";
    return fmt::format("The migration of the slots {} {}; they stay where they are.",
                       slots_text(*slots), dry_run_ ? "would end" : "has ended");
  }

  SlotSet importing_;
  Result<> unasked_;
};

}  // namespace

CliCommandSpecs reshard_commands() {
  return {
      {"shards rebalance", "spread the slots evenly over the shards",
       "No downtime: each move pauses writes at its source for a few milliseconds. After an\n"
       "interruption, run it again.",
       make_command<ShardsRebalanceCommand>},
      {"shards move", "move slots to a shard", "Like shards rebalance, but for the given slots.",
       make_command<ShardsMoveCommand>},
      {"shards remove", "move all slots of a shard away, and remove it",
       "Stop its nodes only when this has succeeded. After an interruption, run it again.",
       make_command<ShardsRemoveCommand>},
      {"shards abort", "end the running or interrupted move",
       "Its slots stay at their source, and the target deletes its copy.",
       make_command<ShardsAbortCommand>},
  };
}

}  // namespace raftkv::client
