#include "server/command/hyperloglog/sketch.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <span>

namespace raftkv::server::hyperloglog {
namespace {

constexpr std::string_view kMagic = "HYLL";
constexpr size_t kEncodingAt = 4;
constexpr size_t kCachedCountOffset = 8;
constexpr char kDense = 0;
constexpr char kSparse = 1;
// The highest bit of the count says that it is outdated.
constexpr uint8_t kStaleCountBit = 0x80;

// Redis's default for hll-sparse-max-bytes.
constexpr size_t kSparseBytesMax = 3000;
constexpr uint8_t kSparseValueMax = 32;

uint8_t byte_at(std::string_view bytes, size_t at) {
  return static_cast<uint8_t>(bytes[at]);
}

// --- dense registers -------------------------------------------------------------------------

struct DenseOffset {
  explicit DenseOffset(size_t index) : byte(kHeaderBytes + index * 6 / 8), shift(index * 6 % 8) {}
  bool spans_two_bytes() const { return shift > 2; }  // into the next byte

  size_t byte;
  size_t shift;
};

uint8_t dense_register(std::string_view bytes, size_t index) {
  const DenseOffset at(index);
  unsigned bits = byte_at(bytes, at.byte) >> at.shift;
  if (at.spans_two_bytes())
    bits |= static_cast<unsigned>(byte_at(bytes, at.byte + 1)) << (8 - at.shift);
  return bits & 0x3F;
}

void set_dense_register(std::string& bytes, RegisterUpdate update) {
  const DenseOffset at(update.index);
  const auto put = [&](size_t byte, unsigned mask, unsigned value) {
    bytes[byte] = static_cast<char>((byte_at(bytes, byte) & ~mask) | (value & mask));
  };
  put(at.byte, 0x3Fu << at.shift & 0xFF, static_cast<unsigned>(update.value) << at.shift);
  if (at.spans_two_bytes())
    put(at.byte + 1, 0x3Fu >> (8 - at.shift), update.value >> (8 - at.shift));
}

// --- sparse runs -----------------------------------------------------------------------------

struct Run {
  uint8_t value = 0;
  size_t length = 0;
  size_t bytes = 0;  // encoded size; 0: the string ends within the run
};

Run run_at(std::string_view bytes, size_t at) {
  const uint8_t head = byte_at(bytes, at);
  if (head & 0x80) {
    return {static_cast<uint8_t>((head >> 2 & 0x1F) + 1), (head & 3u) + 1, 1};
  }
  if ((head & 0x40) == 0) return {0, (head & 0x3Fu) + 1, 1};
  if (at + 1 == bytes.size()) return {};
  return {0, ((head & 0x3Fu) << 8 | byte_at(bytes, at + 1)) + 1, 2};
}

void append_run(std::string& runs, uint8_t value, size_t length) {
  constexpr size_t kShortMax = 64;
  if (length == 0) return;
  const size_t rest = length - 1;
  if (value > 0) {
    runs += static_cast<char>(0x80u | (value - 1u) << 2 | rest);
  } else if (length <= kShortMax) {
    runs += static_cast<char>(rest);
  } else {
    runs += static_cast<char>(0x40u | rest >> 8);
    runs += static_cast<char>(rest);
  }
}

uint64_t word_at(std::string_view bytes) {
  uint64_t word = 0;
  for (size_t i = 0; i < std::min<size_t>(bytes.size(), 8); ++i) {
    word |= uint64_t{byte_at(bytes, i)} << 8 * i;
  }
  return word;
}

// MurmurHash64A, with the seed that Redis gives it.
uint64_t hash_of(std::string_view element) {
  constexpr uint64_t kFactor = 0xC6A4A7935BD1E995;
  constexpr uint64_t kSeed = 0xADC83B19;
  constexpr int kShift = 47;
  uint64_t hash = kSeed ^ element.size() * kFactor;
  for (; element.size() >= 8; element.remove_prefix(8)) {
    uint64_t word = word_at(element) * kFactor;
    word ^= word >> kShift;
    hash = (hash ^ word * kFactor) * kFactor;
  }
  if (!element.empty()) hash = (hash ^ word_at(element)) * kFactor;
  hash ^= hash >> kShift;
  hash *= kFactor;
  return hash ^ hash >> kShift;
}

}  // namespace

bool is_sketch(std::string_view bytes) {
  if (bytes.size() < kHeaderBytes || !bytes.starts_with(kMagic)) return false;
  if (bytes[kEncodingAt] == kSparse) return true;
  return bytes[kEncodingAt] == kDense && bytes.size() == kDenseBytes;
}

bool is_dense(std::string_view bytes) {
  return bytes[kEncodingAt] == kDense;
}

std::optional<uint64_t> cached_count(std::string_view bytes) {
  const uint64_t count = word_at(bytes.substr(kCachedCountOffset));
  return count >> 63 ? std::nullopt : std::optional(count);
}

bool merge(std::string_view bytes, Registers& registers) {
  if (is_dense(bytes)) {
    for (size_t index = 0; index < kRegisters; ++index) {
      registers[index] = std::max(registers[index], dense_register(bytes, index));
    }
    return true;
  }
  size_t index = 0;
  for (size_t at = kHeaderBytes; at < bytes.size();) {
    const Run run = run_at(bytes, at);
    if (run.bytes == 0 || run.length > kRegisters - index) return false;
    if (run.value > 0) {
      for (uint8_t& found : std::span(registers).subspan(index, run.length)) {
        found = std::max(found, run.value);
      }
    }
    index += run.length;
    at += run.bytes;
  }
  return index == kRegisters;
}

std::string runs_text(std::string_view bytes) {
  std::string text;
  for (size_t at = kHeaderBytes; at < bytes.size();) {
    const Run run = run_at(bytes, at);
    if (run.bytes == 0) break;
    if (!text.empty()) text += ' ';
    if (run.value > 0) {
      text += fmt::format("v:{},{}", run.value, run.length);
    } else {
      text += fmt::format("{}:{}", run.bytes == 1 ? 'z' : 'Z', run.length);
    }
    at += run.bytes;
  }
  return text;
}

RegisterUpdate register_update_of(std::string_view element) {
  constexpr int kIndexBits = std::countr_zero(kRegisters);
  const uint64_t hash = hash_of(element);
  // Counts the trailing zeros of the hash without its index bits. A sentinel bit bounds the count.
  const uint64_t rest = hash >> kIndexBits | uint64_t{1} << (64 - kIndexBits);
  return {hash % kRegisters, static_cast<uint8_t>(std::countr_zero(rest) + 1)};
}

Sketch::Sketch() : bytes_(kMagic) {
  bytes_.resize(kHeaderBytes);
  bytes_[kEncodingAt] = kSparse;
  append_run(bytes_, 0, kRegisters);
}

std::optional<Sketch> Sketch::read(std::string_view bytes) {
  Sketch sketch;
  if (!is_dense(bytes) && !merge(bytes, sketch.registers_)) return std::nullopt;
  sketch.bytes_ = bytes;
  return sketch;
}

void Sketch::make_dense() {
  if (is_dense(bytes_)) return;
  bytes_.resize(kHeaderBytes);
  bytes_[kEncodingAt] = kDense;
  bytes_.resize(kDenseBytes);
  for (size_t index = 0; index < kRegisters; ++index) {
    if (registers_[index] > 0) set_dense_register(bytes_, {index, registers_[index]});
  }
}

void Sketch::invalidate_count() {
  char& highest = bytes_[kHeaderBytes - 1];
  highest = static_cast<char>(static_cast<uint8_t>(highest) | kStaleCountBit);
}

bool Sketch::raise(RegisterUpdate update) {
  const bool dense = is_dense(bytes_);
  const uint8_t old = dense ? dense_register(bytes_, update.index) : registers_[update.index];
  if (old >= update.value) return false;
  if (dense) {
    set_dense_register(bytes_, update);
    return true;
  }
  registers_[update.index] = update.value;
  if (update.value > kSparseValueMax || !replace_run(update)) make_dense();
  return true;
}

// Sets a register in the sparse encoding by splitting the run that contains it. False, without a
// change, if the sketch would grow beyond kSparseBytesMax.
bool Sketch::replace_run(RegisterUpdate update) {
  size_t before = kHeaderBytes;
  size_t at = kHeaderBytes;
  size_t first = 0;
  Run run = run_at(bytes_, at);
  while (first + run.length <= update.index) {
    first += run.length;
    before = at;
    at += run.bytes;
    run = run_at(bytes_, at);
  }
  std::string parts;
  append_run(parts, run.value, update.index - first);
  append_run(parts, update.value, 1);
  append_run(parts, run.value, first + run.length - update.index - 1);
  if (parts.size() > run.bytes && bytes_.size() + parts.size() - run.bytes > kSparseBytesMax) {
    return false;
  }
  bytes_.replace(at, run.bytes, parts);
  join_runs(before);
  return true;
}

// Joins neighbouring runs of the same value. Like Redis, it stops after five steps, so that the
// bytes are the same.
void Sketch::join_runs(size_t from) {
  size_t at = from;
  for (int step = 0; step < 5 && at < bytes_.size(); ++step) {
    const Run run = run_at(bytes_, at);
    const Run next = at + run.bytes < bytes_.size() ? run_at(bytes_, at + run.bytes) : Run();
    constexpr size_t kLengthMax = 4;
    if (run.value > 0 && run.value == next.value && run.length + next.length <= kLengthMax) {
      std::string joined;
      append_run(joined, run.value, run.length + next.length);
      bytes_.replace(at, 2, joined);
    } else {
      at += run.bytes;
    }
  }
}

}  // namespace raftkv::server::hyperloglog
