// A HyperLogLog as a string of exactly the same bytes as in Redis, so that each can read the RDB
// files and DUMPs of the other:
//
//   "HYLL" | 0: dense, 1: sparse | 3 unused | 8 for a count that was computed before | registers
//
// There are 16384 registers. Dense ones take 6 bits each, the lowest bits of a byte first. Sparse
// ones are runs of equal registers:
//
//   00llllll            l + 1 zeros
//   01llllll llllllll   l + 1 zeros
//   1vvvvvll            l + 1 times v + 1
//
// A user may have written any bytes to the string by SET, so they must not be trusted.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace raftkv::server::hyperloglog {

inline constexpr size_t kRegisters = 16384;
using Registers = std::array<uint8_t, kRegisters>;

inline constexpr size_t kHeaderBytes = 16;
inline constexpr size_t kDenseBytes = kHeaderBytes + kRegisters * 6 / 8;

// True if the bytes claim to be a HyperLogLog. Sparse runs may still be damaged.
bool is_sketch(std::string_view bytes);
// The functions below need bytes for which is_sketch() is true.
bool is_dense(std::string_view bytes);
// The cardinality that Redis has cached in the header, unless registers have changed since.
std::optional<uint64_t> cached_count(std::string_view bytes);
// Raises each register to its value in `bytes`, if that is higher. False if the runs are damaged.
bool merge(std::string_view bytes, Registers& registers);

// The runs of a sparse sketch as text: "Z:8436 v:1,1 z:7". "v" is followed by value and length, "z"
// and "Z" (two bytes) by the length of a run of zeros.
std::string runs_text(std::string_view bytes);

// How many distinct elements were added, by the estimate of Otmar Ertl (arXiv:1702.01284).
uint64_t estimate(const Registers& registers);

// The effect of an element: it raises the register at `index` to `value`.
struct RegisterUpdate {
  size_t index = 0;
  uint8_t value = 0;
};
RegisterUpdate register_update_of(std::string_view element);

// True if the sketch has this value or a higher one. Reads no more of the runs than it must; false
// if those are damaged.
bool covers(std::string_view bytes, RegisterUpdate update);

// A sketch that is being changed.
class Sketch {
 public:
  Sketch();  // empty
  // Nothing if the runs are damaged. The bytes must be a sketch.
  static std::optional<Sketch> read(std::string_view bytes);

  // Raises a register to `update.value`. True if the register was lower, and so has changed.
  bool raise(RegisterUpdate update);
  // Raises each register to its value in `registers`, none of which may be lower than it is now.
  void raise_to(const Registers& registers);
  void make_dense();
  // Invalidates the cached cardinality. Call it after a change.
  void invalidate_count();

  std::string_view bytes() const { return bytes_; }

 private:
  bool replace_run(RegisterUpdate update);
  void join_runs(size_t from);

  std::string bytes_;
  Registers registers_{};  // decoded copy of a sparse sketch, to avoid searching its runs
};

}  // namespace raftkv::server::hyperloglog
