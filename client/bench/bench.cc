#include "client/bench/bench.h"

#include <fmt/format.h>
#include <sys/prctl.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <iterator>
#include <mutex>
#include <random>
#include <string_view>
#include <thread>
#include <utility>

namespace raftkv::client {
namespace {

// The mean time between two batches of all connections together. 0 without a rate.
std::chrono::duration<double> batch_interval(const BenchPlan& plan) {
  if (plan.rate == 0) return std::chrono::seconds(0);
  return std::chrono::duration<double>(plan.pipeline) / plan.rate;
}

// What all workers share. The counters are independent of each other.
class SharedLoad {
 public:
  explicit SharedLoad(const BenchPlan& plan)
      : plan_(plan),
        schedule_(plan.arrivals, batch_interval(plan)),
        operations_left_(plan.operations),
        running_workers_(plan.clients) {}

  // To be called before any worker runs.
  void start() { started_at_ = Clock::now(); }
  Clock::time_point started_at() const { return started_at_; }

  // When the calling worker must send its next batch. Only idle workers take from the schedule, so
  // a read does not wait behind a slow write while another connection is free.
  Clock::time_point claim_start_time(std::mt19937_64& random) {
    return started_at_ + schedule_.take(random);
  }
  Clock::duration batch_interval_max() const { return schedule_.interval_max(); }

  // How many of `wanted` operations the worker may do now; 0: it must end.
  int64_t claim_operations(int64_t wanted) {
    if (stop_) return 0;
    if (plan_.operations == 0) return wanted;
    const int64_t before = operations_left_.fetch_sub(wanted);
    return std::clamp<int64_t>(before, 0, wanted);
  }

  void count_success(uint64_t operations) { succeeded_ += operations; }
  uint64_t succeeded() const { return succeeded_; }

  void stop() {
    const std::chrono::duration<double> lag = Clock::now() - (started_at_ + schedule_.next());
    auto overdue = static_cast<int64_t>(lag.count() * static_cast<double>(plan_.rate));
    if (plan_.operations > 0) overdue = std::min(overdue, operations_left_.load());
    unsent_ = static_cast<uint64_t>(std::max<int64_t>(overdue, 0));
    stop_ = true;
  }
  // Only for the thread that calls stop().
  uint64_t unsent() const { return unsent_; }
  bool stopped() const { return stop_; }

  void on_worker_exit() {
    const std::lock_guard lock(mutex_);
    if (--running_workers_ == 0) ended_.notify_all();
  }
  // True once all workers have ended; false at `until`.
  bool wait_for_end(Clock::time_point until) {
    std::unique_lock lock(mutex_);
    return ended_.wait_until(lock, until, [this] { return running_workers_ == 0; });
  }

 private:
  const BenchPlan& plan_;
  ArrivalSchedule schedule_;
  Clock::time_point started_at_;
  uint64_t unsent_ = 0;
  std::atomic<int64_t> operations_left_;
  std::atomic<bool> stop_ = false;
  std::atomic<uint64_t> succeeded_ = 0;
  std::mutex mutex_;
  std::condition_variable ended_;
  int64_t running_workers_;
};

constexpr size_t kVerifyBatchSize = 500;
// A connection that waits for its next batch checks this often whether the load was stopped.
constexpr std::chrono::milliseconds kStopPollInterval{100};

// One connection's load.
class Worker {
 public:
  Worker(const BenchPlan& plan, SharedLoad& load)
      : plan_(plan),
        load_(load),
        first_batch_(load.claim_operations(plan.pipeline)),
        client_(plan.nodes, plan.client),
        random_(std::random_device{}()),
        verify_key_prefix_(fmt::format("bench:{:016x}:", random_())) {}

  Task<void> run(IoLoop& loop) {
    last_success_ = Clock::now();
    for (int64_t size = first_batch_; size > 0; size = load_.claim_operations(plan_.pipeline)) {
      Clock::time_point due;
      if (plan_.rate > 0) {
        due = load_.claim_start_time(random_);
        co_await wait_until(loop, due);
      }
      if (load_.stopped()) break;
      co_await do_batch(loop, size, due);
    }
    record_gap();
    load_.on_worker_exit();
  }

