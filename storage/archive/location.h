// Where backups are kept: a directory, s3://bucket/path, or remote:path of rclone. The program
// rclone does all transfers, credentials and encryption. Calls wait for the disk or the network;
// any thread. Errors name the location and say why.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace raftkv::storage {

struct StoredFile {
  std::string name;  // that of a folder ends with '/'
  uint64_t size = 0;
  std::string stamp;  // changes when the file is written
};

class Location {
 public:
  // A text with ':' before its first '/' is remote.
  [[nodiscard]] static Result<Location> parse(const std::string& text);
  static Location directory(const std::string& path) { return Location(path, "", path); }

  bool is_remote() const { return !remote_.empty(); }
  // For messages, and for the cluster's records. It lacks the options of an rclone connection
  // string, which may be secrets.
  const std::string& text() const { return text_; }
  // The same for all spellings of a directory.
  std::string canonical_text() const;
  // What parse() takes; for a directory, its path.
  std::string argument() const { return text_.starts_with("s3://") ? text_ : rclone_path(); }
  std::string name() const;  // the last part of the path
  Location operator/(std::string_view name) const;
  Location parent() const;

  // Fails if the location is remote, and rclone is not installed. Does not ask the store.
  [[nodiscard]] Result<> check_program() const;
  // Ascending by name; empty if the folder does not exist.
  [[nodiscard]] Result<std::vector<StoredFile>> list() const;
  [[nodiscard]] Result<> write(std::string_view name, std::string_view content) const;
  [[nodiscard]] Result<> rename(std::string_view from, std::string_view to) const;
  [[nodiscard]] Result<> remove(std::span<const std::string> names) const;

  // Only for a remote location. download() skips files that do not exist. kCorruption: rclone has
  // found a file damaged. Any other error says nothing about the files.
  [[nodiscard]] Result<> upload(const std::string& path) const;
  [[nodiscard]] Result<> download(std::span<const std::string> names,
                                  const std::string& directory) const;
  [[nodiscard]] Result<std::string> read_start(std::string_view name, size_t bytes) const;

 private:
  enum class Operation : uint8_t { kUse, kList, kRead, kWrite, kRename, kRemove };

  Location(std::string text, std::string remote, std::string path)
      : text_(std::move(text)), remote_(std::move(remote)), path_(std::move(path)) {}

  std::string rclone_path() const { return remote_ + path_; }
  Location with_path(std::string path) const;
  Result<std::vector<StoredFile>> list_directory() const;
  static std::string_view verb(Operation operation);  // for error messages
  Result<std::string> rclone(Operation operation, std::vector<std::string> arguments,
                             std::string_view input = "") const;

  std::string text_;    // ends with path_
  std::string remote_;  // as rclone wants it, up to the ':' before the path
  std::string path_;
};

}  // namespace raftkv::storage
