// The TLS certificates of the ports for clients and for HTTP. They are reloaded when their files or
// their settings change. Main thread, without the consensus lock. The errors are one line for the
// operator.
#pragma once

#include <uv.h>

#include <string>

#include "base/error.h"
#include "server/auth/certificates.h"
#include "server/health/process_status.h"
#include "server/process/client_ports.h"
#include "server/process/loop/event_reporter.h"
#include "server/process/status_service.h"
#include "server/settings/config.h"

namespace raftkv::server {

class CertificateWatch {
 public:
  // The references must outlive this object.
  CertificateWatch(const Config& config, uv_loop_t* loop, ClientPorts& client_ports,
                   StatusService& status, EventReporter& events, ProcessStatus& process);

  // Call this first. Reads the files.
  Result<> read();
  // Passes what read() has found to the ports, which must be bound.
  void start() { apply(certificates_); }
  // Loads the certificates that `settings` name, and uses them for new connections. For CONFIG SET
  // and SIGHUP. After an error nothing has changed.
  Result<> use(const TlsSettings& settings);
  // Call this twice a second. Looks for changes of the files. `self`: this node as a member; null
  // if it is none.
  void tick(const Member* self);

 private:
  void apply(Certificates certificates);

  const Config& config_;
  uv_loop_t* const loop_;
  ClientPorts& client_ports_;
  StatusService& status_;
  EventReporter& events_;
  ProcessStatus& process_;

  Certificates certificates_;
  std::string host_;      // to which redirects send clients; empty: not known
  bool reading_ = false;  // the thread pool is reading the TLS files
};

}  // namespace raftkv::server
