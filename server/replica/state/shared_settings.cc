#include "server/replica/state/shared_settings.h"

#include <xxhash.h>

#include <algorithm>

namespace raftkv::server {

void SharedSettings::record_change(data::UndoLog& undo, data::AccessMeter& meter) {
  if (!undo.needs_record()) return;
  SharedSettingValues& values = *this;
  undo.add(
      [&values, &meter, before = values] {
        values = before;
        meter.set_rules(values.eviction.access);
      },
      sizeof values);
}

// One line for each setting that does not have its default: name, space, value.
std::string SharedSettings::encode() const {
  const SharedSettingValues defaults;
  std::string lines;
  for (const std::string_view name : names()) {
    const std::string value = exact_text(name);
    if (value == defaults.exact_text(name)) continue;
    lines.append(name).append(" ").append(value).append("\n");
  }
  return lines;
}

Result<SharedSettings> SharedSettings::decode(std::string_view bytes) {
  SharedSettings settings;
  while (!bytes.empty()) {
    const size_t end = bytes.find('\n');
    if (end == std::string_view::npos) return std::unexpected(std::string("the data is truncated"));
    const std::string_view line = bytes.substr(0, end);
    bytes.remove_prefix(end + 1);
    const size_t blank = line.find(' ');
    const std::string_view name = line.substr(0, blank);
    const bool known = blank != std::string_view::npos && std::ranges::contains(names(), name);
    if (!known || !settings.set(name, line.substr(blank + 1))) {
      return std::unexpected("this release does not support '" + std::string(line) +
                             "'; upgrade this node");
    }
  }
  return settings;
}

data::Keyspace::Digest SharedSettings::digest() const {
  const std::string bytes = encode();
  if (bytes.empty()) return {};
  const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
  return {hash.low64, hash.high64};
}

}  // namespace raftkv::server
