#include "storage/archive/location.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <sstream>
#include <utility>

#include "base/parse_number.h"
#include "storage/disk/file_error.h"
#include "storage/disk/replace_file.h"
#include "storage/disk/run_program.h"
#include "storage/disk/sync_directory.h"

namespace raftkv::storage {
namespace {

constexpr std::string_view kS3Scheme = "s3://";
constexpr std::string_view kS3Remote = ":s3:";
// The rclone of Debian 12 refuses to use S3 if this variable is set.
constexpr char kAwsCaBundle[] = "AWS_CA_BUNDLE";
constexpr int kRcloneDirectoryNotFound = 3;

// The position of the ':' that ends the remote. Options of a connection string may be quoted.
size_t end_of_remote(std::string_view text) {
  char quote = 0;
  for (size_t i = 1; i < text.size(); ++i) {
    if (quote == 0 && text[i] == ':') return i;
    if (text[i] == quote) {
      quote = 0;
    } else if (quote == 0 && (text[i] == '"' || text[i] == '\'')) {
      quote = text[i];
    }
  }
  return std::string_view::npos;
}

// Defaults, which the user's own RCLONE_* variables override.
std::vector<std::string> rclone_environment(bool s3_scheme) {
  // Fail soon: the caller reports the problem, and tries again.
  std::vector<std::string> all = {"RCLONE_RETRIES=1",      "RCLONE_LOW_LEVEL_RETRIES=3",
                                  "RCLONE_CONTIMEOUT=10s", "RCLONE_TIMEOUT=1m",
                                  "RCLONE_TRANSFERS=16",   "RCLONE_ASK_PASSWORD=false"};
  if (!s3_scheme) return all;
  const auto pass = [&all](std::string_view name, std::initializer_list<const char*> sources) {
    for (const char* source : sources) {
      if (const char* value = std::getenv(source); value != nullptr && *value != '\0') {
        all.push_back(fmt::format("{}={}", name, value));
        return true;
      }
    }
    return false;
  };
  pass("RCLONE_CA_CERT", {kAwsCaBundle});
  pass("RCLONE_S3_REGION", {"AWS_REGION", "AWS_DEFAULT_REGION"});
  const bool endpoint =
      pass("RCLONE_S3_ENDPOINT", {"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "RCLONE_S3_ENDPOINT"});
  all.push_back(fmt::format("RCLONE_S3_PROVIDER={}", endpoint ? "Other" : "AWS"));
  all.emplace_back("RCLONE_S3_ENV_AUTH=true");
  // Credentials for backups are rarely allowed to create buckets.
  all.emplace_back("RCLONE_S3_NO_CHECK_BUCKET=true");
  return all;
}

// rclone's last message, in one short line: it becomes a part of the doctor's sentences.
std::string last_rclone_message(std::string errors) {
  for (size_t at = 0; (at = errors.find("\n\t", at)) != std::string::npos;) {
    errors.replace(at, 2, " ");
  }
  for (size_t at = 0; (at = errors.find("\ncaused by", at)) != std::string::npos;) errors[at] = ' ';
  while (errors.ends_with('\n')) errors.pop_back();
  std::string text = errors.substr(errors.rfind('\n') + 1);
  text.resize(std::min(text.size(), text.find(", request id:")));
  const size_t url = text.find(" \"http");
  if (const size_t end = text.find("\":", url); end != std::string::npos)
    text.erase(url, end + 1 - url);
  // The cause comes last.
  constexpr size_t kBytesMax = 160;
  if (text.size() <= kBytesMax) return text;
  text.erase(0, text.size() - kBytesMax);
  return "... " + text.substr(text.find(' ') + 1);
}

// rclone checks a file if the remote is encrypted or has checksums. Only its text tells that a
// check has failed: the exit code is the same as for a store that is overloaded.
bool reports_damage(std::string_view errors, bool may_be_encrypted) {
  // Its words for a last block that fails to decrypt, but also for a connection that keeps
  // breaking.
  if (may_be_encrypted && errors.contains("unexpected EOF")) return true;
  constexpr std::string_view kSigns[] = {
      "corrupted on transfer", "failed to authenticate decrypted", "not an encrypted file",
      "too short to be encrypted", "truncated block header"};
  return std::ranges::any_of(kSigns, [errors](auto sign) { return errors.contains(sign); });
}

}  // namespace

Result<Location> Location::parse(const std::string& given) {
  std::string text = given;
  while (text.size() > 1 && text.ends_with('/') && !text.ends_with(":/") &&
         !text.ends_with("://")) {
    text.pop_back();
  }
  const size_t colon = text.find(':');
  if (!text.empty() && (colon == std::string::npos || text.find('/') < colon)) {
    return directory(text);
  }
  if (text.starts_with(kS3Scheme) && text != kS3Scheme) {
    return Location(text, std::string(kS3Remote), text.substr(kS3Scheme.size()));
  }
  const size_t end = end_of_remote(text);
  const std::string name = text.substr(0, std::min(end, text.find(',')));
  if (end == std::string::npos || text.substr(end).starts_with("://") || text.starts_with('-')) {
    return make_error(ErrorCode::kRefused,
                      fmt::format("invalid location '{}': specify a directory, s3://bucket/path, "
                                  "or remote:path for an rclone remote",
                                  name));
  }
  return Location(name + text.substr(end), text.substr(0, end + 1), text.substr(end + 1));
}

std::string Location::canonical_text() const {
  if (is_remote()) return text_;
  std::error_code ignored;
  std::string path = std::filesystem::absolute(path_, ignored).lexically_normal();
  if (path.size() > 1 && path.ends_with('/')) path.pop_back();
  return path;
}

std::string Location::name() const {
  return std::filesystem::path(is_remote() ? path_ : canonical_text()).filename();
}

Location Location::with_path(std::string path) const {
  std::string text = text_.substr(0, text_.size() - path_.size()) + path;
  return Location(std::move(text), remote_, std::move(path));
}

Location Location::operator/(std::string_view name) const {
  return with_path(std::filesystem::path(path_) / name);
}

Location Location::parent() const {
  return with_path(std::filesystem::path(is_remote() ? path_ : canonical_text()).parent_path());
}

std::string_view Location::verb(Operation operation) {
  switch (operation) {
    case Operation::kUse:
      return "use";
    case Operation::kList:
      return "list";
    case Operation::kRead:
      return "read";
    case Operation::kWrite:
      return "write to";
    case Operation::kRename:
      return "rename a file in";
    case Operation::kRemove:
      return "remove files from";
  }
  std::unreachable();
}

Result<std::string> Location::rclone(Operation operation, std::vector<std::string> arguments,
                                     std::string_view input) const {
  arguments.insert(arguments.begin(), {"rclone", "--quiet", "--log-format="});
  auto result = RAFTKV_TRY(run_program({.arguments = std::move(arguments),
                                        .environment = rclone_environment(remote_ == kS3Remote),
                                        .hidden_variable = kAwsCaBundle,
                                        .input = input}));
  if (result.exit_code == 0) return std::move(result.output);
  if (result.exit_code == ProgramResult::kNotStarted) {
    return make_error(
        ErrorCode::kRefused,
        text_ +
            " is a remote location, so rclone must be installed and in PATH (apt install rclone). "
            "If you meant a directory with ':' in its name, prefix it with ./");
  }
  const bool is_lost =
      result.exit_code == kRcloneDirectoryNotFound ||
      (operation == Operation::kRead && reports_damage(result.errors, remote_ != kS3Remote));
  std::string why = last_rclone_message(std::move(result.errors));
  const std::string shown = text_.substr(0, text_.size() - path_.size());
  for (size_t at = 0; (at = why.find(remote_, at)) != std::string::npos; at += shown.size()) {
    why.replace(at, remote_.size(), shown);
  }
  if (why.empty()) why = fmt::format("exit code {}", result.exit_code);
  return make_error(is_lost ? ErrorCode::kCorruption : ErrorCode::kIo,
                    fmt::format("could not {} {}: rclone: {}", verb(operation), text_, why));
}

Result<> Location::check_program() const {
  const auto ran = is_remote() ? rclone(Operation::kUse, {"version"}) : "";
  return ran || ran.error().code != ErrorCode::kRefused ? Result<>() : without_value(ran);
}

Result<std::vector<StoredFile>> Location::list_directory() const {
  std::vector<StoredFile> files;
  std::error_code error;
  for (std::filesystem::directory_iterator it(path_, error), end; !error && it != end;
       it.increment(error)) {
    struct stat status = {};
    if (::stat(it->path().c_str(), &status) != 0 && errno == ENOENT) continue;
    files.push_back({.name = it->path().filename().string() + (S_ISDIR(status.st_mode) ? "/" : ""),
                     .size = static_cast<uint64_t>(status.st_size),
                     .stamp = fmt::format("{} {}.{}", status.st_ino, status.st_ctim.tv_sec,
                                          status.st_ctim.tv_nsec)});
  }
  if (error && error.value() != ENOENT) return file_operation_error("list", path_, error.value());
  std::ranges::sort(files, {}, &StoredFile::name);
  return files;
}

Result<std::vector<StoredFile>> Location::list() const {
  if (!is_remote()) return list_directory();
  // The server's time comes with the listing; rclone's own would cost a request for each file.
  const auto lines =
      rclone(Operation::kList, {"lsf", "--format=stp", "--use-server-modtime", rclone_path()});
  std::vector<StoredFile> files;
  if (!lines && lines.error().code == ErrorCode::kCorruption) return files;
  if (!lines) return std::unexpected(lines.error());
  std::istringstream stream(*lines);
  StoredFile file;
  for (std::string size; std::getline(stream, size, ';') && std::getline(stream, file.stamp, ';') &&
                         std::getline(stream, file.name);) {
    if (!parse_number(size, file.size)) file.size = 0;
    files.push_back(file);
  }
  std::ranges::sort(files, {}, &StoredFile::name);
  return files;
}

Result<> Location::write(std::string_view name, std::string_view content) const {
  const std::string file = (*this / name).rclone_path();
  if (!is_remote()) return replace_file(file, content, S_IRUSR | S_IWUSR);
  return without_value(rclone(Operation::kWrite, {"rcat", file}, content));
}

Result<> Location::rename(std::string_view from, std::string_view to) const {
  const std::string source = (*this / from).rclone_path();
  const std::string target = (*this / to).rclone_path();
  if (is_remote()) return without_value(rclone(Operation::kRename, {"moveto", source, target}));
  if (::rename(source.c_str(), target.c_str()) != 0) return file_operation_error("rename", source);
  return sync_directory(path_);
}

Result<> Location::remove(std::span<const std::string> names) const {
  if (names.empty()) return {};
  if (is_remote()) {
    return without_value(rclone(Operation::kRemove, {"delete", "--files-from-raw=-", rclone_path()},
                                fmt::format("{}\n", fmt::join(names, "\n"))));
  }
  for (const std::string& name : names) {
    const std::string path = (*this / name).rclone_path();
    if (::unlink(path.c_str()) != 0 && errno != ENOENT) return file_operation_error("remove", path);
  }
  return {};
}

Result<> Location::upload(const std::string& path) const {
  const Location target = *this / std::filesystem::path(path).filename().string();
  return without_value(rclone(
      Operation::kWrite,
      {"copyto", "--no-check-dest", directory(path).canonical_text(), target.rclone_path()}));
}

Result<> Location::download(std::span<const std::string> names, const std::string& to) const {
  if (names.empty()) return {};
  return without_value(rclone(Operation::kRead,
                              {"copy", "--files-from-raw=-", "--no-traverse", "--no-check-dest",
                               rclone_path(), directory(to).canonical_text()},
                              fmt::format("{}\n", fmt::join(names, "\n"))));
}

Result<std::string> Location::read_start(std::string_view name, size_t bytes) const {
  return rclone(Operation::kRead,
                {"cat", fmt::format("--head={}", bytes), (*this / name).rclone_path()});
}

}  // namespace raftkv::storage
