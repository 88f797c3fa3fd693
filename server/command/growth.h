// How much memory a write may need on every replica, estimated before the write enters the log. An
// entry that needs more memory than there is would end all replicas, and end them again at each
// start.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "server/command/table/command.h"

namespace raftkv::server {

struct Growth {
  // Whether the write runs beyond the limit of memory.
  enum class Need : uint8_t {
    kNothing,  // it runs: it only frees memory
    kLittle,   // it runs as long as there is any memory, since Redis never refuses it
    kMemory,   // it is refused
  };

  // Whether `bytes` is still right if other writes are applied first. Nobody estimates what those
  // do to a value: if they may make `bytes` wrong, the write is rehearsed (write_batches.h).
  enum class Holds : uint8_t {
    kAlways,       // it follows from the arguments
    kUnlessMoved,  // it counts on the room that a string has, as for SETRANGE
    kNow,          // the write multiplies a value, as COPY does
  };

  Need need = Need::kNothing;
  size_t bytes = 0;  // that the write may add at most
  Holds holds = Holds::kAlways;
  bool moves = false;    // it may take a value from its key, or give it to another key
  bool guessed = false;  // of a transaction: its own writes may make `bytes` wrong

  // Whether `bytes` is right after other writes. `moved`: one of them `moves`.
  bool holds_after_writes(bool moved) const {
    return holds == Holds::kAlways || (holds == Holds::kUnlessMoved && !moved);
  }

  // The growth by both writes together.
  Growth& operator+=(const Growth& other) {
    need = std::max(need, other.need);
    bytes += other.bytes;
    holds = std::max(holds, other.holds);
    moves = moves || other.moves;
    return *this;
  }
};

struct GrowthFacts {
  const data::Databases& databases;
  uint32_t database = 0;  // where the write runs
  const data::Keyspace& keyspace = databases.at(database);
};

// The growth by a call of `spec`, or by the command that the call carries. `encoded_bytes`: the
// size of its arguments in the log.
Growth growth_of(const CommandSpec& spec, Args args, size_t encoded_bytes,
                 const GrowthFacts& facts);

// Functions for CommandSpec::growth. `bytes` of their results do not include the arguments.
namespace growth {

Growth of_arguments(const GrowthFacts& facts, Args args);  // nothing but the arguments
Growth of_append(const GrowthFacts& facts, Args args);
Growth of_setrange(const GrowthFacts& facts, Args args);
Growth of_incrbyfloat(const GrowthFacts& facts, Args args);
Growth of_copy(const GrowthFacts& facts, Args args);
// For commands that combine the sets that they read, and store the result. At most it is as large
// as all of them together (union), as the smallest (intersection), or as the first (part).
Growth of_union(const GrowthFacts& facts, Args args);
Growth of_intersection(const GrowthFacts& facts, Args args);
Growth of_part(const GrowthFacts& facts, Args args);
Growth of_moving(const GrowthFacts& facts, Args args);  // RENAME, MOVE, SWAPDB
Growth of_restore(const GrowthFacts& facts, Args args);

}  // namespace growth
}  // namespace raftkv::server
