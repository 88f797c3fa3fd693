// BITFIELD: integers of any width at any bit offset of a string.

#include <algorithm>
#include <array>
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

// Reads a type and an offset.
Field read_field(ArgReader& in) {
  const std::string_view type = in.word();
  const bool is_signed = type.starts_with('i');
  const bool has_prefix = is_signed || type.starts_with('u');
  const int64_t bits = has_prefix ? parse_integer(type.substr(1)).value_or(0) : 0;
  if (bits < 1 || bits > (is_signed ? 64 : 63)) in.fail(kBadType);
  return {read_bit_offset(in, bits), static_cast<unsigned>(bits), is_signed};
}

BitfieldOps read_bitfield_ops(ArgReader& in) {
  using enum BitfieldOp::Kind;
  constexpr Keyword<BitfieldOp::Kind> kWrites[] = {{"SET", kSet}, {"INCRBY", kAdd}};
  constexpr Keyword<Overflow> kOverflowPolicies[] = {
      {"WRAP", Overflow::kWrap}, {"SAT", Overflow::kSaturate}, {"FAIL", Overflow::kFail}};
  BitfieldOps steps;
  Overflow overflow = Overflow::kWrap;
  while (in.more()) {
    if (in.option("OVERFLOW", 1)) {
      overflow = in.choice(kOverflowPolicies, "ERR Invalid OVERFLOW type specified");
    } else if (in.option("GET", 2)) {
      steps.push_back({kGet, overflow, read_field(in)});
    } else if (const auto kind = in.keyword(kWrites, 3)) {
      const Field field = read_field(in);
      if (field.last_bit() >= kBitsMax) in.fail(kBadBitOffset);
      steps.push_back({*kind, overflow, field, in.integer()});
    } else {
      in.fail(kSyntaxError);
    }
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
  ArgReader in(context.args, 2);
  const BitfieldOps steps = read_bitfield_ops(in);
  const uint64_t bytes = bytes_needed(steps);
  if (bytes > 0 && !may_write) in.fail("ERR BITFIELD_RO only supports the GET subcommand");
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = bytes > 0 ? lookup_write(context, key) : lookup_read(context, key);
  if (!string_or_reply(context, entry)) return;
  bool grows = false;
  if (bytes > 0) {
    // Extend the string to cover all written fields, even if OVERFLOW FAIL skips every write.
    grows = entry == nullptr || data::string_length(*entry) < bytes;
    if (entry == nullptr) context.notify(EventClass::kNew, "new", key);
    context.keyspace.write_range(key, grows ? bytes - 1 : 0, std::string_view("", grows ? 1 : 0));
  }
  context.reply.array(steps.size());
  bool changed = false;
  for (const BitfieldOp& step : steps)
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
