// What a node does when the users in force change: it closes the connections that they no longer
// permit, reports the change, and writes the users into its data directory. Main thread only.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <string>

#include "server/command/connection/access.h"
#include "server/command/core/host.h"

namespace raftkv::server {

class UserWatch {
 public:
  // `host` and this object must live until the loop ends.
  UserWatch(uv_loop_t* loop, Host& host, std::string data_dir);

  // Call this after each turn, before replies are sent. `caught_up`: the node has applied all that
  // was committed when it started. True if Access::accounts() has changed.
  bool follow(bool caught_up);

 private:
  static constexpr uint64_t kRetryMs = 1000;

  void close_revoked();
  void write();

  uv_loop_t* const loop_;
  Host& host_;
  const std::string data_dir_;
  std::shared_ptr<const acl::Accounts> last_seen_accounts_;
  uint64_t written_changes_;  // UserSet::changes in the file
  uint64_t retry_ms_ = 0;     // loop time; after a write has failed
  bool writing_ = false;
};

}  // namespace raftkv::server
