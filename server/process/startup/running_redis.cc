#include "server/process/startup/running_redis.h"

#include <filesystem>
#include <fstream>

namespace raftkv::server {

std::string find_redis_using(const std::string& dump) {
  namespace fs = std::filesystem;
  const fs::path path = "." / fs::path(dump);
  std::error_code error;
  for (fs::directory_iterator it(path.parent_path(), error), end; !error && it != end;
       it.increment(error)) {
    const std::string name = it->path().filename();
    if (name.ends_with(".rdb") && !name.starts_with("temp-") && name != path.filename()) return "";
  }
  for (fs::directory_iterator it("/proc", error), end; !error && it != end; it.increment(error)) {
    std::error_code unused;
    if (!fs::equivalent(it->path() / "cwd", path.parent_path(), unused) ||
        fs::equivalent(it->path() / "exe", "/proc/self/exe", unused)) {
      continue;
    }
    std::string title;
    std::getline(std::ifstream(it->path() / "cmdline"), title, '\0');
    if (title.contains("redis-server") || title.contains("valkey-server"))
      return it->path().filename();
  }
  return "";
}

}  // namespace raftkv::server
