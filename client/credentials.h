// The password and the TLS files with which raftkv-cli connects. A command may run for months, so
// both follow their files. Copies share their state, and any thread may use them.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/tls/stream.h"

namespace raftkv::client {

// Returns the first line of the file, which must not be empty.
[[nodiscard]] Result<std::string> read_password(const std::string& file);

// The file is reread only when a server rejects the password, because the file may be updated
// before the servers accept the new password.
class Login {
 public:
  Login() : Login("", "") {}
  // An empty `user` means `default`. `file` is where the password came from, if anywhere.
  Login(std::string user, std::string password, std::string file = "");

  // The words of AUTH; none if there is neither a user nor a password.
  std::vector<std::string> command() const;
  // What to try after `sent` has failed with `error`; none unless the file has another password.
  std::vector<std::string> alternative(std::vector<std::string> sent, std::string_view error) const;
  // Makes command() return `sent`, which a server has accepted. A rejection alone changes nothing,
  // because it may come from an outdated node.
  void confirm(const std::vector<std::string>& sent) const;

 private:
  struct Password;

  std::string user_;
  std::string file_;
  std::shared_ptr<Password> password_;
};

using CurrentTlsContext = std::function<tls::Context()>;
using PrintWarning = std::function<void(std::string_view)>;

// The result calls `read` each time. While the files are unusable, as between the replacement of a
// certificate and of its key, it returns the previous context. `warn` may be null.
[[nodiscard]] Result<CurrentTlsContext> follow_tls_files(
    std::function<Result<tls::Credentials>()> read, PrintWarning warn);

struct TlsOptions {
  CurrentTlsContext context{};  // null: plain text
  std::string server_name{};    // that the certificate must have; empty: the host of the address
  bool insecure = false;        // any certificate is accepted

  // Returns null for plain text.
  std::unique_ptr<tls::Stream> open_stream(const std::string& host) const;
};

}  // namespace raftkv::client
