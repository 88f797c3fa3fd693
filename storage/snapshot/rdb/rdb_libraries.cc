#include "storage/snapshot/rdb/rdb_libraries.h"

#include "storage/snapshot/format/rdb_format.h"
#include "storage/snapshot/format/rdb_input.h"
#include "storage/snapshot/rdb/rdb_encoder.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::storage {

void append_library(std::string& payload, std::string_view code) {
  RdbBlock block;
  RdbEncoder(block).library(code);
  payload += block.bytes;
}

Result<std::vector<std::string>> restore_libraries(std::string_view payload, size_t count_max,
                                                   size_t bytes_max) {
  const auto wrong = [](const char* text) { return std::unexpected(std::string(text)); };
  if (!validate_footer(payload)) {
    return wrong("ERR DUMP payload version or checksum are wrong");
  }
  ViewSource source(payload.substr(0, payload.size() - kFooterBytes));
  RdbInput input(source, bytes_max);
  std::vector<std::string> codes;
  std::string memory;
  size_t bytes = 0;
  while (!input.at_end()) {
    uint8_t type = 0;
    std::string_view code;
    if (!input.byte(type, "the type")) return wrong("ERR can not read data type");
    if (type != rdb::kFunction2) return wrong("ERR given type is not a function");
    if (!input.string(code, memory, "a library"))
      return wrong("ERR Failed loading library payload");
    bytes += code.size();
    if (codes.size() == count_max || bytes > bytes_max) {
      return wrong("ERR the payload exceeds the limit on the number or total size of libraries");
    }
    codes.emplace_back(code);
  }
  return codes;
}

}  // namespace raftkv::storage
