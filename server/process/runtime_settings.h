// CONFIG GET, SET and REWRITE, and SIGHUP: how settings are read and changed while the process
// runs. Main thread, without the consensus lock. It takes that lock to replace the configuration,
// because the standby thread reads it.
#pragma once

#include <expected>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "server/command/core/settings.h"
#include "server/process/certificate_watch.h"
#include "server/process/client_ports.h"
#include "server/process/loop/event_reporter.h"
#include "server/process/node_persistence.h"
#include "server/process/status_service.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"
#include "server/settings/inert_settings.h"

namespace raftkv::server {

class RuntimeSettings final : public Settings {
 public:
  // The references must outlive this object.
  RuntimeSettings(Config& config, Mutex& consensus_lock, const ReplicaSlot& replica,
                  NodePersistence& persistence, ClientPorts& client_ports,
                  const StatusService& status, CertificateWatch& certificates,
                  EventReporter& events);

  // Reads the file of --config again, and applies the settings that may change while the server
  // runs. The error is one line for the operator; nothing has changed then.
  Result<> reload();
  void apply_log_level();

  std::vector<Setting> matching(const SettingFilter& wanted) const override;
  NumericSettings numbers() const override;
  std::string redis_config_file() const override;
  std::expected<void, SettingError> change(std::span<const SettingChange> changes) override;
  Result<> rewrite() override;
  Result<std::string> read_acl_file() const override;
  Result<> write_acl_file(std::string_view text) override;

  // Adapts the limits that follow from maxmemory, and warns if it is too high. Call this once when
  // the replica has started.
  void apply_maxmemory();

 private:
  Config exchange_config(Config config);
  void apply_settings();
  void limit_large_requests();

  Config& config_;
  Mutex& consensus_lock_;
  const ReplicaSlot& replica_;
  NodePersistence& persistence_;
  ClientPorts& client_ports_;
  const StatusService& status_;
  CertificateWatch& certificates_;
  EventReporter& events_;

  InertSettings inert_settings_;
  LogLevel log_level_ = LogLevel::kNotice;  // as last applied
};

}  // namespace raftkv::server
