// bench: puts load on the cluster and prints one line of figures.
#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <nlohmann/json.hpp>
#include <thread>

#include "base/plural.h"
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

double latency_ms(const BenchLatencies& latencies, double share) {
  return static_cast<double>(latencies.quantile_estimate(share)) / 1e6;
}

double per_second(const BenchOutcome& outcome) {
  const double seconds = outcome.elapsed.count();
  return seconds > 0 ? static_cast<double>(outcome.succeeded()) / seconds : 0.0;
}

std::string bench_summary_line(const BenchOutcome& outcome) {
  const BenchLatencies all = outcome.all_latencies();
  std::string line =
      fmt::format("writes={} throughput={:.0f}ops/sec p50={:.2f}ms p99={:.2f}ms", outcome.writes,
                  per_second(outcome), latency_ms(all, 0.50), latency_ms(all, 0.99));
  if (outcome.reads > 0) line += fmt::format(" reads={}", outcome.reads);
  if (outcome.reads > 0 && outcome.writes > 0) {
    line += fmt::format(
        " read_p50={:.2f}ms read_p99={:.2f}ms write_p50={:.2f}ms write_p99={:.2f}ms",
        latency_ms(outcome.read_latencies, 0.50), latency_ms(outcome.read_latencies, 0.99),
        latency_ms(outcome.write_latencies, 0.50), latency_ms(outcome.write_latencies, 0.99));
  }
  if (outcome.failed() > 0) {
    line += fmt::format(" errors={} unknown={}", outcome.errors, outcome.unknown);
  }
  if (outcome.verified + outcome.lost > 0) {
    line += fmt::format(" longest_gap={:.0f}ms verified={} lost={}", ms(outcome.longest_gap),
                        outcome.verified, outcome.lost);
  }
  return line + "\n";
}

void add_latency_fields(const std::string& prefix, const BenchLatencies& latencies,
                        nlohmann::json& object) {
  object[prefix + "p50_ms"] = latency_ms(latencies, 0.50);
  object[prefix + "p99_ms"] = latency_ms(latencies, 0.99);
  object[prefix + "p999_ms"] = latency_ms(latencies, 0.999);
  object[prefix + "max_ms"] = latency_ms(latencies, 1.0);
}

