// bench: puts load on the cluster and prints one line of figures.
#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <nlohmann/json.hpp>
#include <thread>

#include "client/admin/fastest_first.h"
#include "client/bench/bench.h"
#include "client/cli/commands/commands.h"

namespace raftkv::client {
namespace {

constexpr int64_t kClientsMax = 1000;  // each needs a file descriptor; the usual limit is 1024
constexpr int64_t kThreadsMax = 256;

// Half of the cores, because a server may run on the same machine.
int64_t threads_by_default() {
  return std::max<int64_t>(1, std::thread::hardware_concurrency() / 2);
}

std::string bench_type_names() {
  std::string names;
  for (const BenchType& type : bench_types()) {
    names += fmt::format("{}{}", names.empty() ? "" : ", ", type.name);
  }
  return names;
}

double ms(std::chrono::nanoseconds duration) {
  return static_cast<double>(duration.count()) / 1e6;
}

double latency_ms(const BenchOutcome& outcome, double share) {
  return static_cast<double>(outcome.latency_ns.quantile_estimate(share)) / 1e6;
}

double per_second(const BenchOutcome& outcome) {
  const double seconds = outcome.elapsed.count();
  return seconds > 0 ? static_cast<double>(outcome.succeeded()) / seconds : 0.0;
}

std::string bench_summary_line(const BenchOutcome& outcome) {
  std::string line =
      fmt::format("writes={} throughput={:.0f}ops/sec p50={:.2f}ms p99={:.2f}ms", outcome.writes,
                  per_second(outcome), latency_ms(outcome, 0.50), latency_ms(outcome, 0.99));
  if (outcome.reads > 0) line += fmt::format(" reads={}", outcome.reads);
  if (outcome.failed() > 0) {
    line += fmt::format(" errors={} unknown={}", outcome.errors, outcome.unknown);
  }
  if (outcome.verified + outcome.lost > 0) {
    line += fmt::format(" longest_gap={:.0f}ms verified={} lost={}", ms(outcome.longest_gap),
                        outcome.verified, outcome.lost);
  }
  return line + "\n";
}

std::string json_of(const BenchOutcome& outcome) {
  const nlohmann::json object = {{"writes", outcome.writes},
                                 {"reads", outcome.reads},
                                 {"errors", outcome.errors},
                                 {"unknown", outcome.unknown},
                                 {"elapsed_s", outcome.elapsed.count()},
                                 {"throughput_ops_per_s", per_second(outcome)},
                                 {"p50_ms", latency_ms(outcome, 0.50)},
                                 {"p99_ms", latency_ms(outcome, 0.99)},
                                 {"p999_ms", latency_ms(outcome, 0.999)},
                                 {"max_ms", latency_ms(outcome, 1.0)},
                                 {"longest_gap_ms", ms(outcome.longest_gap)},
                                 {"verified", outcome.verified},
                                 {"lost", outcome.lost},
                                 {"first_error", outcome.first_error},
                                 {"gave_up", outcome.gave_up}};
  return object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
}

// While an object of this class exists, the first SIGINT (Ctrl-C) or SIGTERM only ends the load, so
// that the figures are printed. The next one ends the process.
class StopOnSignal {
 public:
  StopOnSignal() {
    was_signalled_ = false;
    struct sigaction ask = {};
    ask.sa_handler = [](int) { was_signalled_ = true; };
    ask.sa_flags = static_cast<int>(SA_RESETHAND);
    for (size_t i = 0; i < std::size(kSignals); ++i)
      sigaction(kSignals[i], &ask, &previous_actions_[i]);
  }
  ~StopOnSignal() {
    for (size_t i = 0; i < std::size(kSignals); ++i)
      sigaction(kSignals[i], &previous_actions_[i], nullptr);
  }
  StopOnSignal(const StopOnSignal&) = delete;
  StopOnSignal& operator=(const StopOnSignal&) = delete;

  static bool was_signalled() { return was_signalled_; }

