#include "tests/sim/backup/storm.h"

#include <fmt/format.h>

#include "tests/sim/backup/process.h"

namespace raftkv::sim::backup {
namespace {

using namespace std::chrono_literals;

constexpr auto kStormTime = 120s;
// The longest backoff of a snapshot, and then time to catch up.
constexpr auto kRecoveryTimeMax = 900s;

class Storm {
 public:
  explicit Storm(BackupWorld& world) : world_(world), scheduler_(world.scheduler) {}

  void run() {
    choose_plan_and_faults();
    repeat(2s, [this] { world_.cluster.commit(std::to_string(world_.random.below(1000))); });
    repeat(world_.plan.follow ? 5s : 20s, [this] { run_process(&Process::back_up); });
    if (world_.chance(250)) repeat_in_storm(60s, [this] { run_second_archiver(); });
    if (world_.chance(500)) repeat_in_storm(60s, [this] { run_process(&Process::verify); });
    if (world_.chance(500)) repeat_in_storm(40s, [this] { run_process(&Process::list); });
    if (world_.chance(600)) repeat_in_storm(20s, [this] { disturb_cluster(); });
    if (world_.chance(600)) repeat_in_storm(40s, [this] { lose_files(); });
    if (world_.chance(400))
      repeat_in_storm(90s, [this] { world_.faults.outage_until = now() + world_.up_to(70s); });
    scheduler_.spawn([this] {
      scheduler_.sleep(kStormTime);
      end_faults();
      await_recovery();
      phase_ = Phase::kOver;
      for (const auto& [id, process] : processes_) process->crash();
    });
    scheduler_.run();
  }

 private:
  enum class Phase : uint8_t { kStorm, kCalm, kOver };

  Time now() const { return scheduler_.now(); }
  std::chrono::seconds seconds(uint64_t from, uint64_t to) {
    return std::chrono::seconds(from + world_.random.below(to - from + 1));
  }
  uint64_t rate(uint64_t per_thousand_max) {
    return world_.chance(600) ? world_.random.below(per_thousand_max + 1) : 0;
  }

  void choose_plan_and_faults() {
    client::BackupPlan& plan = world_.plan;
    plan.follow = world_.chance(800);
    plan.interval = seconds(2, 6);
    plan.reread_every = seconds(20, 90);
    if (world_.chance(700)) plan.snapshot_every = seconds(10, 60);
    if (world_.chance(700)) plan.keep = seconds(5, 90);
    world_.shows_partial_uploads = world_.chance(400);
    world_.refuses_damaged_files = world_.chance(300);
    if (world_.chance(300)) world_.spool_bytes_max = 2000 + world_.random.below(2000);
    world_.faults = {.store_fails = rate(200),
                     .store_is_slow = rate(100),
                     .node_fails = rate(20),
                     .crash = rate(10)};
  }

  void repeat(std::chrono::seconds pause_max, std::function<void()> work,
              Phase until = Phase::kOver) {
    scheduler_.spawn([=, this] {
      for (scheduler_.sleep(world_.up_to(pause_max)); phase_ < until;
           scheduler_.sleep(world_.up_to(pause_max))) {
        work();
      }
    });
  }
  void repeat_in_storm(std::chrono::seconds pause_max, std::function<void()> work) {
    repeat(pause_max, std::move(work), Phase::kCalm);
  }

  template <typename Command>
  void run_process(Command command) {
    Process process(world_);
    processes_[process.id()] = &process;
    std::ignore = (process.*command)();
    processes_.erase(process.id());
  }

  void run_second_archiver() {
    const auto process = std::make_shared<Process>(world_);
    scheduler_.spawn([this, process] {
      scheduler_.sleep(world_.up_to(40s));
      world_.chance(500) ? process->stop() : process->crash();
    });
    std::ignore = process->back_up();
  }

