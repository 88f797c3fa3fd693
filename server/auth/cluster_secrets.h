// The secrets by which the members of a cluster recognize each other. The file has one secret per
// line. A node uses the first secret and accepts all of them. So the secrets can be changed while
// the cluster runs, one node after the other.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/log_throttle.h"

namespace raftkv::server {

// Advice for the operator of a node without a secret.
inline constexpr char kSecretAdvice[] =
    "set --cluster_secret_file on every node. If the cluster already has a secret file, copy it to "
    "this node. Otherwise, generate a secret file, for example with: "
    "(umask 077; head -c 32 /dev/urandom | base64 > cluster.secret)";

class ClusterSecrets {
 public:
  // The minimum length of a secret. If a node dials a wrong address, the process there gets an HMAC
  // made with the secret, and can brute-force it offline.
  static constexpr size_t kSecretBytesMin = 32;
  static constexpr size_t kSecretsMax = 16;

  // If `file` is empty, there are no secrets. The error is one line for the operator.
  static Result<ClusterSecrets> open(std::string file);
  // The secrets in `text`. The error says what is wrong with the text.
  static Result<std::vector<std::string>> parse(std::string_view text);

  // The secrets that the file has now. If the file can't be used any more, the previous secrets
  // stay in force, and an error is logged.
  const std::vector<std::string>& current();
  bool empty() const { return secrets_.empty(); }

 private:
  explicit ClusterSecrets(std::string file) : file_(std::move(file)) {}
  Result<std::vector<std::string>> read() const;

  std::string file_;
  std::vector<std::string> secrets_;
  LogThrottle read_error_throttle_;
};

}  // namespace raftkv::server