 private:
  static constexpr int kSignals[] = {SIGINT, SIGTERM};
  static inline std::atomic<bool> was_signalled_ = false;
  static_assert(std::atomic<bool>::is_always_lock_free, "a signal's handler may not wait");
  struct sigaction previous_actions_[std::size(kSignals)] = {};
};

class BenchCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.number("n", &operations_, 0, 1'000'000'000'000,
                 "operations in total; 0: no limit if --duration_s is given, else 10000");
    flags.number("clients", &clients_, 1, kClientsMax,
                 "connections, each with one batch at a time");
    flags.number("threads", &threads_, 0, kThreadsMax,
                 "threads that share the connections; 0: half as many as there are cores");
    flags.number("pipeline", &pipeline_, 1, 100'000, "operations in a batch");
    flags.number("rate", &rate_, 0, 1'000'000'000,
                 "operations per second of all connections together; latencies count from the "
                 "time at which each batch was due. 0: no limit");
    flags.text("type", &type_, "one of " + bench_type_names());
    flags.number("elements", &elements_, 1, 1'000'000'000,
                 "how many different fields, members or bits a key gets; the length of a stream");
    flags.number("value_size", &value_size_, 0, 64 << 20, "bytes in a value");
    flags.share("read_share", &read_share_, "how many of the operations are reads");
    flags.number("duration_s", &duration_s_, 0, 7 * 24 * 3600,
                 "stop after this many seconds, even if --n operations are not done; 0: no limit. "
                 "Ctrl-C stops it, too; the figures so far are printed");
    flags.number("warmup_s", &warmup_s_, 0, 3600,
                 "seconds at the beginning whose latencies are not counted, while connections "
                 "open and caches fill");
    flags.number("keyspace", &keyspace_, 1, 999'999'999'999,
                 "how many different keys (bench:...) are used");
    flags.toggle("verify", &verify_,
                 "give each write its own key, and read the acknowledged writes back at the end; "
                 "exit code 1 if one is missing. The keys are not deleted afterwards");
    flags.toggle("once", &once_,
                 "send writes in sessions and repeat them until they are answered: each is done "
                 "once, even if the leader changes");
    flags.toggle("incr", &incr_, "write by INCR, so that the keys count their writes");
    flags.number("patience_s", &stall_timeout_s_, 1, 3600,
                 "stop when nothing has succeeded for this many seconds");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    if (const std::string error = validate_flags(); !error.empty()) {
      console.err(fmt::format("raftkv-cli bench: {}\n", error));
      return kExitUsage;
    }
    if (operations_ == 0 && duration_s_ == 0) operations_ = 10'000;
    BenchPlan plan = {.nodes = fastest_first(nodes, common.timeout()),
                      .client = {.command_timeout = common.timeout()},
                      .operations = operations_,
                      .duration = std::chrono::seconds(duration_s_),
                      .warmup = std::chrono::seconds(warmup_s_),
                      .stall_timeout = std::chrono::seconds(stall_timeout_s_),
                      .clients = clients_,
                      .threads = threads_ == 0 ? threads_by_default() : threads_,
                      .pipeline = pipeline_,
                      .rate = rate_,
                      .value_size = value_size_,
                      .read_share = read_share_,
                      .keyspace = keyspace_,
                      .verify = verify_,
                      .once = once_,
                      .type = incr_ ? &bench_counter() : selected_bench_type(),
                      .elements = elements_,
                      .should_stop = &StopOnSignal::was_signalled};
    const StopOnSignal stop_on_signal;
    std::function<void(uint64_t)> progress;
    if (console.err_is_terminal) {
      progress = [&console](uint64_t done) { console.err(fmt::format("\r{} done", done)); };
    }
    const BenchOutcome outcome = run_bench(plan, progress);
    if (console.err_is_terminal) console.err("\r                              \r");
    console.out(common.json ? json_of(outcome) : bench_summary_line(outcome));
    return report_exit_code(console, outcome);
  }

 private:
  // Returns the workload that --type names; null if there is none.
  const BenchType* selected_bench_type() const {
    const auto found = std::ranges::find(bench_types(), std::string_view(type_), &BenchType::name);
    return found == bench_types().end() ? nullptr : &*found;
  }

  // Returns the error for an invalid combination of flags, or "".
  std::string validate_flags() const {
    if (selected_bench_type() == nullptr) {
      return fmt::format("--type takes one of {}, not '{}'", bench_type_names(), type_);
    }
    if (incr_ && type_ != bench_counter().name)
      return "--incr writes strings; give one of --type and --incr";
    if (verify_ && incr_) {
      return "--verify reads back written values, but --incr does not write any; "
             "give one of --verify and --incr";
    }
    if (duration_s_ != 0 && warmup_s_ >= duration_s_) {
      return fmt::format(
          "--duration_s {} leaves no time after --warmup_s {}; "
          "give a --duration_s that is longer than --warmup_s",
          duration_s_, warmup_s_);
    }
    return "";
  }

  // Some failed operations are no reason to fail: a change of the leader costs a few. The command
  // fails if no operation succeeded, if it gave up early, or if a write was lost.
  int report_exit_code(const Console& console, const BenchOutcome& outcome) const {
    if (!outcome.first_error.empty()) {
      console.err(fmt::format("raftkv-cli bench: the first of {} failures: {}\n", outcome.failed(),
                              outcome.first_error));
    }
    if (outcome.gave_up) {
      console.err(fmt::format(
          "raftkv-cli bench: stopped early, nothing had succeeded for {} s (--patience_s). Is a "
          "majority of the nodes up? See: raftkv-cli status\n",
          stall_timeout_s_));
    }
    if (outcome.lost > 0) {
      console.err(fmt::format("raftkv-cli bench: {} acknowledged writes could not be read back\n",
                              outcome.lost));
    }
    const bool failed = outcome.gave_up || outcome.succeeded() == 0 || outcome.lost > 0;
    return failed ? kExitFailed : kExitOk;
  }

  std::string type_ = "string";
  int64_t elements_ = 100;
  int64_t operations_ = 0;
  int64_t clients_ = 1;
  int64_t threads_ = 0;
  int64_t pipeline_ = 1;
  int64_t value_size_ = 64;
  double read_share_ = 0.0;
  int64_t duration_s_ = 0;
  int64_t warmup_s_ = 0;
  int64_t keyspace_ = 100'000;
  int64_t stall_timeout_s_ = 15;
  int64_t rate_ = 0;
  bool verify_ = false;
  bool once_ = false;
  bool incr_ = false;
};

}  // namespace

CliCommandSpecs bench_commands() {
  return {
      {"bench", "measure throughput and latency",
       "Counts an operation only when it was acknowledged. Latency is from sending to the reply;\n"
       "with --pipeline, to the last reply of its batch.",
       make_command<BenchCommand>},
  };
}

}  // namespace raftkv::client
