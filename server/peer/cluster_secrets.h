// The secrets by which the members of a cluster know each other, in a file with one a line. The
// first is used, all are accepted: so they can be changed while the cluster runs, one node after
// the other.
#pragma once

#include <cstddef>
#include <expected>
#include <string>
#include <string_view>
#include <vector>

#include "base/log_throttle.h"

namespace raftkv::server {

// For the operator of a node without one.
inline constexpr char kSecretAdvice[] =
    "make one, (umask 077; head -c 32 /dev/urandom | base64 > cluster.secret), and give it to "
    "every "
    "node with --cluster_secret_file";

class ClusterSecrets {
 public:
  // A stranger that a node dials by mistake gets a proof, and can try secrets against it offline.
  // So secrets must be too long to guess.
  static constexpr size_t kSecretBytesMin = 32;
  static constexpr size_t kSecretsMax = 16;

  // `file` empty: there are none. The error is one line for the operator.
  static std::expected<ClusterSecrets, std::string> open(std::string file);
  // What stands in `text`; the error says what is wrong with it.
  static std::expected<std::vector<std::string>, std::string> parse(std::string_view text);

  // As the file has them now. If it can't be used any more, those that were in force before stay
  // so, and the log says it.
  const std::vector<std::string>& current();
  bool empty() const { return secrets_.empty(); }

 private:
  explicit ClusterSecrets(std::string file) : file_(std::move(file)) {}
  std::expected<std::vector<std::string>, std::string> read() const;

  std::string file_;
  std::vector<std::string> secrets_;
  LogThrottle complaints_;
};

}  // namespace raftkv::server
