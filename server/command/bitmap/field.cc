// BITFIELD: integers of any width at any bit offset of a string.

#include <algorithm>
#include <array>
#include <expected>
#include <limits>
#include <vector>

#include "server/command/args/args.h"
#include "server/command/bitmap/bit_offset.h"
#include "server/command/bitmap/handlers.h"

namespace raftkv::server::bitmap {
namespace {

using data::Keyspace;
using Wide = __int128;  // holds the sum of any two numbers of 64 bits

constexpr char kBadType[] =
    "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 "
    "is.";

struct Field {
  uint64_t offset = 0;
  unsigned bits = 0;
  bool is_signed = false;

  uint64_t last_bit() const { return offset + bits - 1; }
  Wide lowest() const { return is_signed ? -(Wide{1} << (bits - 1)) : 0; }
  Wide highest() const { return (Wide{1} << (is_signed ? bits - 1 : bits)) - 1; }
  // The number that the field has if these bits are written to it.
  Wide value_from_bits(uint64_t raw) const {
    const Wide cut = raw & ((Wide{1} << bits) - 1);
    return cut > highest() ? cut - (Wide{1} << bits) : cut;
  }
};

enum class Overflow : uint8_t { kWrap, kSaturate, kFail };

struct BitfieldOp {
  enum class Kind : uint8_t { kGet, kSet, kAdd } kind = Kind::kGet;
  Overflow overflow = Overflow::kWrap;
  Field field;
  int64_t number = 0;
};

using BitfieldOps = std::vector<BitfieldOp>;

std::optional<Field> parse_type(std::string_view text) {
  if (!text.starts_with('i') && !text.starts_with('u')) return std::nullopt;
  const bool is_signed = text[0] == 'i';
  const std::optional<int64_t> bits = parse_integer(text.substr(1));
  if (!bits || *bits < 1 || *bits > (is_signed ? 64 : 63)) return std::nullopt;
  return Field{.bits = static_cast<unsigned>(*bits), .is_signed = is_signed};
}

std::optional<Overflow> parse_overflow(std::string_view word) {
  if (same_word(word, "WRAP")) return Overflow::kWrap;
  if (same_word(word, "SAT")) return Overflow::kSaturate;
  if (same_word(word, "FAIL")) return Overflow::kFail;
  return std::nullopt;
}

std::optional<BitfieldOp::Kind> parse_op_kind(std::string_view word, size_t words_left) {
  if (words_left >= 2 && same_word(word, "GET")) return BitfieldOp::Kind::kGet;
  if (words_left >= 3 && same_word(word, "SET")) return BitfieldOp::Kind::kSet;
  if (words_left >= 3 && same_word(word, "INCRBY")) return BitfieldOp::Kind::kAdd;
  return std::nullopt;
}

// Parses BITFIELD's GET, SET and INCRBY operations. Returns them, or the error message.
std::expected<BitfieldOps, const char*> parse_bitfield_ops(Args words) {
  BitfieldOps steps;
  Overflow overflow = Overflow::kWrap;
  while (!words.empty()) {
    if (words.size() > 1 && same_word(words[0], "OVERFLOW")) {
      const auto given = parse_overflow(words[1]);
      if (!given) return std::unexpected("ERR Invalid OVERFLOW type specified");
      overflow = *given;
      words = words.subspan(2);
      continue;
    }
    const auto kind = parse_op_kind(words[0], words.size() - 1);
    if (!kind) return std::unexpected(kSyntaxError);
    std::optional<Field> field = parse_type(words[1]);
    if (!field) return std::unexpected(kBadType);
    const auto offset = parse_bit_offset(words[2], field->bits);
    if (!offset) return std::unexpected(kBadBitOffset);
    field->offset = *offset;
    BitfieldOp step{.kind = *kind, .overflow = overflow, .field = *field};
    if (step.kind != BitfieldOp::Kind::kGet) {
      if (field->last_bit() >= kBitsMax) return std::unexpected(kBadBitOffset);
      const auto number = parse_integer(words[3]);
      if (!number) return std::unexpected(kNotAnInteger);
      step.number = *number;
    }
    steps.push_back(step);
    words = words.subspan(step.kind == BitfieldOp::Kind::kGet ? 3 : 4);
  }
  return steps;
}

// The length that the string must have for all writes. 0 if there are none.
uint64_t bytes_needed(const BitfieldOps& steps) {
  uint64_t bytes = 0;
  for (const BitfieldOp& step : steps) {
    if (step.kind != BitfieldOp::Kind::kGet) bytes = std::max(bytes, step.field.last_bit() / 8 + 1);
  }
  return bytes;
}

// The bytes that contain a field, at most 9, as one number.
class FieldBytes {
 public:
  FieldBytes(std::string_view string, const Field& field)
      : first_(field.offset / 8), size_(field.last_bit() / 8 - first_ + 1) {
    for (uint64_t at = first_; at < first_ + size_; ++at) {
      bits_ = bits_ << 8 | (at < string.size() ? static_cast<uint8_t>(string[at]) : 0);
    }
    trailing_bits_ = static_cast<unsigned>(8 * size_ - field.offset % 8 - field.bits);
  }