  // Reads the acknowledged writes back. To be called after run(), with --verify.
  void verify() {
    std::vector<Command> reads;
    std::vector<uint64_t> serials;
    size_t failed = 0;  // an index in not_acknowledged_, which is sorted
    const auto check = [&] {
      const std::vector<Result<Reply>> results = client_.pipeline(reads);
      for (size_t i = 0; i < results.size(); ++i) {
        if (!results[i] && outcome_.first_error.empty()) {
          outcome_.first_error = results[i].error().text;
        }
        const bool there =
            results[i] && reply_shows_write(*results[i], verifiable_operands(serials[i]));
        ++(there ? outcome_.verified : outcome_.lost);
      }
      reads.clear();
      serials.clear();
    };
    for (uint64_t serial = 0; serial < next_write_serial_; ++serial) {
      if (failed < not_acknowledged_.size() && not_acknowledged_[failed] == serial) {
        ++failed;
        continue;
      }
      reads.push_back({.args = {}, .retry = Retry::kRead, .key_at = 1});
      expand_pattern(plan_.type->read, verifiable_operands(serial), reads.back().args);
      serials.push_back(serial);
      if (reads.size() == kVerifyBatchSize) check();
    }
    if (!reads.empty()) check();
  }

  BenchOutcome& outcome() { return outcome_; }

 private:
  // Returns early when the load is stopped.
  Task<void> wait_until(IoLoop& loop, Clock::time_point due) {
    for (auto now = Clock::now(); now < due && !load_.stopped(); now = Clock::now()) {
      co_await loop.sleep_until(std::min(due, now + kStopPollInterval));
    }
  }

  // `due`: the planned start of the batch, if the plan has a rate.
  Task<void> do_batch(IoLoop& loop, int64_t size, Clock::time_point due) {
    const uint64_t first_serial = next_write_serial_;
    batch_.resize(static_cast<size_t>(size));
    for (Command& command : batch_) draw_command(command);
    const auto start = plan_.rate > 0 ? due : Clock::now();
    const std::vector<Result<Reply>> results = co_await client_.pipeline(loop, batch_);
    const auto latency_ns =
        static_cast<uint64_t>(std::chrono::nanoseconds(Clock::now() - start).count());
    const bool warmed_up = start >= load_.started_at() + plan_.warmup;
    uint64_t succeeded = 0;
    uint64_t serial = first_serial;
    for (size_t i = 0; i < results.size(); ++i) {
      const bool read = batch_[i].retry == Retry::kRead;
      if (!read && !results[i] && plan_.verify) not_acknowledged_.push_back(serial);
      if (!read) ++serial;
      if (results[i]) {
        ++(read ? outcome_.reads : outcome_.writes);
        ++succeeded;
        if (warmed_up) (read ? outcome_.read_latencies : outcome_.write_latencies).add(latency_ns);
      } else {
        count_failure(results[i].error());
      }
    }
    if (succeeded == 0) co_return;
    record_gap();
    last_success_ = Clock::now();
    load_.count_success(succeeded);
  }

  // Fills `command` with a random read or write, reusing its memory. Without --once, a write with
  // an unknown outcome is not retried, so that the bench can count it.
  void draw_command(Command& command) {
    const BenchType& type = *plan_.type;
    const bool read = std::bernoulli_distribution(plan_.read_share)(random_);
    command.retry = read ? Retry::kRead : Retry::kUnsafe;
    command.key_at = 1;
    command.once = !read && plan_.once;
    if (read) return expand_pattern(type.read, random_operands(), command.args);
    if (plan_.verify)
      return expand_pattern(type.write, verifiable_operands(next_write_serial_++), command.args);
    const bool removes = !type.removal.empty() && random_() % 2 == 0;
    expand_pattern(removes ? type.removal : type.write, random_operands(), command.args);
  }

  // Returns a random key, value and element. The views are valid until the next operands are made.
  BenchOperands random_operands() {
    key_ = plan_.type->key_prefix;
    const int64_t key = draw_zipf(plan_.keyspace, plan_.zipf_exponent, random_);
    fmt::format_to(std::back_inserter(key_), "{:012d}", key);
    const auto elements = static_cast<uint64_t>(plan_.elements);
    return {.key = key_,
            .value = filler_value_at(random_()),
            .element = random_() % elements,
            .elements = elements,
            .position = random_()};
  }

  // Returns the key and value of this worker's write number `serial`, for --verify. Both are
  // unique.
  BenchOperands verifiable_operands(uint64_t serial) {
    key_ = fmt::format("{}{}", verify_key_prefix_, serial);
    verify_value_ = fmt::format("{}:{}", serial, filler_value_at(serial));
    const auto elements = static_cast<uint64_t>(plan_.elements);
    return {.key = key_,
            .value = verify_value_,
            .element = serial % elements,
            .elements = elements,
            .position = serial};
  }

  void record_gap() {
    outcome_.longest_gap =
        std::max<std::chrono::nanoseconds>(outcome_.longest_gap, Clock::now() - last_success_);
  }

  // A piece of random text. It differs from call to call and is cheap to make.
  std::string_view filler_value_at(uint64_t index) {
    const auto size = static_cast<size_t>(plan_.value_size);
    if (text_.empty()) {
      text_.resize(size + 1024);
      std::uniform_int_distribution<int> letter('a', 'z');
      for (char& c : text_) c = static_cast<char>(letter(random_));
    }
    return std::string_view(text_).substr(index % 1024, size);
  }

