#include "client/cli/flags/tls_flags.h"

#include <cstdlib>
#include <utility>

namespace raftkv::client {

TlsFlags::TlsFlags(std::string prefix) : prefix_(std::move(prefix)) {
  const auto variable = [](const char* name) {
    const char* const value = std::getenv(name);
    return value != nullptr ? value : "";
  };
  if (!prefix_.empty()) return;
  cacert_ = variable("RAFTKV_CACERT");
  cert_ = variable("RAFTKV_CERT");
  key_ = variable("RAFTKV_KEY");
}

void TlsFlags::declare(Flags& flags) {
  const auto or_variable = [this](std::string help, std::string_view variable) {
    return prefix_.empty() ? help.append("; or ").append(variable) : help;
  };
  flags.toggle(prefix_ + "tls", &on_, "connect with TLS; each of the next five flags implies it");
  flags.text(prefix_ + "cacert", &cacert_,
             or_variable("the authorities to trust, instead of the system's", "RAFTKV_CACERT"));
  flags.text(prefix_ + "cert", &cert_, or_variable("a client certificate", "RAFTKV_CERT"));
  // For put, get, del and incr, --key names the key in the dataset.
  key_flag_ = prefix_ + (flags.has(prefix_ + "key") ? "tls_key" : "key");
  flags.text(key_flag_, &key_, or_variable("its private key", "RAFTKV_KEY"));
  flags.text(prefix_ + "sni", &sni_,
             "the name that a server's certificate must have, instead of the host in its address");
  flags.toggle(prefix_ + "insecure", &insecure_, "accept any server certificate");
}

Result<Urls> TlsFlags::read_urls(std::string_view addresses) {
  auto urls = split_urls(addresses);
  on_ |= urls && urls->tls;
  return urls;
}

void TlsFlags::complete_from(const LocalNode& node) {
  on_ |= node.tls;
  if (cacert_.empty()) cacert_ = node.cacert;
  if (!cert_.empty() || !key_.empty()) return;
  cert_ = node.cert;
  key_ = node.key;
}

Result<TlsOptions> TlsFlags::options() const {
  if (!on_ && !insecure_ && (cacert_ + cert_ + key_ + sni_).empty()) return TlsOptions{};
  const std::string dashes = "--" + prefix_;
  const auto files = RAFTKV_TRY(tls::Credentials::read(
      {dashes + "cert", cert_}, {"--" + key_flag_, key_}, {dashes + "cacert", cacert_}));
  auto context = RAFTKV_TRY(tls::Context::for_client(files));
  return TlsOptions{.context = std::move(context), .server_name = sni_, .insecure = insecure_};
}

}  // namespace raftkv::client
