// Drives a membership change or a leadership transfer: sends the command and polls the member list
// until it shows the change. Idempotent: a change that is already made is not sent again.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/error.h"
#include "client/admin/members_view.h"
#include "client/cluster_client.h"
#include "client/progress_deadline.h"

namespace raftkv::client {

// Enough for several elections: a cluster without a leader for this long has no quorum.
inline constexpr std::chrono::seconds kLeaderWaitMax{10};

class ClusterChange {
 public:
  // `notify` is called with lines of progress, without a newline.
  ClusterChange(std::vector<Address> nodes, ProgressDeadline deadline,
                std::function<void(const std::string&)> notify);

  // The members after the change.
  using Outcome = Result<MembersView>;

  // Returns once the node votes and has loaded its data; without `promote`, once it is a learner.
  Outcome add(uint64_t id, const std::string& client, const std::string& peer, bool promote);
  // Without `force`, a running voter is removed only once the other voters have loaded their data.
  Outcome remove(uint64_t id, bool force, bool dry_run = false);
  // Has the leader check that it would add this node in the place of `old_id`. Changes nothing.
  Outcome check_replacement(uint64_t old_id, uint64_t id, const std::string& client,
                            const std::string& peer);
  // Without `force`, first waits until the learner has loaded its data.
  Outcome promote(uint64_t id, bool force);
  Outcome update(uint64_t id, const std::string& client, const std::string& peer, bool force);
  // Transfers leadership to `target`; 0: to the most suitable voter.
  Outcome transfer(uint64_t target);

  // Returns the current membership. This and the changes fail after some seconds without a leader,
  // even if the deadline is later.
  Result<MembersView> view();

 private:
  // True if the member list shows the change. If the function is empty, the leader's OK is enough.
  using Done = std::function<bool(const MembersView&)>;

  // Sends `args`, unless they are empty or the change is `done` already. Waits until it is `done`.
  Outcome execute(const std::vector<std::string>& args, const Done& done);
  // Polls until `obstacle` returns an empty string, and shows its other results as progress. After
  // a timeout, the error is the last obstacle.
  Outcome wait_while(const std::function<std::string(const MembersView&)>& obstacle);
  Outcome wait_for_new_voter(uint64_t id, const std::string& client);
  // Waits until the responsive members for which `matters` is true have loaded their data.
  Outcome wait_for_data(const std::function<bool(const MemberView&)>& matters);
  // Sleeps until the next poll. False if the deadline leaves no time for one.
  bool pause() const;

  // Sends a command that has the option DRYRUN.
  Outcome check(const std::vector<std::string>& args);

  std::vector<Address> nodes_;
  ProgressDeadline deadline_;
  std::function<void(const std::string&)> notify_;
};

}  // namespace raftkv::client
