#include "server/process/certificate_watch.h"

#include <fmt/format.h>

#include <memory>
#include <optional>
#include <utility>

#include "server/command/cluster/member_context.h"
#include "server/net/on_pool.h"
#include "server/process/loop/system_clocks.h"

namespace raftkv::server {

CertificateWatch::CertificateWatch(const Config& config, uv_loop_t* loop, ClientPorts& client_ports,
                                   StatusService& status, EventReporter& events,
                                   ProcessStatus& process)
    : config_(config),
      loop_(loop),
      client_ports_(client_ports),
      status_(status),
      events_(events),
      process_(process) {}

Result<> CertificateWatch::read() {
  auto certificates = RAFTKV_TRY(Certificates().renewed(config_.tls, std::nullopt));
  certificates_ = std::move(certificates);
  return {};
}

Result<> CertificateWatch::use(const TlsSettings& settings) {
  auto certificates =
      RAFTKV_TRY(certificates_.renewed(settings, wall_clock_us() / 1'000'000, host_));
  apply(std::move(certificates));
  return {};
}

void CertificateWatch::apply(Certificates certificates) {
  certificates_ = std::move(certificates);
  const TlsPortConfig tls_config = certificates_.tls_config();
  client_ports_.listener().tls().config = tls_config;
  process_.tls.expiry_s = static_cast<uint64_t>(certificates_.first_expiry().at_s);
  process_.tls.expiring_authority = certificates_.first_expiry().authority;
  process_.tls.reload_error.clear();
  status_.set_tls(tls_config);
}

// Compares contents, not mtimes, because mounted secrets are swapped via a symlink. Reads in
// another thread, because a network file system may hang.
void CertificateWatch::tick(const Member* self) {
  // A node that was started alone may have an address such as 0.0.0.0.
  host_ = self != nullptr && address_conflict({}, *self).empty() ? self->client_host : "";
  process_.tls.missing_host = certificates_.lacks(host_) ? host_ : "";
  process_.tls.failures = client_ports_.listener().tls().failures;
  process_.tls.plain_clients = client_ports_.listener().tls().plain_connections();
  if (config_.tls.mode == TlsMode::kOff || std::exchange(reading_, true)) return;
  const auto found = std::make_shared<Result<Certificates>>();
  const auto renew = [found, before = certificates_, host = host_,
                      now_s = wall_clock_us() / 1'000'000] {
    *found = before.renewed(before.settings(), now_s, host);
  };
  on_pool(loop_, renew, [this, found, before = certificates_] {
    reading_ = false;
    if (certificates_ != before) return;  // CONFIG SET or SIGHUP has replaced them meanwhile
    if (*found && **found == before) return process_.tls.reload_error.clear();
    if (*found) {
      apply(std::move(**found));
      return events_.report(
          Severity::kNote, "settings",
          "The TLS files have changed and were reloaded. New connections use the new files.");
    }
    if (std::exchange(process_.tls.reload_error, found->error().text) == found->error().text)
      return;
    events_.report(
        Severity::kError, "settings",
        fmt::format("{}. The previous TLS files remain in effect.", found->error().text));
  });
}

}  // namespace raftkv::server
