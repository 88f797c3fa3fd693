#include "server/lua/shebang.h"

#include <algorithm>

namespace raftkv::lua {

namespace {

std::string_view take_word(std::string_view& text, char end) {
  const std::string_view word = text.substr(0, text.find(end));
  text.remove_prefix(std::min(word.size() + 1, text.size()));
  return word;
}

}  // namespace

Result<Shebang> read_shebang(std::string_view source) {
  Shebang shebang;
  if (!source.starts_with("#!")) return shebang;
  const size_t end = source.find('\n');
  if (end == std::string_view::npos) {
    return std::unexpected(std::string("ERR Invalid script shebang"));
  }
  shebang.bytes = end;
  shebang.allow_oom = false;
  std::string_view line = source.substr(0, end);
  if (const std::string_view engine = take_word(line, ' '); engine != "#!lua") {
    return std::unexpected("ERR Unexpected engine in script shebang: " + std::string(engine));
  }
  constexpr std::string_view kFlags = "flags=";
  while (!line.empty()) {
    std::string_view option = take_word(line, ' ');
    if (option.empty()) continue;
    if (!option.starts_with(kFlags)) {
      return std::unexpected("ERR Unknown lua shebang option: " + std::string(option));
    }
    option.remove_prefix(kFlags.size());
    while (!option.empty()) {
      const std::string_view flag = take_word(option, ',');
      if (flag == "no-writes") {
        shebang.no_writes = true;
      } else if (flag == "allow-oom") {
        shebang.allow_oom = true;
      } else if (flag == "no-cluster") {
        shebang.no_cluster = true;
      } else if (flag == "allow-cross-slot-keys") {
        shebang.allow_cross_slot_keys = true;
      } else if (flag != "allow-stale") {
        return std::unexpected("ERR Unexpected flag in script shebang: " + std::string(flag));
      }
    }
  }
  return shebang;
}

}  // namespace raftkv::lua
