// What the TLS connections of one side share: its certificate and key, the authorities that it
// trusts, and the protocol versions and ciphers. A context never changes, so any thread may use it.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/error.h"

struct ssl_ctx_st;

namespace raftkv::tls {

// For TLS 1.2: forward secrecy and authenticated encryption, as TLS 1.3 always has them.
inline constexpr std::string_view kDefaultCiphers = "ECDHE+AESGCM:ECDHE+CHACHA20";
inline constexpr std::string_view kDefaultProtocols = "TLSv1.2 TLSv1.3";

struct PemFile {
  std::string name{};  // begins each error about it: "--cert=a.crt". Empty: there is no such file
  std::string text{};

  friend bool operator==(const PemFile&, const PemFile&) = default;
};

struct Credentials {
  PemFile certificate{};  // followed by those of the intermediate authorities
  PemFile key{};          // not encrypted
  PemFile authorities{};  // the CA certificates that verify the other side

  struct Source {
    std::string flag;  // the setting that names the file
    std::string path;  // empty: none
  };
  // Reads the three files, which blocks. A certificate without a key is an error, and vice versa.
  static Result<Credentials> read(const Source& certificate, const Source& key,
                                  const Source& authorities);

  friend bool operator==(const Credentials&, const Credentials&) = default;
};

// TLS versions and ciphers, in the syntax of Redis's tls-protocols, tls-ciphers and
// tls-ciphersuites.
struct Algorithms {
  std::string protocols{kDefaultProtocols};
  std::string ciphers{kDefaultCiphers};  // TLS 1.2
  std::string ciphersuites{};            // TLS 1.3; empty: those of OpenSSL

  friend bool operator==(const Algorithms&, const Algorithms&) = default;
};

// The time in which all certificates of a chain are valid, in Unix seconds.
struct Validity {
  int64_t from_s = 0;
  int64_t until_s = 0;  // 0: there is no certificate
};

// Of some certificates, the one that expires first.
struct Expiry {
  int64_t at_s = 0;         // Unix time; 0: there is no certificate
  std::string authority{};  // its subject, "CN=ca"; empty for this side's own certificate
};

// Copies share one context, and each stream keeps its context alive. An error is one line that
// names the file or setting, and says what is wrong.
class Context {
 public:
  Context() = default;  // none

  // Makes a server's context. An expired certificate is accepted: the caller checks validity().
  static Result<Context> for_server(const Credentials& credentials, const Algorithms& algorithms);
  // Each file is optional. Without authorities, those of the system are trusted.
  static Result<Context> for_client(const Credentials& credentials);
  // TLS 1.3 for both sides, with a new key. Nobody can verify its certificate, so the two sides
  // must authenticate each other by Stream::channel_binding().
  static Context self_signed();

  explicit operator bool() const { return context_ != nullptr; }
  const Validity& validity() const { return validity_; }  // of the file with the certificate
  // Looks at the file with the certificate, and at the authorities that have issued it. If the
  // other side is verified, all authorities count. One that was renewed counts with its new date.
  const Expiry& first_expiry(bool verifies_peers) const {
    return verifies_peers ? any_expiry_ : chain_expiry_;
  }
  // True if a client that connects to this name or IP address accepts the certificate.
  bool is_for_host(const std::string& host) const;

 private:
  friend class Stream;

  static Result<Context> make(const Credentials& credentials, const Algorithms& algorithms);

  std::shared_ptr<ssl_ctx_st> context_;
  Validity validity_;
  Expiry chain_expiry_;
  Expiry any_expiry_;
};

}  // namespace raftkv::tls
