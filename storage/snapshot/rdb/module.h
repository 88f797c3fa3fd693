// The frame in which RDB files store the value of a module: a 64-bit id, fields that each begin
// with their kind, and an end mark. The id has the type's name, nine characters of six bits, and
// then ten bits for the version of the fields.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "storage/data/value_ref.h"
#include "storage/snapshot/format/rdb_input.h"
#include "storage/snapshot/rdb/rdb_encoder.h"

namespace raftkv::storage {

// The RDB type byte of all such values.
inline constexpr uint8_t kTypeModule = 7;
inline uint8_t module_code(const data::ValueRef&) {
  return kTypeModule;
}

struct ModuleId {
  std::string name;  // as TYPE replies
  uint16_t version = 0;
};

// Writes the id, then the fields, and in end() the end mark.
class ModuleWriter {
 public:
  ModuleWriter(RdbEncoder& out, data::Type type, uint16_t version);

  void number(uint64_t value);
  void real(double value);
  void string(std::string_view value);
  // A string that is not in memory as a whole. `read` returns `size` of its bytes from `offset` on.
  // A long one is not compressed, because that would take several times its size in memory.
  void string_in_parts(uint64_t bytes,
                       const std::function<std::string(uint64_t offset, uint64_t size)>& read);
  void end();

 private:
  RdbEncoder& out_;
};

// Reads the parts of a frame. Each method returns false if the input has failed, as it does at a
// field of another kind.
class ModuleReader {
 public:
  explicit ModuleReader(RdbInput& in) : in_(in) {}

  [[nodiscard]] bool id(ModuleId& value);
  [[nodiscard]] bool number(uint64_t& value);
  [[nodiscard]] bool real(double& value);
  // `value` and `memory`: see RdbInput::string().
  [[nodiscard]] bool string(std::string_view& value, std::string& memory);
  [[nodiscard]] bool string_in_parts(const std::function<void(std::string_view)>& on_part);
  [[nodiscard]] bool end();
  // Skips the remaining fields and the end mark.
  [[nodiscard]] bool skip_rest();

 private:
  bool expect(uint64_t kind);

  RdbInput& in_;
};

}  // namespace raftkv::storage