  void count_failure(const Error& error) {
    const bool unknown = error.code == ErrorCode::kOutcomeUnknown;
    ++(unknown ? outcome_.unknown : outcome_.errors);
    if (outcome_.first_error.empty()) outcome_.first_error = error.text;
  }

  const BenchPlan& plan_;
  SharedLoad& load_;
  // The size of this worker's first batch. It is reserved before any thread runs, or the first
  // threads could use up all operations of a short run.
  const int64_t first_batch_;
  ClusterClient client_;
  std::mt19937_64 random_;
  std::string text_;
  std::string key_;
  std::string verify_value_;
  std::vector<Command> batch_;
  Clock::time_point last_success_;
  std::string verify_key_prefix_;   // the prefix of this worker's keys, with --verify
  uint64_t next_write_serial_ = 0;  // of the next write
  std::vector<uint64_t> not_acknowledged_;
  BenchOutcome outcome_;
};

// Runs one thread's share of the workers: number `first`, `first + step`, and so on.
void run_worker_share(const std::vector<std::unique_ptr<Worker>>& workers, size_t first,
                      size_t step) {
  // By default, Linux delays a thread's timers by up to 50 microseconds, which would count as
  // latency. That is about as long as a round trip on loopback.
  prctl(PR_SET_TIMERSLACK, 1UL);
  IoLoop loop;
  std::vector<Task<void>> tasks;
  for (size_t i = first; i < workers.size(); i += step) tasks.push_back(workers[i]->run(loop));
  for (Task<void>& task : tasks) task.start();
  loop.run();
}

// Waits for the workers, reports progress, and stops them when the plan says so. True if nothing
// succeeded for `stall_timeout`.
bool monitor_for_stall(const BenchPlan& plan, SharedLoad& load,
                       const std::function<void(uint64_t)>& progress) {
  const auto start = load.started_at();
  const bool timed = plan.duration.count() > 0;
  const auto stall_timeout = plan.stall_timeout + load.batch_interval_max();
  auto last_success = start;
  uint64_t seen = 0;
  auto wake = start;
  bool gave_up = false;
  for (;;) {
    wake += std::chrono::seconds(1);
    if (timed) wake = std::min(wake, std::max(start + plan.duration, Clock::now()));
    if (load.wait_for_end(wake)) return gave_up;
    if (timed && Clock::now() >= start + plan.duration) break;
    if (plan.should_stop && plan.should_stop()) break;
    if (const uint64_t now = load.succeeded(); now != seen) {
      seen = now;
      last_success = Clock::now();
    } else if (Clock::now() - last_success >= stall_timeout) {
      gave_up = true;
      break;
    }
    if (progress) progress(seen);
  }
  load.stop();
  load.wait_for_end(Clock::time_point::max());  // each worker's last batch has its own deadline
  return gave_up;
}

}  // namespace

BenchLatencies BenchOutcome::all_latencies() const {
  BenchLatencies all = read_latencies;
  all.add_all(write_latencies);
  return all;
}

void BenchOutcome::merge(BenchOutcome&& other) {
  writes += other.writes;
  reads += other.reads;
  errors += other.errors;
  unknown += other.unknown;
  read_latencies.add_all(other.read_latencies);
  write_latencies.add_all(other.write_latencies);
  longest_gap = std::max(longest_gap, other.longest_gap);
  verified += other.verified;
  lost += other.lost;
  if (first_error.empty()) first_error = std::move(other.first_error);
}

BenchOutcome run_bench(const BenchPlan& plan, const std::function<void(uint64_t)>& progress) {
  SharedLoad load(plan);
  std::vector<std::unique_ptr<Worker>> workers;
  workers.reserve(static_cast<size_t>(plan.clients));
  for (int64_t i = 0; i < plan.clients; ++i) {
    workers.push_back(std::make_unique<Worker>(plan, load));
  }
  const auto thread_count = static_cast<size_t>(std::min(plan.threads, plan.clients));
  BenchOutcome outcome;
  load.start();
  {
    std::vector<std::jthread> threads;
    threads.reserve(thread_count);
    for (size_t i = 0; i < thread_count; ++i) {
      threads.emplace_back(
          [&workers, i, thread_count] { run_worker_share(workers, i, thread_count); });
    }
    outcome.gave_up = monitor_for_stall(plan, load, progress);
    outcome.elapsed = Clock::now() - load.started_at();
    outcome.unsent = load.unsent();
  }
  if (plan.verify) {
    for (auto& worker : workers) worker->verify();
  }
  for (auto& worker : workers) outcome.merge(std::move(worker->outcome()));
  return outcome;
}

}  // namespace raftkv::client
