#include "server/net/io_threads.h"

#include <fmt/format.h>
#include <pthread.h>
#include <sched.h>

#include <algorithm>
#include <atomic>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include "base/check.h"
#include "base/optional_system_calls.h"
#include "base/sweep.h"
#include "server/net/relay.h"

namespace raftkv::server {
namespace {

// How often a thread checks the timeouts of its relays, if it has any; and while it stops.
constexpr uint64_t kRelayCheckMs = 1000;
constexpr uint64_t kShortCheckMs = 10;  // within a pass over the relays, and while stopping
// A batch's buffer of up to this size is used again.
constexpr size_t kKeptBatchBytes = size_t{128} << 10;

// What one thread passes to another.
struct Mailbox {
  uv_async_t wake{};  // in the receiver's loop
  std::mutex mutex;   // for all that follows
  std::string batches;
  bool sender_waits = false;       // until the receiver has taken `batches`
  std::deque<OpenSocket> sockets;  // one for each stream that the batches open
  // No more batches follow. The value is the deadline of IoThreads::stop().
  std::optional<uint64_t> closed;
};

// One thread's end of two mailboxes.
class MailboxCarrier : public Multiplexer::Carrier {
 protected:
  MailboxCarrier(uv_loop_t* loop, Multiplexer::Role role, Mailbox& inbox, Mailbox& outbox)
      : inbox_(inbox), outbox_(outbox), multiplexer_(loop, role, *this) {
    const uv_async_cb on_wake = [](uv_async_t* wake) {
      static_cast<MailboxCarrier*>(wake->data)->collect();
    };
    RAFTKV_CHECK(uv_async_init(loop, &inbox.wake, on_wake) == 0,
                 "could not initialize a libuv handle");
    inbox.wake.data = this;
  }

  void close_outbox(uint64_t deadline_ms) {
    std::unique_lock lock(outbox_.mutex);
    outbox_.closed = deadline_ms;
    lock.unlock();
    uv_async_send(&outbox_.wake);
  }
  // The other thread has called close_outbox(), and its last batch is received.
  virtual void on_inbox_closed(uint64_t deadline_ms) = 0;

  Mailbox& inbox_;
  Mailbox& outbox_;
  Multiplexer multiplexer_;

 private:
  // The buffers are swapped, so a batch is copied only if the one before has not been taken.
  void send(std::string& batch) override {
    std::unique_lock lock(outbox_.mutex);
    waits_ = outbox_.sender_waits = outbox_.batches.size() >= Multiplexer::kTurnBytes;
    if (waits_) return;
    if (outbox_.batches.empty()) {
      outbox_.batches.swap(batch);
    } else {
      outbox_.batches += batch;
    }
    lock.unlock();
    batch.clear();
    uv_async_send(&outbox_.wake);
  }

  void collect() {
    std::unique_lock lock(inbox_.mutex);
    received_.swap(inbox_.batches);
    const bool sender_waits = std::exchange(inbox_.sender_waits, false);
    const std::optional<uint64_t> closed = std::exchange(inbox_.closed, std::nullopt);
    lock.unlock();
    if (sender_waits) uv_async_send(&outbox_.wake);
    if (std::exchange(waits_, false)) multiplexer_.on_ready();
    const auto taken = multiplexer_.receive(received_);
    RAFTKV_CHECK(taken.has_value(),
                 "invalid batch between the main thread and an I/O thread: " + taken.error().text);
    received_.clear();
    if (received_.capacity() > kKeptBatchBytes) received_.shrink_to_fit();
    if (closed) on_inbox_closed(*closed);
  }

  std::string received_;
  bool waits_ = false;  // for room in the outbox
};

// What an I/O thread does. After the constructor only that thread uses it, except for sockets().
class RelayWorker final : private MailboxCarrier, private Relay::Owner {
 public:
  RelayWorker(uv_loop_t* loop, Mailbox& inbox, Mailbox& outbox)
      : MailboxCarrier(loop, Multiplexer::Role::kRelay, inbox, outbox), loop_(loop) {
    RAFTKV_CHECK(uv_timer_init(loop, &timer_) == 0, "could not initialize a libuv handle");
    timer_.data = this;
  }

  void run() {
    // On a shared core, a thread that wakes up would preempt the main thread in the middle of its
    // turn, and batches would be smaller. A policy that the operator has chosen stays.
    const sched_param no_priority{};
    if (!avoid_optional_system_calls && sched_getscheduler(0) == SCHED_OTHER)
      sched_setscheduler(0, SCHED_BATCH, &no_priority);
    uv_run(loop_, UV_RUN_DEFAULT);
    close_outbox(0);
  }
  size_t sockets() const { return sockets_.load(std::memory_order_relaxed); }

 private:
  void on_open(uint64_t id, std::string_view) override {
    std::unique_lock lock(inbox_.mutex);
    OpenSocket socket = std::move(inbox_.sockets.front());
    inbox_.sockets.pop_front();
    lock.unlock();
    auto made = std::make_unique<Relay>(loop_, std::span(buffer_.get(), Pump::kBufferBytes),
                                        static_cast<Relay::Owner&>(*this));
    Relay& relay = *made;
    if (relays_.empty()) check_every(kRelayCheckMs);
    relays_.emplace(&relay, std::move(made));
    sockets_.store(relays_.size(), std::memory_order_relaxed);
    if (relay.client().attach(socket) != 0) return relay.close();
    relay.accept(multiplexer_, id);
  }

