#include "server/peer/tagged_fields.h"

#include <limits>

#include "base/check.h"

namespace raftkv::server {

void put_field(std::string& out, uint8_t tag, std::string_view value) {
  RAFTKV_CHECK(value.size() <= std::numeric_limits<uint16_t>::max(),
               "a field's length exceeds 16 bits");
  out.push_back(static_cast<char>(tag));
  put_fixed(out, static_cast<uint16_t>(value.size()));
  out.append(value);
}

Result<TaggedFields> TaggedFields::parse(std::string_view bytes) {
  TaggedFields fields;
  while (!bytes.empty()) {
    if (bytes.size() < kFieldHeadBytes) return std::unexpected(std::string("truncated field"));
    const auto tag = static_cast<uint8_t>(bytes.front());
    const auto length = load_fixed<uint16_t>(bytes.data() + 1);
    bytes.remove_prefix(kFieldHeadBytes);
    if (bytes.size() < length) return std::unexpected(std::string("truncated field"));
    if (!fields.fields_.empty() && tag <= fields.fields_.back().tag) {
      return std::unexpected(std::string("fields are out of order"));
    }
    fields.fields_.push_back({tag, bytes.substr(0, length)});
    bytes.remove_prefix(length);
  }
  return fields;
}

bool TaggedFields::get(uint8_t tag, size_t bytes_max, std::string& value) const {
  const std::string_view* const bytes = find(tag);
  if (bytes == nullptr || bytes->size() > bytes_max) return false;
  value = *bytes;
  return true;
}

const std::string_view* TaggedFields::find(uint8_t tag) const {
  for (const Field& field : fields_) {
    if (field.tag == tag) return &field.value;
  }
  return nullptr;
}

}  // namespace raftkv::server
