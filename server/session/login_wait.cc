#include "server/session/login_wait.h"

#include "server/replica/replica.h"

namespace raftkv::server {
namespace {

// Shorter than the time after which raftkv-cli tries another node.
constexpr uint64_t kLoginWaitUs = 1'000'000;

}  // namespace

LoginWait::LoginWait(const Replica& replica, const ClientState& client)
    : client_(client), deadline_us_(replica.monotonic_us() + kLoginWaitUs) {}

bool LoginWait::over(Replica& replica) {
  const acl::Access& access = replica.access();
  if (access.is_revoked(client_)) {
    error_ = "NOPERM this connection's credentials are no longer valid";
  } else if (access.is_confirmed(client_.login.number) ||
             client_.login.user_id == acl::kOperatorId) {
    error_.clear();
    return true;
  } else if (replica.monotonic_us() >= deadline_us_) {
    error_ =
        "CLUSTERDOWN could not change shards or slot assignments because shard 1 has not confirmed "
        "this connection's credentials; check that shard 1 is running and reachable from this "
        "shard";
  }
  return !error_.empty();
}

}  // namespace raftkv::server
