// The declarations of the commands on bits.

#include "server/command/bitmap/handlers.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/local_text.h"

namespace raftkv::server::bitmap {
namespace {

constexpr ArgDoc kKey = {.name = "key", .type = "key"};
constexpr ArgDoc kOffset = {.name = "offset", .type = "integer"};
constexpr ArgDoc kStart = {.name = "start", .type = "integer"};
constexpr ArgDoc kEnd = {.name = "end", .type = "integer"};
constexpr ArgDoc kEncoding = {.name = "encoding", .type = "string"};
constexpr ArgDoc kValue = {.name = "value", .type = "integer"};

constexpr ArgDoc kSetbitArguments[] = {kKey, kOffset, kValue};
constexpr ArgDoc kGetbitArguments[] = {kKey, kOffset};

constexpr ArgDoc kUnits[] = {{.name = "byte", .type = "pure-token", .token = "BYTE"},
                             {.name = "bit", .type = "pure-token", .token = "BIT"}};
constexpr ArgDoc kUnit = {
    .name = "index_unit", .type = "oneof", .flags = ArgDoc::kOptional, .children = kUnits};
constexpr ArgDoc kPositionEnd[] = {kEnd, kUnit};
constexpr ArgDoc kPositionRange[] = {
    kStart,
    {.name = "end_index", .type = "block", .flags = ArgDoc::kOptional, .children = kPositionEnd}};
constexpr ArgDoc kBitcountArguments[] = {
    kKey,
    {.name = "index", .type = "block", .flags = ArgDoc::kOptional, .children = kPositionRange}};
constexpr ArgDoc kBitposArguments[] = {
    kKey,
    {.name = "bit", .type = "integer"},
    {.name = "index", .type = "block", .flags = ArgDoc::kOptional, .children = kPositionRange}};

constexpr ArgDoc kBitOperations[] = {{.name = "and", .type = "pure-token", .token = "AND"},
                                     {.name = "or", .type = "pure-token", .token = "OR"},
                                     {.name = "xor", .type = "pure-token", .token = "XOR"},
                                     {.name = "not", .type = "pure-token", .token = "NOT"},
                                     {.name = "diff", .type = "pure-token", .token = "DIFF"},
                                     {.name = "diff1", .type = "pure-token", .token = "DIFF1"},
                                     {.name = "andor", .type = "pure-token", .token = "ANDOR"},
                                     {.name = "one", .type = "pure-token", .token = "ONE"}};
constexpr ArgDoc kBitopArguments[] = {
    {.name = "operation", .type = "oneof", .children = kBitOperations},
    {.name = "destkey", .type = "key"},
    {.name = "key", .type = "key", .flags = ArgDoc::kMultiple}};

constexpr ArgDoc kEncodingAndOffset[] = {kEncoding, kOffset};
constexpr ArgDoc kFieldValue[] = {kEncoding, kOffset, kValue};
constexpr ArgDoc kFieldIncrement[] = {kEncoding, kOffset, {.name = "increment", .type = "integer"}};
constexpr ArgDoc kOverflows[] = {{.name = "wrap", .type = "pure-token", .token = "WRAP"},
                                 {.name = "sat", .type = "pure-token", .token = "SAT"},
                                 {.name = "fail", .type = "pure-token", .token = "FAIL"}};
constexpr ArgDoc kFieldWrites[] = {
    {.name = "encoding_offset_value", .type = "block", .token = "SET", .children = kFieldValue},
    {.name = "encoding_offset_increment",
     .type = "block",
     .token = "INCRBY",
     .children = kFieldIncrement}};
constexpr ArgDoc kFieldWrite[] = {
    {.name = "wrap_sat_fail",
     .type = "oneof",
     .token = "OVERFLOW",
     .flags = ArgDoc::kOptional,
     .children = kOverflows},
    {.name = "write_operation", .type = "oneof", .children = kFieldWrites}};
constexpr ArgDoc kFieldOperations[] = {
    {.name = "encoding_offset", .type = "block", .token = "GET", .children = kEncodingAndOffset},
    {.name = "write", .type = "block", .children = kFieldWrite}};
constexpr ArgDoc kBitfieldArguments[] = {kKey,
                                         {.name = "operation",
                                          .type = "oneof",
                                          .flags = ArgDoc::kOptional | ArgDoc::kMultiple,
                                          .children = kFieldOperations}};
constexpr ArgDoc kBitfieldRoArguments[] = {
    kKey,
    {.name = "encoding_offset",
     .type = "block",
     .token = "GET",
     .flags = ArgDoc::kOptional | ArgDoc::kMultiple | ArgDoc::kMultipleToken,
     .children = kEncodingAndOffset}};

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
