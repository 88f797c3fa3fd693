#include "storage/disk/scratch_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <chrono>
#include <cstdlib>
#include <filesystem>

#include "storage/disk/file_error.h"

namespace raftkv::storage {
namespace {

constexpr std::string_view kScratchPrefix = "raftkv-scratch-";

// Invalid if the directory is in use, or belongs to another user.
Descriptor lock_scratch(const std::string& path) {
  Descriptor lock(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
  struct stat status = {};
  const bool own = ::fstat(lock.get(), &status) == 0 && status.st_uid == ::geteuid();
  return own && ::flock(lock.get(), LOCK_EX | LOCK_NB) == 0 ? std::move(lock) : Descriptor();
}

void remove_abandoned_scratch(const std::string& parent) {
  std::error_code error;
  for (std::filesystem::directory_iterator it(parent, error), end; !error && it != end;
       it.increment(error)) {
    if (!it->path().filename().string().starts_with(kScratchPrefix)) continue;
    // An empty one may be so new that its owner has not locked it yet.
    std::error_code ignored;
    const auto age = std::chrono::file_clock::now() - it->last_write_time(ignored);
    if (age < std::chrono::minutes(1) && std::filesystem::is_empty(it->path(), ignored)) continue;
    if (const Descriptor lock = lock_scratch(it->path()); lock.valid()) {
      std::filesystem::remove_all(it->path(), ignored);
    }
  }
}

}  // namespace

Result<std::unique_ptr<ScratchDirectory>> ScratchDirectory::create() {
  const char* chosen = std::getenv("TMPDIR");
  const std::string parent = chosen != nullptr && *chosen != '\0' ? chosen : "/var/tmp";
  remove_abandoned_scratch(parent);
  std::string path = fmt::format("{}/{}XXXXXX", parent, kScratchPrefix);
  if (::mkdtemp(path.data()) == nullptr) {
    auto error = file_operation_error("create a directory in", parent);
    error.error().text += "; set TMPDIR to a directory with enough space for a snapshot";
    return error;
  }
  Descriptor lock = lock_scratch(path);
  return std::unique_ptr<ScratchDirectory>(new ScratchDirectory(std::move(path), std::move(lock)));
}

ScratchDirectory::~ScratchDirectory() {
  std::error_code ignored;
  std::filesystem::remove_all(path_, ignored);
}

}  // namespace raftkv::storage
