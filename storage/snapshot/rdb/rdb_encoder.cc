#include "storage/snapshot/rdb/rdb_encoder.h"

#include <fmt/format.h>

#include <charconv>
#include <limits>
#include <optional>

#include "base/check.h"
#include "base/wire.h"
#include "storage/snapshot/format/rdb_format.h"
#include "storage/snapshot/rdb/codec.h"
#include "storage/snapshot/rdb/shift_expiry.h"

namespace raftkv::storage {
namespace {

// Shorter strings are not worth compressing.
constexpr size_t kCompressAbove = 20;
// The length of the longest 32-bit integer as text, "-2147483648".
constexpr size_t kInt32TextMax = 11;

// The number that `text` stands for, if it fits and would be written in the same way.
std::optional<int32_t> small_integer(std::string_view text) {
  if (text.empty() || text.size() > kInt32TextMax) return std::nullopt;
  int32_t value = 0;
  const char* const begin = text.data();
  const char* const end = begin + text.size();
  const auto [stop, error] = std::from_chars(begin, end, value);
  if (error != std::errc() || stop != end) return std::nullopt;
  char again[kInt32TextMax + 1];
  const auto written = std::to_chars(again, std::end(again), value).ptr;
  if (std::string_view(again, written) != text) return std::nullopt;
  return value;
}

}  // namespace

void append_rdb_length(std::string& out, uint64_t value) {
  if (value < 1 << 6) {
    out.push_back(static_cast<char>(rdb::kLength6 | value));
  } else if (value < 1 << 14) {
    out.push_back(static_cast<char>(rdb::kLength14 | value >> 8));
    out.push_back(static_cast<char>(value));
  } else if (value <= std::numeric_limits<uint32_t>::max()) {
    out.push_back(static_cast<char>(rdb::kLength32));
    put_big_endian(out, value, 4);
  } else {
    out.push_back(static_cast<char>(rdb::kLength64));
    put_big_endian(out, value, 8);
  }
}

// --- fields ------------------------------------------------------------------------------------

void RdbEncoder::length(uint64_t value) {
  append_rdb_length(block_.bytes, value);
}

void RdbEncoder::little_endian(uint64_t value, size_t bytes) {
  put_little_endian(block_.bytes, value, bytes);
}

void RdbEncoder::raw(std::string_view text) {
  const size_t offset = block_.bytes.size();
  length(text.size());
  const auto header = static_cast<uint32_t>(block_.bytes.size() - offset);
  block_.bytes.append(text);
  if (text.size() <= kCompressAbove) return;
  RAFTKV_CHECK(text.size() <= rdb::kStringBytesMax,
               "a string is too long to be read back from a snapshot");
  block_.long_strings.push_back({offset, header, static_cast<uint32_t>(text.size())});
}

void RdbEncoder::integer(int64_t value, std::string_view text) {
  const auto fits = [&](auto limit) {
    return value >= std::numeric_limits<decltype(limit)>::min() &&
           value <= std::numeric_limits<decltype(limit)>::max();
  };
  if (fits(int8_t{})) {
    byte(rdb::kSpecialForm | rdb::kInt8);
    little_endian(static_cast<uint64_t>(value), 1);
  } else if (fits(int16_t{})) {
    byte(rdb::kSpecialForm | rdb::kInt16);
    little_endian(static_cast<uint64_t>(value), 2);
  } else if (fits(int32_t{})) {
    byte(rdb::kSpecialForm | rdb::kInt32);
    little_endian(static_cast<uint64_t>(value), 4);
  } else {
    raw(text);
  }
}

void RdbEncoder::string(std::string_view text) {
  if (const auto number = small_integer(text)) {
    integer(*number, text);
  } else {
    raw(text);
  }
}

// --- records -----------------------------------------------------------------------------------

void RdbEncoder::header(unsigned version) {
  block_.bytes += version < rdb::kVersionOfValkey ? fmt::format("REDIS{:04}", version)
                                                  : fmt::format("VALKEY{:03}", version);
}

void RdbEncoder::aux(std::string_view name, std::string_view value) {
  byte(rdb::kAux);
  string(name);
  string(value);
}

void RdbEncoder::database(uint64_t number) {
  byte(rdb::kSelectDb);
  length(number);
}

void RdbEncoder::database(uint64_t number, uint64_t keys, uint64_t keys_with_expiry) {
  database(number);
  byte(rdb::kResizeDb);
  length(keys);
  length(keys_with_expiry);
}

void RdbEncoder::begin_entry(std::string_view key, uint8_t code, data::TimeMs expiry_ms) {
  if (expiry_ms != data::kNoExpiry) {
    byte(rdb::kExpireTimeMs);
    little_endian(static_cast<uint64_t>(shift_expiry(expiry_ms, -block_.unix_epoch)), 8);
  }
  byte(code);
  string(key);
}

void RdbEncoder::entry(const data::Entry& entry) {
  const std::string_view key = data::key_of(entry);
  if (data::type_of(entry) != data::Type::kString) return container_entry(entry);
  data::IntBuffer buffer;
  const std::string_view text = data::string_of(entry, buffer);
  const auto number = data::integer_of(entry);
  const bool is_large = text.size() >= data::kLargeStringBytes;
  if (!number && !is_large) return string_entry(key, text, data::expiry_of(entry));
  begin_entry(key, rdb::kTypeString, data::expiry_of(entry));
  if (is_large) return defer(data::share(entry), text.size());
  integer(*number, text);
}

void RdbEncoder::container_entry(const data::Entry& entry) {
  // A container up to this size is encoded at once, which costs about as much as a copy-on-write
  // would. A larger one is shared, and encoded on the writer's thread.
  constexpr size_t kEncodedMax = 4096;
  data::ValueRef value = data::share(entry);
  const TypeCodec& codec = codec_of(value.type());
  begin_entry(data::key_of(entry), codec.code(value), data::expiry_of(entry));
  const size_t memory = data::memory_of(entry);
  if (memory <= kEncodedMax) return codec.encode(value, *this);
  defer(std::move(value), memory);
}

void RdbEncoder::defer(data::ValueRef value, size_t bytes) {
  block_.shared_values.push_back({block_.bytes.size(), std::move(value)});
  block_.held_bytes += bytes;
}

void RdbEncoder::string_entry(std::string_view key, std::string_view value,
                              data::TimeMs expiry_ms) {
  begin_entry(key, rdb::kTypeString, expiry_ms);
  string(value);
}

void RdbEncoder::type_and_value(const data::ValueRef& value) {
  if (value.type() == data::Type::kString) {
    byte(rdb::kTypeString);
    return string(value.string());
  }
  const TypeCodec& codec = codec_of(value.type());
  byte(codec.code(value));
  codec.encode(value, *this);
}

void RdbEncoder::library(std::string_view code) {
  byte(rdb::kFunction2);
  string(code);
}

void RdbEncoder::end_mark() {
  byte(rdb::kEof);
}

}  // namespace raftkv::storage
