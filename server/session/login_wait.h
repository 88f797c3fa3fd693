// A change of the topology waits until shard 1 has confirmed the client's login. A shard that is
// behind may have accepted a revoked password. Main thread only.
#pragma once

#include <cstdint>
#include <string>

#include "server/command/core/client_state.h"
#include "server/session/pending_operation.h"

namespace raftkv::server {

class LoginWait final : public PendingOperation {
 public:
  LoginWait(const Replica& replica, const ClientState& client);

  bool over(Replica& replica) override;
  const std::string& outcome() const override { return error_; }
  uint64_t deadline_us() const override { return deadline_us_; }

 private:
  const ClientState& client_;
  const uint64_t deadline_us_;
  std::string error_;
};

}  // namespace raftkv::server
