// Records what clients saw, for the later checks: one JSON object in each line
// (docs/internals/chaos.md explains the fields). Times are of CLOCK_MONOTONIC, which is the same
// for all processes of a machine.
#pragma once

#include <cstdint>
#include <cstdio>
#include <mutex>
#include <nlohmann/json.hpp>
#include <string>

namespace raftkv::chaos {

int64_t now_ns();

enum class Outcome : uint8_t {
  kDone,
  kNotDone,  // it surely had no effect
  kUnknown,
};

// Thread-safe. Each line is written at once, so that a killed process leaves all that it knew.
class History {
 public:
  // Ends the process if the file can't be written.
  explicit History(const std::string& path);
  ~History();
  History(const History&) = delete;
  History& operator=(const History&) = delete;

  // `fields` describe the operation. This function adds when and how it ended. `error` says why it
  // failed.
  void record(nlohmann::json fields, int64_t call, Outcome outcome, const std::string& error = "");

 private:
  std::mutex mutex_;
  std::FILE* file_;
};

}  // namespace raftkv::chaos
