// Single bits: set, read, counted and looked for.

#include <algorithm>

#include "server/command/args/args.h"
#include "server/command/bitmap/bit_offset.h"
#include "server/command/bitmap/bit_row.h"
#include "server/command/bitmap/handlers.h"

namespace raftkv::server::bitmap {
namespace {

// The byte that contains the bit; 0 beyond the end of the string.
uint8_t byte_containing_bit(const data::Entry* entry, uint64_t offset) {
  if (entry == nullptr) return 0;
  data::IntBuffer buffer;
  const std::string_view bytes = data::string_of(*entry, buffer);
  return offset / 8 < bytes.size() ? static_cast<uint8_t>(bytes[offset / 8]) : 0;
}

uint8_t mask_of(uint64_t offset) {
  return static_cast<uint8_t>(0x80 >> offset % 8);
}

enum class IndexUnit : uint8_t { kByte, kBit };

IndexUnit read_index_unit(ArgReader& in) {
  if (!in.more()) return IndexUnit::kByte;
  return in.choice<IndexUnit>({{"BIT", IndexUnit::kBit}, {"BYTE", IndexUnit::kByte}});
}

// The bits that `start` and `end` of BITCOUNT and BITPOS select in a string of `size` bytes. An end
// before the string counts as offset 0, as in Redis. Nothing if the range is empty.
std::optional<BitRange> bit_range(int64_t start, int64_t end, IndexUnit unit, size_t size) {
  const int64_t scale = unit == IndexUnit::kBit ? 8 : 1;
  const int64_t positions = static_cast<int64_t>(size) * scale;
  if (start < 0) start = std::max<int64_t>(start + positions, 0);
  if (end < 0) end = std::max<int64_t>(end + positions, 0);
  end = std::min(end, positions - 1);
  if (start > end) return std::nullopt;
  const auto bits = static_cast<uint64_t>(8 / scale);
  return BitRange{static_cast<uint64_t>(start) * bits,
                  static_cast<uint64_t>(end) * bits + bits - 1};
}

}  // namespace

void setbit(DataContext& context) {
  ArgReader in(context.args, 2);
  const uint64_t offset = read_bit_offset(in);
  const int64_t bit = in.number({0, 1}, "ERR bit is not an integer or out of range");
  if (in.failed()) return context.reply.error(in.error());
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  if (!string_or_reply(context, entry)) return;
  const uint8_t old = byte_containing_bit(entry, offset);
  const uint8_t mask = mask_of(offset);
  const char changed = static_cast<char>(bit != 0 ? old | mask : old & ~mask);
  const bool grows = entry == nullptr || data::string_length(*entry) <= offset / 8;
  if (entry == nullptr) context.notify(EventClass::kNew, "new", key);
  if (grows || static_cast<uint8_t>(changed) != old) {
    context.notify(EventClass::kString, "setbit", key);
  }
  context.keyspace.write_range(key, offset / 8, {&changed, 1});
  context.reply.integer((old & mask) != 0 ? 1 : 0);
}

void getbit(DataContext& context) {
  ArgReader in(context.args, 2);
  const uint64_t offset = read_bit_offset(in);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!string_or_reply(context, entry)) return;
  context.reply.integer((byte_containing_bit(entry, offset) & mask_of(offset)) != 0 ? 1 : 0);
}

void bitcount(DataContext& context) {
  ArgReader in(context.args, 2);
  if (in.left() > 3) in.fail(kSyntaxError);
  const int64_t start = in.more() ? in.integer() : 0;
  const int64_t end = in.more() ? in.integer() : -1;
  const IndexUnit unit = read_index_unit(in);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!string_or_reply(context, entry)) return;
  if (entry == nullptr || (start < 0 && end < 0 && start > end)) return context.reply.integer(0);
  data::IntBuffer buffer;
  const std::string_view bytes = data::string_of(*entry, buffer);
  const auto range = bit_range(start, end, unit, bytes.size());
  context.reply.integer(range ? static_cast<int64_t>(count_bits(bytes, *range)) : 0);
}

void bitpos(DataContext& context) {
  ArgReader in(context.args, 2);
  const int64_t bit = in.integer({0, 1}, "ERR The bit argument must be 1 or 0.");
  if (in.left() > 3) in.fail(kSyntaxError);
  const int64_t start = in.more() ? in.integer() : 0;
  const bool end_given = in.more();
  const std::string_view end_text = end_given ? in.word() : "-1";
  const IndexUnit unit = read_index_unit(in);  // Redis checks it before the end
  const int64_t end = in.integer_of(end_text);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_read(context, context.args[1]);
  // An absent key counts as an endless string of clear bits.
  if (entry == nullptr) return context.reply.integer(bit == 1 ? -1 : 0);
  if (!string_or_reply(context, entry)) return;
  data::IntBuffer buffer;
  const std::string_view bytes = data::string_of(*entry, buffer);
  const auto range = bit_range(start, end, unit, bytes.size());
  if (!range) return context.reply.integer(-1);
  if (const auto position = find_bit(bytes, *range, bit == 1)) {
    return context.reply.integer(static_cast<int64_t>(*position));
  }
  // Without a given end, the string counts as if clear bits followed it.
  const bool behind = bit == 0 && !end_given;
  context.reply.integer(behind ? static_cast<int64_t>(bytes.size()) * 8 : -1);
}

}  // namespace raftkv::server::bitmap
