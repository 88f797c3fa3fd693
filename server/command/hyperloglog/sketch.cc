#include "server/command/hyperloglog/sketch.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <span>

#include "base/math/murmur_hash.h"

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

// Sixteen registers are converted at a time, eight in each word. They have 12 bytes when packed.
using Words = uint64_t __attribute__((vector_size(16)));
using Bytes = uint8_t __attribute__((vector_size(16)));
constexpr size_t kPackedWordBytes = 6;
static_assert(std::endian::native == std::endian::little);

void merge_dense(std::string_view bytes, Registers& registers) {
  // Each word is read with the two bytes before it, so that the last one ends with the string.
  const char* from = bytes.data() + kHeaderBytes - 2;
  for (size_t index = 0; index < kRegisters; index += sizeof(Bytes), from += 2 * kPackedWordBytes) {
    uint64_t first = 0;
    uint64_t second = 0;
    std::memcpy(&first, from, sizeof first);
    std::memcpy(&second, from + kPackedWordBytes, sizeof second);
    Words words = {first, second};
    words = (words >> 16 & 0x0000'0000'00FF'FFFF) | (words >> 8 & 0x00FF'FFFF'0000'0000);
    words = (words & 0x0000'0FFF'0000'0FFF) | (words << 4 & 0x0FFF'0000'0FFF'0000);
    words = (words & 0x003F'003F'003F'003F) | (words << 2 & 0x3F00'3F00'3F00'3F00);
    const auto found = std::bit_cast<Bytes>(words);
    Bytes highest;
    std::memcpy(&highest, &registers[index], sizeof highest);
    highest = highest > found ? highest : found;
    std::memcpy(&registers[index], &highest, sizeof highest);
  }
}

void set_dense_registers(std::string& bytes, const Registers& registers) {
  char* to = bytes.data() + kHeaderBytes;
  for (size_t index = 0; index < kRegisters; index += sizeof(Bytes), to += 2 * kPackedWordBytes) {
    Words words;
    std::memcpy(&words, &registers[index], sizeof words);
    words = (words & 0x003F'003F'003F'003F) | (words >> 2 & 0x0FC0'0FC0'0FC0'0FC0);
    words = (words & 0x0000'0FFF'0000'0FFF) | (words >> 4 & 0x00FF'F000'00FF'F000);
    words = (words & 0x0000'0000'00FF'FFFF) | (words >> 8 & 0x0000'FFFF'FF00'0000);
    const uint64_t head = words[0] | words[1] << 48;
    const auto tail = static_cast<uint32_t>(words[1] >> 16);
    std::memcpy(to, &head, sizeof head);
    std::memcpy(to + sizeof head, &tail, sizeof tail);
  }
}

// --- sparse runs -----------------------------------------------------------------------------

struct Run {
  uint8_t value = 0;
  size_t length = 0;
  size_t bytes = 0;  // encoded size; 0: the string ends within the run
};

inline Run run_at(std::string_view bytes, size_t at) {
  const uint8_t head = byte_at(bytes, at);
  if (head >> 6 != 1) [[likely]] {
    // Values and zeros alternate too irregularly for a branch.
    const unsigned is_value = head >> 7;
    return {static_cast<uint8_t>(is_value * ((head >> 2 & 0x1Fu) + 1)),
            (head & 0x3Fu >> 4 * is_value) + 1, 1};
  }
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
  const uint64_t count = load_fixed<uint64_t>(bytes.data() + kCachedCountOffset);
  return count >> 63 ? std::nullopt : std::optional(count);
}

bool merge(std::string_view bytes, Registers& registers) {
  if (is_dense(bytes)) {
    merge_dense(bytes, registers);
    return true;
  }
  size_t index = 0;
  for (size_t at = kHeaderBytes; at < bytes.size();) {
    const Run run = run_at(bytes, at);
    if (run.bytes == 0 || run.length > kRegisters - index) return false;
    registers[index] = std::max(registers[index], run.value);
    if (run.value * (run.length - 1) != 0) [[unlikely]] {
      for (uint8_t& found : std::span(registers).subspan(index, run.length)) {
        found = std::max(found, run.value);
      }
    }
    index += run.length;
    at += run.bytes;
  }
  return index == kRegisters;
}

bool covers(std::string_view bytes, RegisterUpdate update) {
  if (is_dense(bytes)) return dense_register(bytes, update.index) >= update.value;
  size_t end = 0;
  for (size_t at = kHeaderBytes; at < bytes.size();) {
    const Run run = run_at(bytes, at);
    if (run.bytes == 0) break;
    end += run.length;
    if (end > update.index) return run.value >= update.value;
    at += run.bytes;
  }
  return false;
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
  constexpr uint64_t kSeedOfRedis = 0xADC83B19;
  const uint64_t hash = murmur_hash(element, kSeedOfRedis);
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
  std::optional<Sketch> sketch(std::in_place);
  sketch->bytes_ = bytes;
  if (!is_dense(bytes) && !merge(bytes, sketch->registers_)) sketch.reset();
  return sketch;
}

void Sketch::raise_to(const Registers& registers) {
  constexpr size_t kBlock = 32;
  for (size_t first = 0; first < kRegisters && !is_dense(bytes_); first += kBlock) {
    if (std::memcmp(&registers[first], &registers_[first], kBlock) == 0) continue;
    for (size_t index = first; index < first + kBlock; ++index) raise({index, registers[index]});
  }
  if (is_dense(bytes_)) set_dense_registers(bytes_, registers);
}

void Sketch::make_dense() {
  if (is_dense(bytes_)) return;
  bytes_.resize(kHeaderBytes);
  bytes_[kEncodingAt] = kDense;
  bytes_.resize(kDenseBytes);
  set_dense_registers(bytes_, registers_);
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