std::string json_of(const BenchOutcome& outcome) {
  nlohmann::json object = {{"writes", outcome.writes},
                           {"reads", outcome.reads},
                           {"errors", outcome.errors},
                           {"unknown", outcome.unknown},
                           {"unsent", outcome.unsent},
                           {"elapsed_s", outcome.elapsed.count()},
                           {"throughput_ops_per_s", per_second(outcome)},
                           {"longest_gap_ms", ms(outcome.longest_gap)},
                           {"verified", outcome.verified},
                           {"lost", outcome.lost},
                           {"first_error", outcome.first_error},
                           {"gave_up", outcome.gave_up}};
  add_latency_fields("", outcome.all_latencies(), object);
  add_latency_fields("read_", outcome.read_latencies, object);
  add_latency_fields("write_", outcome.write_latencies, object);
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
                 "total number of operations; 0 means unlimited if --duration_s is set, and 10000 "
                 "otherwise");
    flags.number("clients", &clients_, 1, kClientsMax,
                 "number of connections; each sends one batch at a time");
    flags.number("threads", &threads_, 0, kThreadsMax,
                 "number of client threads; 0 means half the number of CPU cores");
    flags.number("pipeline", &pipeline_, 1, 100'000, "operations per batch");
    flags.number("rate", &rate_, 0, 1'000'000'000,
                 "target operations per second across all connections; latency is measured from "
                 "the scheduled start of each batch. 0 means unlimited");
    flags.text("arrivals", &arrivals_,
               "how --rate spaces the batches: even, or random (a Poisson process, like the "
               "requests of independent users)");
    flags.text("type", &type_, "the workload, one of " + bench_type_names());
    flags.number(
        "elements", &elements_, 1, 1'000'000'000,
        "number of distinct fields, members or bits per key, or the maximum length of a stream");
    flags.number("value_size", &value_size_, 0, 64 << 20, "size of each value, in bytes");
    flags.decimal("read_share", &read_share_, 0.0, 1.0,
                  "fraction of the operations that are reads");
    flags.number("duration_s", &duration_s_, 0, 7 * 24 * 3600,
                 "stop after this many seconds, even if fewer than --n operations have completed; "
                 "0 means no limit. Ctrl-C also stops the run and prints the results so far");
    flags.number("warmup_s", &warmup_s_, 0, 3600,
                 "length of the warm-up period, in seconds; this period is excluded from the "
                 "latency statistics");
    flags.number("keyspace", &keyspace_, 1, 999'999'999'999,
                 "number of distinct keys (bench:...) to use");
    flags.decimal("zipf", &zipf_exponent_, 0.0, 4.0,
                  "exponent of the Zipf distribution of keys; 0 makes all keys equally likely, and "
                  "about 1 is typical of a cache");
    flags.toggle("verify", &verify_,
                 "use a unique key for each write, and read all acknowledged writes back at the "
                 "end; exit with code 1 if any is missing. The keys are not deleted afterwards");
    flags.toggle("once", &once_,
                 "use exactly-once sessions: each write is retried until a reply arrives, and is "
                 "applied only once, even across a failover");
    flags.number("patience_s", &stall_timeout_s_, 1, 3600,
                 "stop if no operation succeeds for this many seconds");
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
                      .arrivals = arrivals_ == "random" ? Arrivals::kRandom : Arrivals::kEven,
                      .value_size = value_size_,
                      .read_share = read_share_,
                      .keyspace = keyspace_,
                      .zipf_exponent = zipf_exponent_,
                      .verify = verify_,
                      .once = once_,
                      .type = selected_bench_type(),
                      .elements = elements_,
                      .should_stop = &StopOnSignal::was_signalled};
    const StopOnSignal stop_on_signal;
    std::function<void(uint64_t)> progress;
    if (console.err_is_terminal) {
      progress = [&console](uint64_t done) { console.err(fmt::format("\r{} completed", done)); };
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
      return fmt::format("--type must be one of {}, not '{}'", bench_type_names(), type_);
    }
    if (arrivals_ != "even" && arrivals_ != "random") {
      return fmt::format("--arrivals must be even or random, not '{}'", arrivals_);
    }
    if (arrivals_ == "random" && rate_ == 0) return "--arrivals random requires --rate";
    if (verify_ && zipf_exponent_ > 0) {
      return "--verify cannot be used with --zipf, because it uses a unique key for each write";
    }
    if (verify_ && type_ == "counter") {
      return "--verify cannot be used with --type counter, because that workload does not write "
             "unique values";
    }
    if (duration_s_ != 0 && warmup_s_ >= duration_s_) {
      return fmt::format("--duration_s ({}) must be greater than --warmup_s ({})", duration_s_,
                         warmup_s_);
    }
    return "";
  }

  // Some failed operations are no reason to fail: a change of the leader costs a few. The command
  // fails if no operation succeeded, if it gave up early, or if a write was lost.
  int report_exit_code(const Console& console, const BenchOutcome& outcome) const {
    if (!outcome.first_error.empty()) {
      console.err(fmt::format("raftkv-cli bench: {} failed; first error: {}\n",
                              plural(outcome.failed(), "operation"), outcome.first_error));
    }
    // A backlog of less than 1 % is normal after a burst.
    if (!outcome.gave_up && outcome.unsent > outcome.succeeded() / 100) {
      console.err(
          fmt::format("raftkv-cli bench: could not sustain --rate {}: the latency figures omit a "
                      "backlog of about {}. Lower --rate or raise --clients\n",
                      rate_, plural(outcome.unsent, "operation")));
    }
    if (outcome.gave_up) {
      console.err(fmt::format(
          "raftkv-cli bench: stopped early because no operation succeeded for {} s (--patience_s). "
          "Run 'raftkv-cli status' to check that a majority of nodes are up\n",
          stall_timeout_s_));
    }
    if (outcome.lost > 0) {
      console.err(fmt::format("raftkv-cli bench: {} could not be read back\n",
                              plural(outcome.lost, "acknowledged write")));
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
  std::string arrivals_ = "even";
  double zipf_exponent_ = 0.0;
  bool verify_ = false;
  bool once_ = false;
};

}  // namespace

CliCommandSpecs bench_commands() {
  return {
      {"bench", "measure throughput and latency",
       "Only acknowledged operations are counted. Latency is measured from request to reply.\n"
       "With --pipeline, it is measured up to the last reply in the batch.",
       make_command<BenchCommand>},
  };
}

}  // namespace raftkv::client