  void disturb_cluster() {
    const auto number = static_cast<uint16_t>(world_.random.below(LogCluster::kNodes));
    LogCluster::Node& node = world_.cluster.node(number);
    const uint64_t fault = world_.random.below(6);
    world_.trace(fmt::format("fault {} of node {}", fault, number));
    if (fault == 0) {
      node.up = false;
      ++node.run;
    } else if (fault == 1) {
      node.cut_off = true;
    } else if (fault == 2) {
      for (uint16_t each = 0; each < LogCluster::kNodes; ++each) compact(world_.cluster.node(each));
    } else if (fault == 3) {
      compact(node);
    } else {
      world_.cluster.elect(number);
    }
  }
  void compact(LogCluster::Node& node) {
    node.first = std::max(node.first, node.last + 1 - std::min(node.last, world_.random.below(4)));
  }

  void lose_files() {
    Folder& files = world_.archive;
    if (files.empty()) return;
    const size_t position =
        world_.chance(300) ? files.size() - 1 : world_.random.below(files.size());
    const auto [name, file] = *std::next(files.begin(), static_cast<ptrdiff_t>(position));
    const uint64_t fault = world_.random.below(5);
    world_.trace(fmt::format("fault {} of {}", fault, name));
    if (fault <= 1) {
      // One file, or all that are as old, as by an expiry rule.
      for (const auto& [other, content] : Folder(files)) {
        if (other != name && (fault == 0 || content->stamp > file->stamp)) continue;
        world_.note_loss(other, BackupWorld::kStore);
        files.erase(other);
      }
    } else if (!file->bytes.empty()) {
      // The first listing of an uploaded file can only show a change of its size.
      const bool silent = fault == 4 || (fault == 3 && world_.plan.location.is_remote());
      world_.note_loss(name, BackupWorld::kStore, silent);
      const size_t at = world_.random.below(file->bytes.size());
      if (fault == 2) file->bytes.resize(at);
      if (fault != 2) file->bytes[at] ^= 1;
      if (fault != 4) file->stamp = ++world_.last_id;
    }
  }

  void end_faults() {
    world_.trace("the faults end");
    phase_ = Phase::kCalm;
    world_.faults = {};
    for (uint16_t number = 0; number < LogCluster::kNodes; ++number) world_.cluster.elect(number);
  }

  // What the last report lacks; empty if the archive has caught up, and its losses are reported.
  std::string shortcoming(raft::Index goal) const {
    const Report& report = world_.report;
    if (!report.problem.empty()) return report.problem;
    if (report.end < goal) return "the archive is behind";
    const Restorable intact = world_.restorable();
    if (!intact.has(report.end)) return "the newest state is damaged";
    if (!report.window) return "no window is reported";
    // The reported window lies between these two, which differ only by damage in older files.
    const IndexWindow real = intact.window();
    const IndexWindow named = world_.restorable(Restorable::Judged::kByName).window();
    if (report.window->oldest > real.oldest || report.window->continuous > real.continuous)
      return "intact files are reported as lost";
    return real != named || report.window == real ? "" : "a loss is not reported";
  }

  void await_recovery() {
    const raft::Index goal = world_.cluster.last();
    const Time deadline = now() + kRecoveryTimeMax;
    for (; world_.failure.empty(); scheduler_.sleep(2s)) {
      const std::string lack = shortcoming(goal);
      const Result<> verified = lack.empty() ? Process(world_).verify() : std::unexpected(lack);
      if (verified) return;
      if (now() > deadline) world_.fail("long after the last fault: " + verified.error().text);
    }
  }

  BackupWorld& world_;
  Scheduler& scheduler_;
  Phase phase_ = Phase::kStorm;
  std::map<uint64_t, Process*> processes_;  // by id
};

}  // namespace

std::string run_storm(uint64_t seed, bool verbose, std::map<std::string, uint64_t>& counts) {
  BackupWorld world(seed, /*remote=*/seed % 3 != 0);
  world.verbose = verbose;
  Storm(world).run();
  for (const auto& [event, count] : world.counts) counts[event] += count;
  return world.failure;
}

}  // namespace raftkv::sim::backup
