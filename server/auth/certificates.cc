#include "server/auth/certificates.h"

#include <utility>

namespace raftkv::server {

Result<Certificates> Certificates::renewed(const TlsSettings& settings,
                                           std::optional<uint64_t> now_s,
                                           const std::string& host) const {
  Certificates next;
  next.settings_ = settings;
  if (settings.mode == TlsMode::kOff) return next;
  auto files = RAFTKV_TRY(tls::Credentials::read({"--tls_cert_file", settings.cert_file},
                                                 {"--tls_key_file", settings.key_file},
                                                 {"--tls_ca_cert_file", settings.ca_cert_file}));
  next.files_ = std::move(files);
  if (next == *this) return *this;
  auto context = RAFTKV_TRY(tls::Context::for_server(next.files_, settings.algorithms));
  next.context_ = std::move(context);
  const tls::PemFile& certificate = next.files_.certificate;
  if (!now_s || certificate.text == files_.certificate.text) return next;
  const auto now = static_cast<int64_t>(*now_s);
  if (now >= next.context_.validity().until_s) {
    return std::unexpected(certificate.name + ": the certificate has expired");
  }
  if (now < next.context_.validity().from_s) {
    return std::unexpected(certificate.name + ": the certificate is not valid yet");
  }
  if (context_ && !lacks(host) && next.lacks(host)) {
    return std::unexpected(certificate.name + ": the certificate is not valid for " + host +
                           ", the address that clients use for this node");
  }
  return next;
}

}  // namespace raftkv::server
