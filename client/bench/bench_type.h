// The commands with which the bench writes and reads each type of value.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "client/reply.h"

namespace raftkv::client {

// The words of a command. A word that begins with '$' stands for one of the BenchOperands.
using BenchPattern = std::vector<std::string_view>;

struct BenchType {
  std::string_view name;
  std::string_view key_prefix;  // keeps the keys of runs with different types apart
  BenchPattern write;
  BenchPattern read;
  BenchPattern removal = {};  // half of the writes, if `write` alone would add data without end
};

struct BenchOperands {
  std::string_view key;
  std::string_view value;
  uint64_t element = 0;   // the number of a field, member or bit
  uint64_t elements = 1;  // at most in one key
  uint64_t position = 0;  // any number; gives a score or a longitude
};

// Returns the values of --type. The first is the default, "string".
std::span<const BenchType> bench_types();

// Builds a command in `args`, reusing its memory: `pattern` with its '$' words replaced.
void expand_pattern(const BenchPattern& pattern, const BenchOperands& operands,
                    std::vector<std::string>& args);

// True if `reply` to the type's read reflects `written`, the only write to its key.
bool reply_shows_write(const Reply& reply, const BenchOperands& written);

}  // namespace raftkv::client
