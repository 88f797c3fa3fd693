// Redis's client-output-buffer-limit: how much output a client may leave unread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"

namespace raftkv::server {

struct OutputLimit {
  uint64_t hard_bytes = 0;  // 0: no limit
  uint64_t soft_bytes = 0;  // may be exceeded for soft_s seconds; 0: no limit
  uint64_t soft_s = 0;
};

// By client class; nullopt for a class that the parsed text did not name.
struct OutputLimits {
  std::optional<OutputLimit> normal;
  std::optional<OutputLimit> replica;  // only the hard limit counts: it bounds the backlog
  std::optional<OutputLimit> pubsub;

  // "normal 0 0 0 pubsub 32mb 8mb 60". The error is Redis's.
  static Result<OutputLimits> parse(std::string_view text);
  std::string text() const;
  // Takes the limits that `changes` has.
  void merge(const OutputLimits& changes);
};

inline constexpr OutputLimits kDefaultOutputLimits = {
    OutputLimit{}, OutputLimit{256 << 20, 64 << 20, 60}, OutputLimit{32 << 20, 8 << 20, 60}};

}  // namespace raftkv::server
