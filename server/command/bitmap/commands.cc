// The declarations of the commands on bits.

#include "server/command/bitmap/handlers.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/local_text.h"

namespace raftkv::server::bitmap {
namespace {

constexpr ArgDoc kKey = arg::key("key");
constexpr ArgDoc kOffset = arg::integer("offset");
constexpr ArgDoc kStart = arg::integer("start");
constexpr ArgDoc kEnd = arg::integer("end");
constexpr ArgDoc kEncoding = arg::string("encoding");
constexpr ArgDoc kValue = arg::integer("value");

constexpr ArgDoc kSetbitArguments[] = {kKey, kOffset, kValue};
constexpr ArgDoc kGetbitArguments[] = {kKey, kOffset};

constexpr ArgDoc kUnits[] = {arg::token("byte", "BYTE"), arg::token("bit", "BIT")};
constexpr ArgDoc kUnit = arg::one_of("index_unit", kUnits).optional();
constexpr ArgDoc kPositionEnd[] = {kEnd, kUnit};
constexpr ArgDoc kPositionRange[] = {kStart, arg::block("end_index", kPositionEnd).optional()};
constexpr ArgDoc kBitcountArguments[] = {kKey, arg::block("index", kPositionRange).optional()};
constexpr ArgDoc kBitposArguments[] = {kKey, arg::integer("bit"),
                                       arg::block("index", kPositionRange).optional()};

constexpr ArgDoc kBitOperations[] = {arg::token("and", "AND"),     arg::token("or", "OR"),
                                     arg::token("xor", "XOR"),     arg::token("not", "NOT"),
                                     arg::token("diff", "DIFF"),   arg::token("diff1", "DIFF1"),
                                     arg::token("andor", "ANDOR"), arg::token("one", "ONE")};
constexpr ArgDoc kBitopArguments[] = {arg::one_of("operation", kBitOperations), arg::key("destkey"),
                                      arg::key("key").multiple()};

constexpr ArgDoc kEncodingAndOffset[] = {kEncoding, kOffset};
constexpr ArgDoc kFieldValue[] = {kEncoding, kOffset, kValue};
constexpr ArgDoc kFieldIncrement[] = {kEncoding, kOffset, arg::integer("increment")};
constexpr ArgDoc kOverflows[] = {arg::token("wrap", "WRAP"), arg::token("sat", "SAT"),
                                 arg::token("fail", "FAIL")};
constexpr ArgDoc kFieldWrites[] = {
    arg::block("encoding_offset_value", kFieldValue, "SET"),
    arg::block("encoding_offset_increment", kFieldIncrement, "INCRBY")};
constexpr ArgDoc kFieldWrite[] = {arg::one_of("wrap_sat_fail", kOverflows, "OVERFLOW").optional(),
                                  arg::one_of("write_operation", kFieldWrites)};
constexpr ArgDoc kFieldOperations[] = {arg::block("encoding_offset", kEncodingAndOffset, "GET"),
                                       arg::block("write", kFieldWrite)};
constexpr ArgDoc kBitfieldArguments[] = {
    kKey, arg::one_of("operation", kFieldOperations).optional().multiple()};
constexpr ArgDoc kBitfieldRoArguments[] = {kKey,
                                           arg::block("encoding_offset", kEncodingAndOffset, "GET")
                                               .optional()
                                               .multiple()
                                               .multiple_token()};

bool bitfield_only_reads(Args args) {
  return !has_any_word(args.subspan(2), {"SET", "INCRBY"});
}

}  // namespace

std::span<const CommandSpec> commands() {
  static constexpr CommandSpec kCommands[] = {
      {.name = "setbit",
       .arity = 4,
       .flags = kWrite | kDenyOom,
       .keys = one_key(kKeyRw | kKeyAccess | kKeyUpdate),
       .data = bitmap::setbit,
       .propagation = Propagation::kVerbatim,
       .group = "bitmap",
       .summary = "Sets or clears a bit in a string, extending the string if necessary.",
       .since = "2.2.0",
       .complexity = "O(1), or O(N) if the string grows by N bytes",
       .arguments = kSetbitArguments},
      {.name = "getbit",
       .arity = 3,
       .flags = kReadonly | kFast,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = bitmap::getbit,
       .group = "bitmap",
       .summary = "Returns the bit at an offset in a string, or 0 if the offset is past the end.",
       .since = "2.2.0",
       .complexity = "O(1)",
       .arguments = kGetbitArguments},
      {.name = "bitcount",
       .arity = -2,
       .flags = kReadonly,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = bitmap::bitcount,
       .group = "bitmap",
       .summary = "Counts the set bits in a string, optionally within a range.",
       .since = "2.6.0",
       .complexity = "O(N), where N is the number of bytes",
       .arguments = kBitcountArguments},
      {.name = "bitpos",
       .arity = -3,
       .flags = kReadonly,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = bitmap::bitpos,
       .group = "bitmap",
       .summary = "Finds the first set or clear bit in a string, optionally within a range.",
       .since = "2.8.7",
       .complexity = "O(N), where N is the number of bytes",
       .arguments = kBitposArguments},
      {.name = "bitop",
       .arity = -4,
       .flags = kWrite | kDenyOom,
       .keys = {key_at(2, kKeyOw | kKeyUpdate), keys_from(3, kKeyRo | kKeyAccess)},
       .data = bitmap::bitop,
       .group = "bitmap",
       .summary = "Applies a bitwise operation (AND, OR, XOR, NOT, DIFF, DIFF1, ANDOR, ONE) "
                  "to strings and stores the result.",
       .since = "2.6.0",
       .complexity = "O(N), where N is the number of bytes",
       .arguments = kBitopArguments},
      {.name = "bitfield",
       .arity = -2,
       .flags = kWrite | kDenyOom,
       .keys = one_key(kKeyRw | kKeyAccess | kKeyUpdate | kKeyVariable),
       .data = bitmap::bitfield,
       .only_reads = bitfield_only_reads,
       .propagation = Propagation::kVerbatim,
       .group = "bitmap",
       .summary =
           "Reads, sets and increments integers of arbitrary width at any bit offset in a string.",
       .since = "3.2.0",
       .complexity = "O(N), where N is the number of operations",
       .arguments = kBitfieldArguments,
       .remark = "A bit field must lie within the first 512 MiB of the string."},
      {.name = "bitfield_ro",
       .arity = -2,
       .flags = kReadonly | kFast,
       .keys = one_key(kKeyRo | kKeyAccess),
       .data = bitmap::bitfield_ro,
       .group = "bitmap",
       .summary = "Reads integers of arbitrary width at any bit offset in a string.",
       .since = "6.0.0",
       .complexity = "O(N), where N is the number of operations",
       .arguments = kBitfieldRoArguments},
  };
  return kCommands;
}

}  // namespace raftkv::server::bitmap
