// A second stack in the calling thread, for work that pauses in the middle and continues later (a
// stackful coroutine). One piece of work runs at a time, and the stack is kept for the next one.
#pragma once

#include <sys/mman.h>
#include <ucontext.h>

#include <cstddef>
#include <functional>
#include <utility>

#include "base/check.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/common_interface_defs.h>
#endif
#ifdef __SANITIZE_THREAD__
#include <sanitizer/tsan_interface.h>
#endif

// Without noipa, GCC may assume that a function preserves the registers that its body does not use,
// although another stack runs before it returns. Clang makes no such assumption, but would turn the
// call after __builtin_setjmp() into a tail call, which frees the frame with the saved registers.
#if __has_cpp_attribute(gnu::noipa)
#define RAFTKV_SWITCHES_STACKS gnu::noipa, gnu::no_sanitize("address", "thread")
#else
#define RAFTKV_SWITCHES_STACKS \
  gnu::noinline, clang::disable_tail_calls, clang::no_sanitize("address", "thread")
#endif

namespace raftkv {

class Fiber {
 public:
  Fiber() = default;
  // The fiber must not be paused() when it is destroyed.
  ~Fiber() {
    if (stack_ == nullptr) return;
    munmap(stack_, kStackBytes);
#ifdef __SANITIZE_THREAD__
    __tsan_destroy_fiber(other_fiber_);
#endif
  }
  Fiber(const Fiber&) = delete;
  Fiber& operator=(const Fiber&) = delete;

  // Runs `work` until it ends or calls yield(). No exception may leave it.
  void start(std::function<void()> work) {
    RAFTKV_CHECK(!paused(), "work was started on a fiber that is paused");
    if (stack_ == nullptr) create();
    work_ = std::move(work);
    resume();
  }
  // Outside of the work: true if it has called yield(), and waits for resume().
  bool paused() const { return work_ != nullptr; }
  void resume() { switch_context(caller_context_, fiber_context_); }
  // Inside of the work: returns to the caller of start() or resume().
  void yield() { switch_context(fiber_context_, caller_context_); }

 private:
  using Context = void* [5];  // of __builtin_setjmp()

  // Only the pages that are used take memory.
#ifdef __SANITIZE_ADDRESS__
  static constexpr size_t kStackBytes = size_t{64} << 20;  // its frames are much larger
#else
  static constexpr size_t kStackBytes = size_t{8} << 20;  // as large as a thread's stack
#endif
  static constexpr size_t kGuardBytes = size_t{64} << 10;

  void create() {
    stack_ = mmap(nullptr, kStackBytes, PROT_READ | PROT_WRITE,
                  MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    RAFTKV_CHECK(stack_ != MAP_FAILED && mprotect(stack_, kGuardBytes, PROT_NONE) == 0,
                 "could not allocate a fiber's stack");
#ifdef __SANITIZE_ADDRESS__
    other_stack_ = stack_;
    other_stack_bytes_ = kStackBytes;
#endif
#ifdef __SANITIZE_THREAD__
    other_fiber_ = __tsan_create_fiber(0);
#endif
  }

  static void run() {
    Fiber& self = *starting_fiber_;
    self.finish_stack_switch(nullptr);
    for (;;) {
      self.work_();
      self.work_ = nullptr;
      self.yield();
    }
  }

  // swapcontext() would make a system call for the signal mask, which takes a tenth of the time of
  // a short script. longjmp() refuses another stack under _FORTIFY_SOURCE. The compiler's own pair
  // does neither.
  void switch_context(Context& from, Context& to) {
    void* fake_stack = nullptr;
#ifdef __SANITIZE_ADDRESS__
    __sanitizer_start_switch_fiber(&fake_stack, other_stack_, other_stack_bytes_);
#endif
#ifdef __SANITIZE_THREAD__
    __tsan_switch_to_fiber(std::exchange(other_fiber_, __tsan_get_current_fiber()), 0);
#endif
    save_and_jump(from, to);
    finish_stack_switch(fake_stack);
  }

  [[RAFTKV_SWITCHES_STACKS]] void save_and_jump(Context& from, Context& to) {
    if (__builtin_setjmp(from) == 0) jump(to);
  }

  // This can't be in the function that has the __builtin_setjmp().
  [[RAFTKV_SWITCHES_STACKS]] void jump(Context& to) {
    if (entered_) __builtin_longjmp(to, 1);
    entered_ = true;
    starting_fiber_ = this;
    ucontext_t first;
    getcontext(&first);
    first.uc_link = nullptr;
    first.uc_stack = {.ss_sp = stack_, .ss_flags = 0, .ss_size = kStackBytes};
    makecontext(&first, run, 0);
    setcontext(&first);
  }

  void finish_stack_switch([[maybe_unused]] void* fake_stack) {
#ifdef __SANITIZE_ADDRESS__
    __sanitizer_finish_switch_fiber(fake_stack, &other_stack_, &other_stack_bytes_);
#endif
  }

  // Passes `this` to run(), because makecontext() can't pass a pointer argument.
  static inline thread_local Fiber* starting_fiber_ = nullptr;

  std::function<void()> work_;
  void* stack_ = nullptr;
  bool entered_ = false;  // run() has begun
  Context caller_context_{};
  Context fiber_context_{};
  // For ASan and TSan: the stack (the fiber's or its caller's) that is not running now.
  [[maybe_unused]] const void* other_stack_ = nullptr;
  [[maybe_unused]] size_t other_stack_bytes_ = 0;
  [[maybe_unused]] void* other_fiber_ = nullptr;
};

}  // namespace raftkv
