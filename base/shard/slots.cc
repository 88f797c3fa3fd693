#include "base/shard/slots.h"

#include <array>

#include "base/parse_number.h"

namespace raftkv {
namespace {

constexpr uint16_t kPolynomial = 0x1021;  // CRC-16/XMODEM: no reflection, initial value 0

// [n][byte]: the CRC of `byte`, followed by n zero bytes.
constexpr auto kCrcTables = [] {
  std::array<std::array<uint16_t, 256>, 4> tables{};
  for (unsigned byte = 0; byte < 256; ++byte) {
    auto crc = static_cast<uint16_t>(byte << 8);
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit) {
        crc = static_cast<uint16_t>(crc & 0x8000 ? (crc << 1) ^ kPolynomial : crc << 1);
      }
      table[byte] = crc;
    }
  }
  return tables;
}();

// CRC-16, four bytes per step (slicing-by-4). Speed matters: the hash slot is computed for each
// reply that waits for a commit, in case that reply becomes a MOVED redirect.
uint16_t crc16(std::string_view bytes) {
  const auto& t = kCrcTables;
  const auto at = [&bytes](size_t i) { return static_cast<uint8_t>(bytes[i]); };
  uint16_t crc = 0;
  for (; bytes.size() >= 4; bytes.remove_prefix(4)) {
    crc = t[3][(crc >> 8) ^ at(0)] ^ t[2][(crc & 0xff) ^ at(1)] ^ t[1][at(2)] ^ t[0][at(3)];
  }
  for (; !bytes.empty(); bytes.remove_prefix(1)) {
    crc = static_cast<uint16_t>((crc << 8) ^ t[0][(crc >> 8) ^ at(0)]);
  }
  return crc;
}

}  // namespace

std::string_view hash_tag_or_key(std::string_view key) {
  const size_t open = key.find('{');
  if (open == std::string_view::npos) return key;
  const size_t close = key.find('}', open + 1);
  if (close == std::string_view::npos || close == open + 1) return key;
  return key.substr(open + 1, close - open - 1);
}

uint16_t key_slot(std::string_view key) {
  return crc16(hash_tag_or_key(key)) % kSlotCount;
}

Result<SlotSet> SlotSet::parse(std::string_view text) {
  SlotSet slots;
  for (bool more = !text.empty(); more;) {
    const size_t comma = text.find(',');
    const std::string_view part = text.substr(0, comma);
    more = comma != std::string_view::npos;
    text.remove_prefix(more ? comma + 1 : 0);
    const size_t dash = part.find('-');
    SlotRange range;
    if (!parse_number(part.substr(0, dash), range.first) ||
        !parse_number(part.substr(dash == std::string_view::npos ? 0 : dash + 1), range.last) ||
        range.first > range.last || range.last >= kSlotCount) {
      return std::unexpected("invalid slot range '" + std::string(part.substr(0, 40)) +
                             "'; slots must be between 0 and 16383 (example: 0-99,200)");
    }
    for (uint32_t slot = range.first; slot <= range.last; ++slot) {
      if (slots.bits_[slot]) {
        return std::unexpected("slot " + std::to_string(slot) + " is specified more than once");
      }
      slots.bits_[slot] = true;
    }
  }
  return slots;
}

void SlotSet::add(SlotRange range) {
  for (uint32_t slot = range.first; slot <= range.last; ++slot) bits_[slot] = true;
}

std::vector<SlotRange> SlotSet::ranges() const {
  std::vector<SlotRange> ranges;
  const Bits absent = ~bits_;
  for (size_t first = bits_._Find_first(); first < kSlotCount;) {
    const size_t end = absent._Find_next(first);
    ranges.push_back({static_cast<uint16_t>(first), static_cast<uint16_t>(end - 1)});
    first = bits_._Find_next(end);
  }
  return ranges;
}

std::string SlotSet::text(char separator) const {
  std::string text;
  for (const SlotRange& range : ranges()) {
    if (!text.empty()) text += separator;
    text += std::to_string(range.first);
    if (range.last != range.first) text += '-' + std::to_string(range.last);
  }
  return text;
}

}  // namespace raftkv
