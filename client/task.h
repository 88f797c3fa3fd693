// A coroutine that computes a T. It starts when it is awaited or when an IoLoop runs it, and always
// runs in the thread of its IoLoop.
#pragma once

#include <coroutine>
#include <cstddef>
#include <exception>
#include <list>
#include <optional>
#include <type_traits>
#include <utility>

namespace raftkv::client {

template <typename T>
class Task;

namespace detail {

// The part of a task that does not depend on its result type.
class TaskPromise {
 public:
  std::suspend_always initial_suspend() noexcept { return {}; }
  auto final_suspend() noexcept {
    struct ContinuationAwaiter {
      bool await_ready() const noexcept { return false; }
      std::coroutine_handle<> await_suspend(std::coroutine_handle<>) const noexcept { return next; }
      void await_resume() const noexcept {}
      std::coroutine_handle<> next;
    };
    return ContinuationAwaiter{next_};
  }
  void unhandled_exception() noexcept { std::terminate(); }  // nothing here throws but bad_alloc
  void set_continuation(std::coroutine_handle<> next) { next_ = next; }

 private:
  std::coroutine_handle<> next_ = std::noop_coroutine();  // the coroutine that awaits this one
};

template <typename T>
class ValuePromise : public TaskPromise {
 public:
  Task<T> get_return_object() {
    return Task<T>(std::coroutine_handle<ValuePromise>::from_promise(*this));
  }
  void return_value(T value) { value_.emplace(std::move(value)); }
  T take() {
    if (!value_) std::terminate();  // the task is not done
    return *std::move(value_);
  }

 private:
  std::optional<T> value_;
};

class VoidPromise : public TaskPromise {
 public:
  Task<void> get_return_object();
  void return_void() {}
  void take() {}
};

}  // namespace detail

// Owns the coroutine: destroying a Task ends the coroutine where it waits. Arguments that a
// coroutine takes by reference or span must outlive the Task.
template <typename T>
class [[nodiscard]] Task {
 public:
  using promise_type =
      std::conditional_t<std::is_void_v<T>, detail::VoidPromise, detail::ValuePromise<T>>;
  using Handle = std::coroutine_handle<promise_type>;

  explicit Task(Handle handle) : handle_(handle) {}
  Task(Task&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  Task& operator=(Task&&) = delete;
  ~Task() {
    if (handle_) handle_.destroy();
  }

  // Runs the coroutine to its first wait. To be called once, and never if the task is awaited.
  void start() { handle_.resume(); }
  bool done() const { return handle_.done(); }
  // The result. To be called once, after done().
  T take() { return handle_.promise().take(); }

  auto operator co_await() noexcept {
    struct Awaiter {
      bool await_ready() const noexcept { return false; }
      std::coroutine_handle<> await_suspend(std::coroutine_handle<> waiting) const noexcept {
        handle.promise().set_continuation(waiting);
        return handle;
      }
      T await_resume() const { return handle.promise().take(); }
      Handle handle;
    };
    return Awaiter{handle_};
  }

 private:
  Handle handle_;
};

namespace detail {

inline Task<void> VoidPromise::get_return_object() {
  return Task<void>(std::coroutine_handle<VoidPromise>::from_promise(*this));
}

}  // namespace detail

// Runs tasks at the same time. They may start further ones. `co_await group` waits for all of them,
// and must have returned before the group is destroyed.
class TaskGroup {
 public:
  // Runs the task to its first wait.
  void start(Task<void> task) {
    ++running_;
    tasks_.emplace_back(run(std::move(task))).start();
  }

  bool await_ready() const noexcept { return running_ == 0; }
  void await_suspend(std::coroutine_handle<> waiting) noexcept { waiting_ = waiting; }
  void await_resume() const noexcept {}

 private:
  Task<void> run(Task<void> task) {
    co_await task;
    // This coroutine stays suspended, because the one that waits may destroy it.
    struct Yield : std::suspend_always {
      std::coroutine_handle<> await_suspend(std::coroutine_handle<>) const noexcept { return next; }
      std::coroutine_handle<> next;
    };
    if (--running_ == 0) co_await Yield{{}, waiting_};
  }

  std::list<Task<void>> tasks_;
  size_t running_ = 0;
  std::coroutine_handle<> waiting_ = std::noop_coroutine();
};

}  // namespace raftkv::client
