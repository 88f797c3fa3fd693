#include "base/tls/context.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <strings.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <ctime>
#include <sstream>
#include <system_error>
#include <tuple>
#include <vector>

#include "base/check.h"
#include "base/descriptor.h"

namespace raftkv::tls {
namespace {

// The size limit for a PEM file. Debian's bundle of all public CAs has a quarter of this size.
constexpr size_t kFileBytesMax = size_t{1} << 20;

template <auto Free>
struct Deleter {
  void operator()(auto* object) const { Free(object); }
};
using Bio = std::unique_ptr<BIO, Deleter<BIO_free>>;
using Certificate = std::unique_ptr<X509, Deleter<X509_free>>;
using Key = std::unique_ptr<EVP_PKEY, Deleter<EVP_PKEY_free>>;

std::unexpected<Error> tls_config_error(std::string_view name, std::string_view what) {
  ERR_clear_error();
  return std::unexpected<Error>(fmt::format("{}: {}", name, what));
}

std::unexpected<Error> openssl_file_error(const PemFile& file) {
  const char* const reason = ERR_reason_error_string(ERR_peek_error());
  return tls_config_error(file.name,
                          fmt::format("rejected by OpenSSL ({})", reason ? reason : "?"));
}

Bio memory_bio_for(const PemFile& file) {
  return Bio(BIO_new_mem_buf(file.text.data(), static_cast<int>(file.text.size())));
}

// A passphrase callback that always fails. Without it, OpenSSL would prompt at the terminal.
int no_passphrase(char*, int, int, void*) {
  return -1;
}

// Parses the certificates in a PEM file. A file with none is an error, and so is a half-written
// file, which must not pass for a shorter chain.
Result<std::vector<Certificate>> certificates_in(const PemFile& file) {
  ERR_clear_error();
  const Bio reader = memory_bio_for(file);
  std::vector<Certificate> all;
  while (X509* next = PEM_read_bio_X509(reader.get(), nullptr, no_passphrase, nullptr)) {
    all.emplace_back(next);
  }
  if (ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
    return tls_config_error(file.name, "the file contains a damaged or incomplete certificate");
  }
  if (all.empty())
    return tls_config_error(file.name, "the file contains no certificate in PEM format");
  ERR_clear_error();
  return all;
}

int64_t unix_seconds(const ASN1_TIME* time) {
  std::tm fields{};
  return ASN1_TIME_to_tm(time, &fields) == 1 ? timegm(&fields) : 0;
}

Result<Validity> use_chain(SSL_CTX* context, const PemFile& file) {
  const auto chain = RAFTKV_TRY(certificates_in(file));
  Validity validity{.from_s = INT64_MIN, .until_s = INT64_MAX};
  for (const Certificate& each : chain) {
    const bool used = each == chain.front() ? SSL_CTX_use_certificate(context, each.get()) == 1
                                            : SSL_CTX_add1_chain_cert(context, each.get()) == 1;
    if (!used) return openssl_file_error(file);
    validity.from_s = std::max(validity.from_s, unix_seconds(X509_get0_notBefore(each.get())));
    validity.until_s = std::min(validity.until_s, unix_seconds(X509_get0_notAfter(each.get())));
  }
  return validity;
}

int64_t expiry_of(const X509* certificate) {
  return unix_seconds(X509_get0_notAfter(certificate));
}

void keep_earlier(Expiry& first, const X509* authority) {
  if (expiry_of(authority) >= first.at_s) return;
  const Bio text(BIO_new(BIO_s_mem()));
  X509_NAME_print_ex(text.get(), X509_get_subject_name(authority), 0, XN_FLAG_RFC2253);
  char* bytes = nullptr;
  const auto size = static_cast<size_t>(BIO_get_mem_data(text.get(), &bytes));
  first = {expiry_of(authority), size == 0 ? "?" : std::string(bytes, size)};
}

// The issuer that expires last, because an authority may have been renewed with the same key. Null
// if there is none.
X509* issuer_of(X509* certificate, const std::vector<Certificate>& authorities) {
  X509* best = nullptr;
  for (const Certificate& each : authorities) {
    if (best != nullptr && expiry_of(each.get()) <= expiry_of(best)) continue;
    const bool has_signed = X509_check_issued(each.get(), certificate) == X509_V_OK &&
                            X509_verify(certificate, X509_get0_pubkey(each.get())) == 1;
    if (has_signed) best = each.get();
  }
  ERR_clear_error();
  return best;
}

// Returns Context::first_expiry(false) and (true). Both files must be valid.
std::pair<Expiry, Expiry> find_expiries(const Credentials& credentials) {
  const std::vector<Certificate> chain = *certificates_in(credentials.certificate);
  std::vector<Certificate> authorities;
  if (!credentials.authorities.name.empty())
    authorities = *certificates_in(credentials.authorities);
  Expiry own{.at_s = expiry_of(chain.front().get())};
  for (const Certificate& each : chain) keep_earlier(own, each.get());
  X509* issuer = chain.back().get();
  // A root is its own issuer, so the number of steps needs a limit.
  constexpr int kDepthMax = 8;
  for (int depth = 0; depth < kDepthMax && (issuer = issuer_of(issuer, authorities)) != nullptr;
       ++depth) {
    keep_earlier(own, issuer);
  }
  Expiry any = own;
  for (const Certificate& each : authorities) {
    const auto renews = [&each](const Certificate& other) {
      return X509_subject_name_cmp(other.get(), each.get()) == 0 &&
             expiry_of(other.get()) > expiry_of(each.get()) &&
             EVP_PKEY_eq(X509_get0_pubkey(other.get()), X509_get0_pubkey(each.get())) == 1;
    };
    if (std::ranges::none_of(authorities, renews)) keep_earlier(any, each.get());
  }
  return {own, any};
}

Result<> use_key(SSL_CTX* context, const Credentials& credentials) {
  const PemFile& file = credentials.key;
  const Key key(
      PEM_read_bio_PrivateKey(memory_bio_for(file).get(), nullptr, no_passphrase, nullptr));
  if (key == nullptr) {
    return tls_config_error(file.name, file.text.contains("ENCRYPTED")
                                           ? "the key is encrypted; decrypt it with 'openssl pkey'"
                                           : "the file contains no private key in PEM format");
  }
  if (X509_check_private_key(SSL_CTX_get0_certificate(context), key.get()) != 1) {
    return tls_config_error(file.name,
                            "the private key does not match " + credentials.certificate.name);
  }
  if (SSL_CTX_use_PrivateKey(context, key.get()) != 1) return openssl_file_error(file);
  return {};
}

Result<> add_trusted_authorities(SSL_CTX* context, const PemFile& file) {
  const auto authorities = RAFTKV_TRY(certificates_in(file));
  for (const Certificate& each : authorities) {
    if (X509_STORE_add_cert(SSL_CTX_get_cert_store(context), each.get()) != 1) {
      return openssl_file_error(file);
    }
  }
  return {};
}

Result<> use_protocols(SSL_CTX* context, const std::string& protocols) {
  std::vector<int> versions;
  std::istringstream words(protocols);
  for (std::string word; words >> word;) {
    const bool older = strcasecmp(word.c_str(), "TLSv1.2") == 0;
    if (!older && strcasecmp(word.c_str(), "TLSv1.3") != 0) {
      versions.clear();
      break;
    }
    versions.push_back(older ? TLS1_2_VERSION : TLS1_3_VERSION);
  }
  if (versions.empty())
    return tls_config_error("--tls_protocols", "specify TLSv1.2, TLSv1.3 or both");
  SSL_CTX_set_min_proto_version(context, std::ranges::min(versions));
  SSL_CTX_set_max_proto_version(context, std::ranges::max(versions));
  return {};
}

Result<> use_algorithms(SSL_CTX* context, const Algorithms& algorithms) {
  constexpr std::string_view kUnknown =
      "OpenSSL does not support any of these ciphers; run 'openssl ciphers' to list the supported "
      "ones";
  if (SSL_CTX_set_cipher_list(context, algorithms.ciphers.c_str()) != 1) {
    return tls_config_error("--tls_ciphers", kUnknown);
  }
  if (!algorithms.ciphersuites.empty() &&
      SSL_CTX_set_ciphersuites(context, algorithms.ciphersuites.c_str()) != 1) {
    return tls_config_error("--tls_ciphersuites", kUnknown);
  }
  return use_protocols(context, algorithms.protocols);
}

void set_context_options(SSL_CTX* context) {
  // No resumption: each connection is verified with the certificates that are in force now. An end
  // without close_notify is a normal end (docs/internals/network.md, "TLS").
  SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION | SSL_OP_NO_TICKET |
                                   SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA |
                                   SSL_OP_IGNORE_UNEXPECTED_EOF);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_num_tickets(context, 0);
  // Key exchange with elliptic curves only: with a large finite-field group, any ClientHello could
  // cost 100 ms of CPU time.
  char groups[] = "X25519:P-256:P-384:P-521";  // the macro below would cast const away
  SSL_CTX_set1_groups_list(context, groups);
  // OpenSSL allocates the size that the other side announces for its chain, by default 100 KiB.
  SSL_CTX_set_max_cert_list(context, 32 << 10);
  // Send the certificate chain as it is in the file. By default OpenSSL would build and verify a
  // chain in each handshake.
  SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN);
  // An idle connection has no buffers, and one system call reads a record with its header.
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_read_ahead(context, 1);
}