  uint64_t get() const { return static_cast<uint64_t>(bits_ >> trailing_bits_); }
  void set(const Field& field, uint64_t raw) {
    const Bits mask = ((Bits{1} << field.bits) - 1) << trailing_bits_;
    bits_ = (bits_ & ~mask) | (Bits{raw} << trailing_bits_ & mask);
  }
  void write_to(Keyspace& keyspace, std::string_view key) const {
    std::array<char, 9> bytes;
    for (size_t i = 0; i < size_; ++i) {
      bytes[i] = static_cast<char>(bits_ >> 8 * (size_ - 1 - i) & 0xFF);
    }
    keyspace.write_range(key, first_, {bytes.data(), size_});
  }

 private:
  using Bits = unsigned __int128;
  uint64_t first_;
  uint64_t size_;
  unsigned trailing_bits_ = 0;  // bits after the field
  Bits bits_ = 0;
};

// The number to write, after handling an overflow. Nothing if the field must stay unchanged.
std::optional<Wide> apply_overflow_policy(const BitfieldOp& step, Wide number) {
  const Field& field = step.field;
  if (number >= field.lowest() && number <= field.highest()) return number;
  if (step.overflow == Overflow::kFail) return std::nullopt;
  if (step.overflow == Overflow::kWrap) return field.value_from_bits(static_cast<uint64_t>(number));
  // SET's value may be so negative that highest() minus the value overflows int64_t. Redis then
  // saturates to the field's maximum instead of its minimum, and so does this code.
  constexpr Wide kFarthest = std::numeric_limits<int64_t>::max();
  const bool seems_large = step.kind == BitfieldOp::Kind::kSet && field.bits < 64 &&
                           field.highest() - number > kFarthest;
  return number > field.highest() || seems_large ? field.highest() : field.lowest();
}

// Executes one GET, SET or INCRBY and replies. `grows`: this BITFIELD call has lengthened the
// string. True if the step counts as a change, for the keyspace notification.
bool run_bitfield_op(DataContext& context, std::string_view key, const BitfieldOp& step,
                     bool grows) {
  data::IntBuffer buffer;
  const data::Entry* entry = context.keyspace.find(key, context.clock);
  const std::string_view string = entry != nullptr ? data::string_of(*entry, buffer) : "";
  FieldBytes window(string, step.field);
  const Wide old = step.field.value_from_bits(window.get());
  if (step.kind == BitfieldOp::Kind::kGet) {
    context.reply.integer(static_cast<int64_t>(old));
    return false;
  }
  const bool adds = step.kind == BitfieldOp::Kind::kAdd;
  // For an unsigned field, Redis treats a negative number as too large.
  const Wide given = step.field.is_signed ? Wide{step.number} : static_cast<uint64_t>(step.number);
  const std::optional<Wide> number = apply_overflow_policy(step, adds ? old + step.number : given);
  if (!number) {
    context.reply.null();
    return false;
  }
  window.set(step.field, static_cast<uint64_t>(*number));
  window.write_to(context.keyspace, key);
  context.reply.integer(static_cast<int64_t>(adds ? *number : old));
  return grows || *number != old;
}

void run_bitfield_command(DataContext& context, bool may_write) {
  const std::string_view key = context.args[1];
  const auto steps = parse_bitfield_ops(context.args.subspan(2));
  if (!steps) return context.reply.error(steps.error());
  const uint64_t bytes = bytes_needed(*steps);
  if (bytes > 0 && !may_write) {
    return context.reply.error("ERR BITFIELD_RO only supports the GET subcommand");
  }
  const data::Entry* entry = bytes > 0 ? lookup_write(context, key) : lookup_read(context, key);
  if (!string_or_reply(context, entry)) return;
  bool grows = false;
  if (bytes > 0) {
    // Extend the string to cover all written fields, even if OVERFLOW FAIL skips every write.
    grows = entry == nullptr || data::string_length(*entry) < bytes;
    if (entry == nullptr) context.notify(EventClass::kNew, "new", key);
    context.keyspace.write_range(key, grows ? bytes - 1 : 0, std::string_view("", grows ? 1 : 0));
  }
  context.reply.array(steps->size());
  bool changed = false;
  for (const BitfieldOp& step : *steps)
    changed = run_bitfield_op(context, key, step, grows) || changed;
  if (changed) context.notify(EventClass::kString, "setbit", key);
}

}  // namespace

void bitfield(DataContext& context) {
  run_bitfield_command(context, true);
}
void bitfield_ro(DataContext& context) {
  run_bitfield_command(context, false);
}

}  // namespace raftkv::server::bitmap
