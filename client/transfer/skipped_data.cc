#include "client/transfer/skipped_data.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <vector>

#include "base/plural.h"
#include "base/printable_key.h"

namespace raftkv::client {

std::string key_in_database(std::string_view key, uint32_t database) {
  const std::string suffix = database == 0 ? "" : fmt::format(" in database {}", database);
  return printable_key(key) + suffix;
}

void SkippedData::add_key(std::string_view kind, std::string_view key, uint32_t database) {
  constexpr uint64_t kNamedMax = 10;
  Keys& keys = keys_[std::string(kind)];
  if (++keys.count > kNamedMax + 1) return;
  if (keys.count > 1) keys.names += ", ";
  keys.names += keys.count > kNamedMax ? "..." : key_in_database(key, database);
}

std::string SkippedData::text() const {
  std::vector<std::string> parts;
  parts.reserve(keys_.size() + modules_.size());
  for (const auto& [kind, keys] : keys_) {
    parts.push_back(fmt::format("{} {} ({})", plural(keys.count, "key"), kind, keys.names));
  }
  for (const std::string& name : modules_) parts.push_back("data from module " + name);
  return fmt::format("{}", fmt::join(parts, ", "));
}

}  // namespace raftkv::client
