// The constants of the Redis RDB format, for its reader and its writer.
//
//   "REDIS" and four digits, or "VALKEY" and three: the version
//   records: AUX fields, and for each database SELECTDB, RESIZEDB and its keys. A key may have its
//     expiry and its LRU or LFU data first; then come its type, the key itself, and the value
//   EOF, and from version 5 on the CRC-64 of everything before (little-endian; 0: no checksum)
//
// Lengths are big-endian, and the two highest bits of the first byte tell their form. A string is a
// length followed by that many bytes, or has one of the special forms.
//
// A later version adds types and records, but never changes what an existing one means. So the
// reader accepts any version, and refuses the types and records that it does not know. Other
// servers have given their own meanings to some numbers; the version tells which one applies
// (dialect_of()).
#pragma once

#include <cstddef>
#include <cstdint>

namespace raftkv::storage::rdb {

// The version that we write: that of Redis 7.0, whose forms of containers we use.
inline constexpr unsigned kVersionWritten = 10;
// The RDB version of Redis 7.4, written if a file or DUMP payload has hash fields with a TTL.
inline constexpr unsigned kVersionWithFieldTtls = 12;
// The RDB version of Redis 8.8, which has the state of XADD IDMP and XNACK.
inline constexpr unsigned kVersionWithNewerStreams = 14;
// Valkey 9 numbers its versions from here on. Since version 11, it and Redis give different
// meanings to new types and records.
inline constexpr unsigned kVersionOfValkey = 80;
inline constexpr unsigned kVersionWithChecksum = 5;

// KeyDB and Dragonfly write version 9, with additions whose numbers Redis did not use before
// version 12. The additions of the two don't overlap.
enum class Dialect : uint8_t { kEarly, kRedis, kValkey };

constexpr Dialect dialect_of(unsigned version) {
  if (version >= kVersionOfValkey) return Dialect::kValkey;
  return version >= kVersionWithFieldTtls ? Dialect::kRedis : Dialect::kEarly;
}

enum Opcode : uint8_t {
  kDragonflyKeyFlags = 0xdc,
  kNoEviction = 0xf1,    // in Redis 8.12: the next key is never evicted (BLESS)
  kHashTemplate = 0xf2,  // in Redis 8.10; the same byte in Valkey begins a replicated command
  kKeyMetadata = 0xf3,   // in Redis; the same byte in Valkey begins the state of a slot migration
  kSlotInfo = 0xf4,
  kFunction2 = 0xf5,
  kFunctionPreGa = 0xf6,
  kModuleAux = 0xf7,
  kIdle = 0xf8,
  kFreq = 0xf9,
  kAux = 0xfa,
  kResizeDb = 0xfb,
  kExpireTimeMs = 0xfc,
  kExpireTime = 0xfd,
  kSelectDb = 0xfe,
  kEof = 0xff,
};

inline constexpr uint8_t kTypeString = 0;

// The first byte of a length.
inline constexpr uint8_t kLengthFormMask = 0xc0;  // these bits tell the form:
inline constexpr uint8_t kLength6 = 0x00;         // the other six bits are the length
inline constexpr uint8_t kLength14 = 0x40;  // the other six bits and the next byte are the length
inline constexpr uint8_t kLength32 = 0x80;  // this whole byte; the length is in the next four
inline constexpr uint8_t kLength64 = 0x81;  // this whole byte; the length is in the next eight
inline constexpr uint8_t kSpecialForm = 0xc0;  // a special string; the other six bits tell which:
inline constexpr uint8_t kInt8 = 0;
inline constexpr uint8_t kInt16 = 1;
inline constexpr uint8_t kInt32 = 2;
inline constexpr uint8_t kLzf = 3;  // compressed length, length, bytes

inline constexpr size_t kStringBytesMax = size_t{512} << 20;
// One byte of LZF expands to at most this many: 3 bytes stand for up to 264.
inline constexpr uint64_t kLzfFactorMax = 88;

}  // namespace raftkv::storage::rdb
