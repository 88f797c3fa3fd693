#include "storage/snapshot/rdb/module.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>

#include "base/wire.h"

namespace raftkv::storage {
namespace {

constexpr std::string_view kModuleNameCharacters =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
constexpr int kModuleVersionBits = 10;
constexpr char kModuleData[] = "module data";

enum ModuleField : uint8_t {
  kEndMark,
  kSignedField,
  kUnsignedField,
  kFloatField,
  kDoubleField,
  kStringField,
};

}  // namespace

ModuleWriter::ModuleWriter(RdbEncoder& out, data::Type type, uint16_t version) : out_(out) {
  uint64_t name = 0;
  for (const char c : std::string_view(data::type_name(type))) {
    name = name << 6 | kModuleNameCharacters.find(c);
  }
  out_.length(name << kModuleVersionBits | version);
}

void ModuleWriter::number(uint64_t value) {
  out_.length(kUnsignedField);
  out_.length(value);
}

void ModuleWriter::real(double value) {
  out_.length(kDoubleField);
  out_.little_endian(std::bit_cast<uint64_t>(value), sizeof value);
}

void ModuleWriter::string(std::string_view value) {
  out_.length(kStringField);
  out_.string(value);
  out_.pause();
}

void ModuleWriter::string_in_parts(uint64_t bytes,
                                   const std::function<std::string(uint64_t, uint64_t)>& read) {
  constexpr uint64_t kPartBytes = uint64_t{1} << 20;
  if (bytes <= kPartBytes) return string(read(0, bytes));
  out_.length(kStringField);
  out_.length(bytes);
  for (uint64_t offset = 0; offset < bytes; offset += kPartBytes) {
    const std::string part = read(offset, std::min(kPartBytes, bytes - offset));
    for (size_t at = 0; at < part.size(); at += sizeof(uint64_t)) {
      const std::string_view word = std::string_view(part).substr(at, sizeof(uint64_t));
      out_.little_endian(load_little_endian(word), word.size());
    }
    out_.pause();
  }
}

void ModuleWriter::end() {
  out_.length(kEndMark);
}

bool ModuleReader::id(ModuleId& value) {
  uint64_t bits = 0;
  if (!in_.length(bits, "a module ID")) return false;
  value = {.name = "", .version = static_cast<uint16_t>(bits % (1 << kModuleVersionBits))};
  for (int shift = 58; shift >= kModuleVersionBits; shift -= 6) {
    value.name += kModuleNameCharacters[bits >> shift & 63];
  }
  return true;
}

bool ModuleReader::expect(uint64_t kind) {
  const uint64_t at = in_.offset();
  uint64_t found = 0;
  if (!in_.length(found, kModuleData)) return false;
  return found == kind || in_.fail(at, fmt::format("{} has a field of type {}, expected type {}",
                                                   kModuleData, found, kind));
}

bool ModuleReader::number(uint64_t& value) {
  return expect(kUnsignedField) && in_.length(value, kModuleData);
}

bool ModuleReader::real(double& value) {
  uint64_t bits = 0;
  if (!expect(kDoubleField) || !in_.integer(bits, sizeof value, kModuleData)) return false;
  value = std::bit_cast<double>(bits);
  return true;
}

bool ModuleReader::string(std::string_view& value, std::string& memory) {
  return expect(kStringField) && in_.string(value, memory, kModuleData);
}

bool ModuleReader::string_in_parts(const std::function<void(std::string_view)>& on_part) {
  return expect(kStringField) && in_.string_in_parts(on_part, kModuleData);
}

bool ModuleReader::end() {
  return expect(kEndMark);
}

bool ModuleReader::skip_rest() {
  while (true) {
    const uint64_t at = in_.offset();
    uint64_t kind = 0;
    uint64_t ignored = 0;
    if (!in_.length(kind, kModuleData)) return false;
    bool read = false;
    switch (kind) {
      case kEndMark:
        return true;
      case kSignedField:
      case kUnsignedField:
        read = in_.length(ignored, kModuleData);
        break;
      case kFloatField:
        read = in_.integer(ignored, sizeof(float), kModuleData);
        break;
      case kDoubleField:
        read = in_.integer(ignored, sizeof(double), kModuleData);
        break;
      case kStringField:
        read = in_.skip_string(kModuleData);
        break;
      default:
        return in_.fail(at, fmt::format("{} has a field of unknown type {}", kModuleData, kind));
    }
    if (!read) return false;
  }
}

}  // namespace raftkv::storage
