// Repeats a task in a child process, with a fault at another step each time (stepper.h).
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <functional>
#include <optional>
#include <sstream>
#include <string>
#include <vector>

#include "tests/crash_points/stepper.h"

namespace raftkv::test {

// The tests try every step, or every so many steps. With a sanitizer each life takes many times as
// long, and the files that a killed process leaves do not depend on sanitizers. So one step in ten
// is enough.
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
inline constexpr uint64_t kStride = 10;
#else
inline constexpr uint64_t kStride = 1;
#endif

inline constexpr char kChildDirectory[] = "RAFTKV_STEPS_CHILD_DIRECTORY";

// The exit codes of a child.
inline constexpr int kFinished = 50;
inline constexpr int kFinishedAfterRetry = 51;  // it has noticed a failure
inline constexpr int kGaveUp = 52;              // as the server does if its log fails

// Skips destructors and exit handlers, because a leak check can't run in a traced process.
[[noreturn]] inline void end_child(int code) {
  std::fflush(nullptr);
  ::_exit(testing::Test::HasFailure() ? 1 : code);
}

// In memory if there is room: syncs are fast there, and a killed process leaves the same files.
class Folder {
 public:
  Folder() {
    std::string pattern =
        std::filesystem::is_directory("/dev/shm") ? "/dev/shm/" : testing::TempDir();
    pattern += "steps_XXXXXX";
    if (::mkdtemp(pattern.data()) == nullptr) std::abort();
    path_ = pattern;
  }
  ~Folder() { std::filesystem::remove_all(path_); }
  Folder(const Folder&) = delete;
  Folder& operator=(const Folder&) = delete;

  const std::string& path() const { return path_; }

 private:
  std::string path_;
};

// The highest of the numbers that the child has said.
inline uint64_t acknowledged(const Life& life) {
  uint64_t highest = 0;
  std::istringstream numbers(life.said);
  for (uint64_t number = 0; numbers >> number;) highest = std::max(highest, number);
  return highest;
}

inline std::string lines(const std::vector<std::string>& steps) {
  std::string text;
  for (const std::string& step : steps) text += "\n  " + step;
  return text;
}

// Checks the directory that a life has left. `at` is empty for the undisturbed one.
using CheckLife = std::function<void(const std::string& directory, const Life& life,
                                     const std::optional<StepAt>& at)>;

// Runs the disabled test `child` on a copy of `original`.
inline Life live_once(const std::string& child, const Folder& original,
                      const std::optional<StepAt>& at, const CheckLife& check) {
  const Folder folder;
  std::filesystem::copy(original.path(), folder.path(), std::filesystem::copy_options::recursive);
  ::setenv(kChildDirectory, folder.path().c_str(), 1);
  ::unsetenv("GTEST_FILTER");
  ::unsetenv("GTEST_OUTPUT");
  const auto life = Stepper(folder.path(), at)
                        .run({"crash_points_test", "--gtest_filter=" + child,
                              "--gtest_also_run_disabled_tests", "--gtest_brief=1"});
  EXPECT_TRUE(life) << life.error();
  if (!life) return {};
  if (life->failed && at->fault != Fault::kShortWrite) {
    EXPECT_GE(life->exit_code, kFinished) << "the child failed";
  } else if (!life->killed) {
    EXPECT_EQ(life->exit_code, kFinished) << "the child failed";
  }
  if (!testing::Test::HasFailure()) check(folder.path(), *life, at);
  EXPECT_FALSE(testing::Test::HasFailure())
      << "the fault was at "
      << (at ? at->name + ", number " + std::to_string(at->occurrence) : "no step")
      << ", of:" << lines(life->steps);
  return *life;
}

// Returns the steps of the undisturbed life.
inline std::vector<std::string> at_every_step(Fault fault, const std::string& child,
                                              const Folder& original, const CheckLife& check) {
  const std::vector<std::string> steps = live_once(child, original, std::nullopt, check).steps;
  EXPECT_LT(steps.size(), 1000);
  for (size_t i = 0; i < steps.size() && !testing::Test::HasFailure(); i += kStride) {
    const auto here = steps.begin() + static_cast<std::ptrdiff_t>(i);
    const bool writes = here->starts_with("write ") || here->starts_with("pwrite64 ");
    if (fault == Fault::kShortWrite && !writes) continue;
    // In this life one of the log's threads may not get to this step. Then nothing happens.
    const long before = std::count(steps.begin(), here, *here);
    live_once(child, original, StepAt{*here, before + 1, fault}, check);
  }
  return steps;
}

// For tests with a Fault as their parameter.
inline auto failures() {
  return testing::Values(Fault::kIoError, Fault::kNoSpace, Fault::kShortWrite);
}
inline std::string failure_name(const testing::TestParamInfo<Fault>& info) {
  if (info.param == Fault::kShortWrite) return "ShortWrite";
  if (info.param == Fault::kNoQuota) return "NoQuota";
  return info.param == Fault::kIoError ? "IoError" : "NoSpace";
}

}  // namespace raftkv::test
