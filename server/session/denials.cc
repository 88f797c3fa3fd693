// Calls and logins that the users in force do not permit. A client must not get such an error just
// because this node has not applied a change yet, or because of a change that is undone later. So
// the error waits until the rules are certain, and the call is judged again.
#include "server/command/connection/connection_commands.h"
#include "server/replica/replica.h"
#include "server/session/session.h"

namespace raftkv::server {

Execution Session::deny(const Verdict& verdict, Args args) {
  acl::Access& access = replica_.access();
  if (access.is_changing(state_.login)) return wait_for(Wait::kUsers);
  if (access.is_revoked(state_)) return leave();
  if (may_lack_users()) return wait_for(Wait::kReadIndex);
  state_.last_command = verdict.spec;
  access.record(requester_.host, state_, verdict.denial, multi_.active() ? "multi" : "toplevel");
  return reject(verdict, args);
}

// True if the call has a wrong password that may turn out right. That counts as a guess already,
// because the client can tell it from the delay.
bool Session::may_log_in_soon(const CommandSpec& spec, Args args) {
  if (replica_.executor().is_current()) return false;
  const std::optional<acl::Credentials> credentials = credentials_in(spec, args);
  if (!credentials) return false;
  const auto login = replica_.access().verify(requester_.host, state_, *credentials);
  return !login && login.error() == acl::kWrongPassword && may_lack_users();
}

// False once this node has all changes that were committed when the command came, or if it can't
// get them in time.
bool Session::may_lack_users() {
  if (replica_.executor().is_current() || replica_.node().leader() == 0) return false;
  return !view_after_barrier() && replica_.monotonic_us() < ticket_->deadline_us;
}

}  // namespace raftkv::server