Result<> read_file(const Credentials::Source& source, PemFile& file) {
  if (source.path.empty()) return {};
  file.name = fmt::format("{}={}", source.flag, source.path);
  const auto failure = [&file] {
    return tls_config_error(file.name,
                            "could not read the file: " + std::generic_category().message(errno));
  };
  // Opening a FIFO must not wait for a writer.
  const Descriptor input(::open(source.path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
  if (!input.valid()) return failure();
  std::array<char, 8192> buffer;
  while (const ssize_t bytes = ::read(input.get(), buffer.data(), buffer.size())) {
    if (bytes < 0) return failure();
    file.text.append(buffer.data(), static_cast<size_t>(bytes));
    if (file.text.size() > kFileBytesMax)
      return tls_config_error(file.name, "the file is larger than 1 MiB");
  }
  return {};
}

}  // namespace

Result<Credentials> Credentials::read(const Source& certificate, const Source& key,
                                      const Source& authorities) {
  if (certificate.path.empty() != key.path.empty()) {
    return std::unexpected(
        fmt::format("{} and {} must be specified together", certificate.flag, key.flag));
  }
  Credentials all;
  RAFTKV_TRY(read_file(certificate, all.certificate));
  RAFTKV_TRY(read_file(key, all.key));
  RAFTKV_TRY(read_file(authorities, all.authorities));
  return all;
}

Result<Context> Context::make(const Credentials& credentials, const Algorithms& algorithms) {
  Context made;
  made.context_.reset(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  SSL_CTX* const context = made.context_.get();
  RAFTKV_CHECK(context != nullptr, "could not allocate a TLS context");
  set_context_options(context);
  RAFTKV_TRY(use_algorithms(context, algorithms));
  if (!credentials.certificate.name.empty()) {
    const auto validity = RAFTKV_TRY(use_chain(context, credentials.certificate));
    made.validity_ = validity;
    RAFTKV_TRY(use_key(context, credentials));
  }
  if (!credentials.authorities.name.empty()) {
    RAFTKV_TRY(add_trusted_authorities(context, credentials.authorities));
  }
  return made;
}

Result<Context> Context::for_server(const Credentials& credentials, const Algorithms& algorithms) {
  RAFTKV_CHECK(!credentials.certificate.name.empty(), "a TLS server has no certificate");
  auto made = make(credentials, algorithms);
  if (made) std::tie(made->chain_expiry_, made->any_expiry_) = find_expiries(credentials);
  return made;
}

bool Context::is_for_host(const std::string& host) const {
  X509* const certificate = SSL_CTX_get0_certificate(context_.get());
  const int as_address = X509_check_ip_asc(certificate, host.c_str(), 0);
  constexpr int kNoAddress = -2;
  if (as_address != kNoAddress) return as_address == 1;
  return X509_check_host(certificate, host.data(), host.size(), 0, nullptr) == 1;
}

Result<Context> Context::for_client(const Credentials& credentials) {
  auto made = make(credentials, {});
  if (made && credentials.authorities.name.empty()) {
    SSL_CTX_set_default_verify_paths(made->context_.get());
  }
  return made;
}

// The certificate has no subject and expires at once. That is harmless, because no peer verifies
// it.
Context Context::self_signed() {
  // The leader encrypts each write once for each follower. AES-256 would take longer, and be no
  // stronger than the key exchange.
  auto made = make({}, {.protocols = "TLSv1.3", .ciphersuites = "TLS_AES_128_GCM_SHA256"});
  RAFTKV_CHECK(made.has_value(), "could not create a TLS 1.3 context");
  // Nodes have few connections, which are rarely idle. So these keep their buffers.
  SSL_CTX_clear_mode(made->context_.get(), SSL_MODE_RELEASE_BUFFERS);
  const Key key(EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256"));
  const Certificate certificate(X509_new());
  X509* const own = certificate.get();
  const bool done =
      key != nullptr && own != nullptr && X509_gmtime_adj(X509_getm_notBefore(own), 0) != nullptr &&
      X509_gmtime_adj(X509_getm_notAfter(own), 0) != nullptr &&
      X509_set_pubkey(own, key.get()) == 1 && X509_sign(own, key.get(), EVP_sha256()) > 0 &&
      SSL_CTX_use_cert_and_key(made->context_.get(), own, key.get(), nullptr, 1) == 1;
  RAFTKV_CHECK(done, "could not generate a TLS key and certificate");
  return *made;
}

}  // namespace raftkv::tls
