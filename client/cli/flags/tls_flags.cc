#include "client/cli/flags/tls_flags.h"

#include <cstdlib>
#include <filesystem>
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
    return prefix_.empty() ? help.append("; can also be set with ").append(variable) : help;
  };
  flags.toggle(prefix_ + "tls", &on_, "connect with TLS; implied by any of the next five flags");
  flags.text(
      prefix_ + "cacert", &cacert_,
      or_variable("trust the CA certificates in this file instead of the system's trust store",
                  "RAFTKV_CACERT"));
  flags.text(prefix_ + "cert", &cert_, or_variable("the client certificate file", "RAFTKV_CERT"));
  // For put and get, --key names the key in the dataset.
  key_flag_ = prefix_ + (flags.has(prefix_ + "key") ? "tls_key" : "key");
  flags.text(key_flag_, &key_,
             or_variable("the private key file for the client certificate", "RAFTKV_KEY"));
  flags.text(
      prefix_ + "sni", &sni_,
      "the host name to expect in the server certificate (default: the host you connect to)");
  flags.toggle(prefix_ + "insecure", &insecure_, "do not verify the server certificate");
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

Result<TlsOptions> TlsFlags::options(PrintWarning warn) const {
  if (!on_ && !insecure_ && (cacert_ + cert_ + key_ + sni_).empty()) return TlsOptions{};
  const auto read = [*this] {
    const std::string dashes = "--" + prefix_;
    return tls::Credentials::read({dashes + "cert", cert_}, {"--" + key_flag_, key_},
                                  {dashes + "cacert", cacert_});
  };
  // A pipe can be read only once, which is no cause for a warning.
  for (const std::string& path : {cert_, key_, cacert_}) {
    if (std::error_code ignored; std::filesystem::is_fifo(path, ignored)) warn = nullptr;
  }
  auto context = RAFTKV_TRY(follow_tls_files(read, std::move(warn)));
  return TlsOptions{.context = std::move(context), .server_name = sni_, .insecure = insecure_};
}

}  // namespace raftkv::client
