#include "server/auth/cluster_secrets.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <glog/logging.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <system_error>
#include <utility>

#include "base/descriptor.h"
#include "base/plural.h"

namespace raftkv::server {
namespace {

constexpr size_t kSecretsFileBytesMax = size_t{64} << 10;

uint64_t now_ms() {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  return static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::milliseconds>(now).count());
}

}  // namespace

Result<ClusterSecrets> ClusterSecrets::open(std::string file) {
  ClusterSecrets secrets(std::move(file));
  if (secrets.file_.empty()) return secrets;
  auto read = secrets.read();
  if (!read) {
    return std::unexpected(fmt::format("--cluster_secret_file={}: {}; {}", secrets.file_,
                                       read.error().text, kSecretAdvice));
  }
  secrets.secrets_ = std::move(*read);
  return secrets;
}

Result<std::vector<std::string>> ClusterSecrets::parse(std::string_view text) {
  std::vector<std::string> secrets;
  for (size_t line = 1; !text.empty(); ++line) {
    const size_t end = std::min(text.find('\n'), text.size());
    std::string_view secret = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    // White space at the end of a line is not part of the secret.
    secret = secret.substr(0, secret.find_last_not_of(" \t\r") + 1);
    if (secret.empty()) continue;
    if (secret.size() < kSecretBytesMin) {
      return std::unexpected(
          fmt::format("the secret on line {} is too short ({}); at least {} bytes are required",
                      line, plural(secret.size(), "byte"), kSecretBytesMin));
    }
    // HMAC treats a key of zeros like an empty key, which anybody knows.
    if (secret.find('\0') != std::string_view::npos) {
      return std::unexpected(
          fmt::format("line {} contains a NUL byte; a secret must be text", line));
    }
    if (secrets.size() == kSecretsMax) {
      return std::unexpected(fmt::format("the file contains more than {} secrets", kSecretsMax));
    }
    secrets.emplace_back(secret);
  }
  if (secrets.empty()) return std::unexpected(std::string("the file is empty"));
  return secrets;
}

Result<std::vector<std::string>> ClusterSecrets::read() const {
  const auto failure = [] {
    return std::unexpected("could not read the file: " + std::generic_category().message(errno));
  };
  const Descriptor file(::open(file_.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  if (!file.valid()) return failure();
  std::string text(kSecretsFileBytesMax + 1, '\0');
  size_t size = 0;
  while (size < text.size()) {
    const ssize_t got = ::read(file.get(), text.data() + size, text.size() - size);
    if (got < 0) return failure();
    if (got == 0) break;
    size += static_cast<size_t>(got);
  }
  if (size > kSecretsFileBytesMax) {
    return std::unexpected(fmt::format("the file is larger than {} bytes", kSecretsFileBytesMax));
  }
  return parse(std::string_view(text).substr(0, size));
}

const std::vector<std::string>& ClusterSecrets::current() {
  if (file_.empty()) return secrets_;
  if (auto read = this->read()) {
    secrets_ = std::move(*read);
  } else if (read_error_throttle_.should_log(read.error().text, now_ms())) {
    LOG(ERROR) << "--cluster_secret_file=" << file_ << ": " << read.error()
               << "; the previously loaded secrets remain in effect"
               << read_error_throttle_.suffix();
  }
  return secrets_;
}

}  // namespace raftkv::server
