// Enrollment: a node with --node_name asks its peers for its id (server/cluster/joiner.h), and
// every node answers such join requests (server/cluster/join_handler.h). Main thread, without the
// consensus lock, except for the transport's callbacks.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/cluster/join_handler.h"
#include "server/cluster/joiner.h"
#include "server/health/process_status.h"
#include "server/process/data_directory.h"
#include "server/process/loop/event_reporter.h"
#include "server/process/loop/peer_loop.h"
#include "server/process/loop/turn_loop.h"
#include "server/process/peer_network.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"

namespace raftkv::server {

class Enrollment {
 public:
  // The references must outlive this object.
  Enrollment(const Config& config, PeerLoop& peer_loop, TurnLoop& turns, const ReplicaSlot& replica,
             DataDirectory& directory, PeerNetwork& peers, EventReporter& events,
             ProcessStatus& process);

  // Call this before the data directory is opened. If the previous run decided to join as a new
  // node, moves the old data away. The error is one line for the operator.
  Result<> finish_setting_aside();
  void add_peer_callbacks(PeerOptions& options);
  // Call this once the replica exists. `import_digest`: ClusterBootstrap::import_digest().
  void start(Result<std::string> import_digest);
  // Call this twice a second. Begins a round of join requests, whose result may restart the
  // process.
  void ask_peers();
  // Call this twice a second. If the data directory has turned out to be an old copy, a named node
  // sets it aside and joins anew. Any other node exits, after it has told its peers why.
  void leave_if_rolled_back();
  // Stops enrolling: this process has seen its own removal and must not rejoin.
  void withdraw() { is_enrolling_ = false; }

 private:
  void on_answers(const std::vector<Joiner::Answer>& answers);
  [[noreturn]] void set_aside_and_restart(const std::string& why);
  void admit(const NodeDescription& asker);

  // Under the consensus lock, in the main thread or in the standby.
  JoinHandler handler();
  Result<std::string> answer_join_request(std::string_view join_request);
  PeerError refusal_without_id(const Hello& hello);

  const Config& config_;
  PeerLoop& peer_loop_;
  TurnLoop& turns_;
  const ReplicaSlot& replica_;
  DataDirectory& directory_;
  PeerNetwork& peers_;
  EventReporter& events_;
  ProcessStatus& process_;

  Result<std::string> import_digest_;
  bool requests_in_flight_ = false;  // a round of join requests is in flight
  bool is_enrolling_ = false;        // until Joiner::Decision::Kind::kDone, or withdraw()
  int ticks_rolled_back_ = 0;

  // Under the consensus lock.
  std::optional<Joiner> joiner_;    // with --node_name
  std::vector<uint64_t> attempts_;  // Dialer::Request::attempt of each peer that it asks
};

}  // namespace raftkv::server