  void gone(Relay& relay) override {
    relays_.erase(&relay);
    sockets_.store(relays_.size(), std::memory_order_relaxed);
    if (relays_.empty()) uv_timer_stop(&timer_);
  }

  void check_every(uint64_t ms) {
    uv_timer_start(
        &timer_, [](uv_timer_t* timer) { static_cast<RelayWorker*>(timer->data)->check(); }, ms,
        ms);
  }

  void check() {
    if (!checks_.has_work()) checks_.request();
    checks_.advance(relays_, kRelaysCheckedPerTick, [this](const auto& relay) {
      if (uv_now(loop_) >= deadline_ms_) relay->close();
      relay->check();
    });
    check_every(checks_.has_work() || deadline_ms_ != UINT64_MAX ? kShortCheckMs : kRelayCheckMs);
  }

  void on_inbox_closed(uint64_t deadline_ms) override {
    deadline_ms_ = deadline_ms;
    if (!relays_.empty()) check_every(kShortCheckMs);
    multiplexer_.disconnect();
  }

  // The loop ends with the last relay. The main thread closes the two handles that are left,
  // because it may be about to wake this thread.
  void on_finished() override { uv_unref(reinterpret_cast<uv_handle_t*>(&inbox_.wake)); }

  uv_loop_t* const loop_;
  uv_timer_t timer_{};
  uint64_t deadline_ms_ = UINT64_MAX;
  std::unique_ptr<char[]> buffer_ = std::make_unique_for_overwrite<char[]>(Pump::kBufferBytes);
  std::map<Relay*, std::unique_ptr<Relay>> relays_;
  Sweep<Relay*> checks_;
  std::atomic<size_t> sockets_ = 0;
};

// What an I/O thread and the main thread need before either can use it.
struct ThreadBase {
  ThreadBase() { RAFTKV_CHECK(uv_loop_init(&loop) == 0, "could not initialize an event loop"); }

  uv_loop_t loop{};  // of the I/O thread
  Mailbox requests;
  Mailbox replies;
};

}  // namespace

// An I/O thread, as the main thread sees it.
class IoThreads::Thread final : private ThreadBase, private MailboxCarrier {
 public:
  Thread(IoThreads& owner, uv_loop_t* main_loop, size_t number)
      : MailboxCarrier(main_loop, Multiplexer::Role::kServer, requests, replies),
        owner_(owner),
        worker_(&loop, replies, requests),
        thread_([this] { worker_.run(); }) {
    pthread_setname_np(thread_.native_handle(), fmt::format("io-{}", number).c_str());
  }

  size_t streams() const { return multiplexer_.streams(); }
  size_t sockets() const { return worker_.sockets(); }

  void adopt(OpenSocket socket, MultiplexedStream& stream) {
    const std::lock_guard lock(outbox_.mutex);
    outbox_.sockets.push_back(std::move(socket));
    stream.open(multiplexer_, "");
  }

  void stop(uint64_t deadline_ms) {
    deadline_ms_ = deadline_ms;
    multiplexer_.drain();
  }

 private:
  void on_drained() override { close_outbox(deadline_ms_); }

  void on_inbox_closed(uint64_t) override {
    thread_.join();
    uv_walk(&loop, [](uv_handle_t* handle, void*) { uv_close(handle, nullptr); }, nullptr);
    uv_run(&loop, UV_RUN_DEFAULT);
    RAFTKV_CHECK(uv_loop_close(&loop) == 0, "an I/O thread has left a handle open");
    multiplexer_.disconnect();
  }

  void on_finished() override {
    inbox_.wake.data = &owner_;
    uv_close(reinterpret_cast<uv_handle_t*>(&inbox_.wake), [](uv_handle_t* wake) {
      IoThreads& owner = *static_cast<IoThreads*>(wake->data);
      if (--owner.running_ == 0) std::exchange(owner.done_, nullptr)();
    });
  }

  IoThreads& owner_;
  uint64_t deadline_ms_ = 0;
  RelayWorker worker_;
  std::thread thread_;
};

IoThreads::IoThreads(uv_loop_t* loop, size_t count) {
  while (running_ < count) threads_.push_back(std::make_unique<Thread>(*this, loop, ++running_));
}

IoThreads::~IoThreads() {
  RAFTKV_CHECK(running_ == 0, "the I/O threads were destroyed before stop() was done");
}

void IoThreads::adopt(OpenSocket socket, MultiplexedStream& stream) {
  (*std::ranges::min_element(threads_, {}, &Thread::streams))->adopt(std::move(socket), stream);
}

size_t IoThreads::lingering_sockets() const {
  size_t count = 0;
  for (const auto& thread : threads_) {
    count += std::max(thread->sockets(), thread->streams()) - thread->streams();
  }
  return count;
}

void IoThreads::stop(uint64_t deadline_ms, std::function<void()> done) {
  done_ = std::move(done);
  for (const auto& thread : threads_) thread->stop(deadline_ms);
}

}  // namespace raftkv::server
