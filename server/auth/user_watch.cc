#include "server/auth/user_watch.h"

#include <glog/logging.h>

#include <utility>
#include <vector>

#include "server/auth/user_files.h"
#include "server/net/on_pool.h"

namespace raftkv::server {

UserWatch::UserWatch(uv_loop_t* loop, Host& host, std::string data_dir)
    : loop_(loop),
      host_(host),
      data_dir_(std::move(data_dir)),
      last_seen_accounts_(host.services.access().accounts()),
      written_changes_(last_seen_accounts_->users().changes) {
  host.services.access().set_catching_up(true);
}

bool UserWatch::follow(bool caught_up) {
  acl::Access& access = host_.services.access();
  const bool changed = access.accounts() != last_seen_accounts_;
  if (changed) {
    access.audit().users_changed(last_seen_accounts_->users(), access.accounts()->users());
    last_seen_accounts_ = access.accounts();
    close_revoked();
  }
  write();
  if (caught_up) access.set_catching_up(false);
  return changed;
}

void UserWatch::close_revoked() {
  std::vector<uint64_t> revoked;
  host_.clients.for_each([&](const ClientState& client) {
    if (host_.services.access().is_revoked(client)) revoked.push_back(client.id);
  });
  for (const uint64_t id : revoked) host_.clients.kill(id);
}

// Saves changed users to DATA_DIR/users on the thread pool. Only one write is in flight, so that
// older users never overwrite newer ones.
void UserWatch::write() {
  const acl::UserSet& users = host_.services.access().users().in_force();
  if (writing_ || written_changes_ == users.changes || uv_now(loop_) < retry_ms_) return;
  writing_ = true;
  const auto result = std::make_shared<std::expected<void, std::string>>();
  const auto work = [this, result, index = host_.dataset.applied_index(),
                     encoded = users.encode()] {
    *result = write_applied_users(data_dir_, index, encoded);
  };
  on_pool(loop_, work, [this, result, changes = users.changes] {
    writing_ = false;
    if (*result) {
      written_changes_ = changes;
      return write();
    }
    retry_ms_ = uv_now(loop_) + kRetryMs;
    LOG_EVERY_T(ERROR, 60) << result->error() << ". If this node restarts before that is fixed, "
                           << "it has older users until it has applied its log";
  });
}

}  // namespace raftkv::server
