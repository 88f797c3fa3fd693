// Receives the progress, warnings and results of a long-running tool.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

namespace raftkv::client {

// Not thread-safe; see for_shard().
class Reporter {
 public:
  virtual ~Reporter() = default;

  // Replaces the previous text. Frequent updates may be dropped, unless they are `important`.
  virtual void progress(const std::string& text, bool important = false) = 0;
  // A warning that has been given before is dropped.
  virtual void warn(const std::string& text) = 0;
  virtual void result(const std::string& text) = 0;
  // A reporter whose lines name the shard. Several of them may be used by different threads.
  virtual std::unique_ptr<Reporter> for_shard(uint32_t shard) = 0;
};

}  // namespace raftkv::client
