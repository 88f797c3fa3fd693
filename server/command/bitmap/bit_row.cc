#include "server/command/bitmap/bit_row.h"

#include <bit>
#include <cstring>

#include "server/command/bitmap/wide_vectors.h"

namespace raftkv::server::bitmap {
namespace {

uint64_t word_at(const char* bytes) {
  uint64_t word = 0;
  std::memcpy(&word, bytes, sizeof(word));
  return word;
}

// The number of set bits in each byte of the word, stored in that byte.
uint64_t popcount_per_byte(uint64_t word) {
  word -= word >> 1 & 0x5555555555555555;
  word = (word & 0x3333333333333333) + (word >> 2 & 0x3333333333333333);
  return (word + (word >> 4)) & 0x0F0F0F0F0F0F0F0F;
}

// count_words() counts the set bits of this many 64-bit words in a loop that the compiler
// vectorizes, since not every processor has POPCNT. Each per-byte sum must fit into a byte.
constexpr size_t kWordsPerPopcountBatch = 28;
static_assert(kWordsPerPopcountBatch * 8 < 256);

uint64_t count_words(const char* bytes) {
  uint64_t sums = 0;
  for (size_t i = 0; i < kWordsPerPopcountBatch; ++i)
    sums += popcount_per_byte(word_at(bytes + 8 * i));
  constexpr uint64_t kEvenBytes = 0x00FF00FF00FF00FF;
  const uint64_t pairs = (sums & kEvenBytes) + (sums >> 8 & kEvenBytes);
  return (pairs * 0x0001000100010001) >> 48;
}

uint64_t count_set_bits(std::string_view bytes) {
  constexpr size_t kStep = 8 * kWordsPerPopcountBatch;
  uint64_t count = 0;
  for (; bytes.size() >= kStep; bytes.remove_prefix(kStep)) count += count_words(bytes.data());
  for (const char byte : bytes) count += std::popcount(static_cast<uint8_t>(byte));
  return count;
}

}  // namespace

uint64_t count_bits(std::string_view row, BitRange range) {
  const uint64_t first = range.first / 8;
  const uint64_t last = range.last / 8;
  const auto before =
      static_cast<uint8_t>(static_cast<uint8_t>(row[first]) >> (8 - range.first % 8));
  const auto behind = static_cast<uint8_t>(static_cast<uint8_t>(row[last]) << (range.last % 8 + 1));
  const std::string_view bytes = row.substr(first, last - first + 1);
  return with_wide_vectors([bytes] { return count_set_bits(bytes); }) - std::popcount(before) -
         std::popcount(behind);
}

std::optional<uint64_t> find_bit(std::string_view row, BitRange range, bool set) {
  // XOR with this turns the wanted bits into ones.
  const uint64_t flip = set ? 0 : ~uint64_t{0};
  const auto wanted = [&](uint64_t byte) {
    return static_cast<uint8_t>(static_cast<uint8_t>(row[byte]) ^ flip);
  };
  const uint64_t last = range.last / 8;
  uint64_t byte = range.first / 8;
  auto found = static_cast<uint8_t>(wanted(byte) & 0xFF >> range.first % 8);
  while (found == 0 && ++byte <= last) {
    while (byte + 8 <= last && (word_at(row.data() + byte) ^ flip) == 0) byte += 8;
    found = wanted(byte);
  }
  if (found == 0) return std::nullopt;
  const uint64_t position = byte * 8 + static_cast<uint64_t>(std::countl_zero(found));
  return position <= range.last ? std::optional(position) : std::nullopt;
}

}  // namespace raftkv::server::bitmap
