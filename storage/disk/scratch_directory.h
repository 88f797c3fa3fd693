// A private directory for large temporary files, in TMPDIR or else /var/tmp. The destructor removes
// it. If the process is killed, the next create() of the same user does.
#pragma once

#include <memory>
#include <string>

#include "base/descriptor.h"
#include "base/error.h"

namespace raftkv::storage {

class ScratchDirectory {
 public:
  [[nodiscard]] static Result<std::unique_ptr<ScratchDirectory>> create();
  ~ScratchDirectory();
  ScratchDirectory(const ScratchDirectory&) = delete;
  ScratchDirectory& operator=(const ScratchDirectory&) = delete;

  const std::string& path() const { return path_; }

 private:
  ScratchDirectory(std::string path, Descriptor lock)
      : path_(std::move(path)), lock_(std::move(lock)) {}

  const std::string path_;
  const Descriptor lock_;
};

}  // namespace raftkv::storage
