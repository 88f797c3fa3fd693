#include "server/process/enrollment.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <sysexits.h>
#include <unistd.h>

#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "server/peer/founding.h"
#include "server/process/loop/system_clocks.h"
#include "server/process/restart_process.h"
#include "server/settings/name_settings.h"

namespace raftkv::server {

Enrollment::Enrollment(const Config& config, PeerLoop& peer_loop, TurnLoop& turns,
                       const ReplicaSlot& replica, DataDirectory& directory, PeerNetwork& peers,
                       EventReporter& events, ProcessStatus& process)
    : config_(config),
      peer_loop_(peer_loop),
      turns_(turns),
      replica_(replica),
      directory_(directory),
      peers_(peers),
      events_(events),
      process_(process) {}

void Enrollment::add_peer_callbacks(PeerOptions& options) {
  options.on_join_request = std::bind_front(&Enrollment::answer_join_request, this);
  options.refusal = std::bind_front(&Enrollment::refusal_without_id, this);
}

// --- asking ------------------------------------------------------------------------------------

Result<> Enrollment::finish_setting_aside() {
  const auto folder = RAFTKV_TRY(storage::finish_setting_aside(config_.data_dir));
  if (folder.empty()) return {};
  events_.report(Severity::kWarning, "members",
                 fmt::format("This node is joining as a new member. Its old data was moved to {}; "
                             "delete that directory when you no longer need it.",
                             folder));
  return {};
}

void Enrollment::start(Result<std::string> import_digest) {
  if (!config_.named()) return;
  import_digest_ = std::move(import_digest);
  is_enrolling_ = true;
  joiner_.emplace(Joiner::Options{.name = config_.node_name,
                                  .addresses = config_.announced,
                                  .peers = config_.peers,
                                  .import_digest = import_digest_.value_or(""),
                                  .stays_learner = config_.no_promote},
                  directory_.identity());
  if (!directory_.identity().has_cluster()) {
    process_.enrollment = {
        .what = config_.node_name + " has an empty data directory and is contacting its peers",
        .advice = "Wait a moment."};
    return;
  }
  delete_bootstrap_file(config_.bootstrap);
  if (!config_.bootstrap.starts_with('/') || ::access(config_.bootstrap.c_str(), F_OK) != 0) return;
  events_.report(
      Severity::kWarning, "members",
      fmt::format(
          "Could not delete {}. Delete this file manually on all nodes. Otherwise, if the nodes "
          "ever start without their data volumes, they will bootstrap a new, empty cluster.",
          config_.bootstrap));
}

void Enrollment::ask_peers() {
  if (!is_enrolling_ || process_.stopping || std::exchange(requests_in_flight_, true)) return;
  std::string no_founding = why_bootstrap_is_denied(config_.bootstrap, wall_clock_us() / 1'000'000);
  if (no_founding.empty() && !import_digest_) no_founding = import_digest_.error().text;
  const std::lock_guard lock(peer_loop_.lock());
  const std::vector<Address>& peers = joiner_->begin_round(std::move(no_founding));
  const auto answers = std::make_shared<std::vector<Joiner::Answer>>(peers.size());
  const auto missing = std::make_shared<size_t>(peers.size());
  attempts_.resize(peers.size());
  for (size_t i = 0; i < peers.size(); ++i) {
    const auto done = [=, this, asked = peers[i]](const Result<std::string>& bytes) {
      Joiner::Answer& answer = (*answers)[i];
      answer = bytes ? decode_join_reply(*bytes) : std::unexpected(bytes.error());
      // Tries the host's next IP address next time if this one failed or belongs to another node.
      if (!answer || peer_endpoint(answer->from.member) != asked) ++attempts_[i];
      if (--*missing == 0) peer_loop_.post([=, this] { on_answers(*answers); });
    };
    peers_.transport().request_join({.purpose = Purpose::kJoinRequest,
                                     .host = peers[i].host,
                                     .port = peers[i].port,
                                     .attempt = attempts_[i],
                                     .join_request = encode_join_request(joiner_->description())},
                                    done);
  }
  turns_.request_turn();
}

void Enrollment::on_answers(const std::vector<Joiner::Answer>& answers) {
  using Kind = Joiner::Decision::Kind;
  requests_in_flight_ = false;
  if (!is_enrolling_ || process_.stopping) return;
  // The lock is held until the process restarts, so that no peer gets an answer that predates the
  // decision.
  const std::lock_guard lock(peer_loop_.lock());
  Joiner::Decision decision =
      joiner_->end_round(answers, replica_->consensus().shared().node().status().last == 0);
  is_enrolling_ = decision.kind != Kind::kDone;
  if (decision.kind == Kind::kAskAgain || decision.kind == Kind::kDone) {
    if (decision.what != process_.enrollment.what) LOG(INFO) << decision.what;
    process_.enrollment = {std::move(decision.what), std::move(decision.advice)};
    return;
  }
  if (decision.kind == Kind::kSetAside) set_aside_and_restart(decision.what);
  directory_.store_identity(std::move(decision.identity));
  restart_as_planned(decision.what);
}

void Enrollment::set_aside_and_restart(const std::string& why) {
  if (auto begun = storage::begin_setting_aside(config_.data_dir); !begun) {
    exit_because(fmt::format("{}, but {}", why, begun.error().text), EX_IOERR);
  }
  restart_as_planned(why);
}

void Enrollment::leave_if_rolled_back() {
  // Each tick sends this node's report, from which the other nodes give the right advice.
  constexpr int kTicksBeforeExit = 4;
  if (!peers_.raft_status().rolled_back) return;
  if (config_.named()) {
    set_aside_and_restart(
        "the data directory is an outdated copy: it is missing writes that this node acknowledged");
  }
  if (ticks_rolled_back_++ == 0) directory_.mark_as_rolled_back();
  if (ticks_rolled_back_ > kTicksBeforeExit) directory_.exit_as_rolled_back();
}

// --- answering, under the consensus lock ---------------------------------------------------------

JoinHandler Enrollment::handler() {
  const storage::Identity& identity = directory_.identity();
  const raft::Node& node = replica_->consensus().shared().node();
  return {.description = joiner_ ? joiner_->description()
                                 : NodeDescription{.member = config_.announced,
                                                   .incarnation = identity.incarnation,
                                                   .shard_id = identity.shard_id},
          .founders = identity.founders,
          .status = node.status(),
          .membership = node.membership().membership,
          .settled = node.membership_settled(),
          .election_timeout_us = config_.replica.raft.election_timeout_us};
}

Result<std::string> Enrollment::answer_join_request(std::string_view join_request) {
  const auto asker = decode_join_request(join_request);
  if (!asker) return std::unexpected(asker.error());
  if (joiner_) joiner_->on_cluster_seen(asker->shard_id);
  const JoinHandler::Response result = handler().handle(*asker);
  if (!result.changes.empty() && !peer_loop_.queue_full()) {
    peer_loop_.post([this, asker = *asker] { admit(asker); });
  }
  return encode_join_reply(result.answer);
}

PeerError Enrollment::refusal_without_id(const Hello& hello) {
  if (!joiner_ || directory_.identity().has_cluster()) return {};
  if (!hello.founding()) joiner_->on_cluster_seen(printable(hello.shard_id));
  return empty_directory_refusal(hello.target_id);
}

// Proposes the membership change that adds `asker`. It asks the JoinHandler again, because the
// members may have changed since answer_join_request(). Main thread, without the consensus lock.
void Enrollment::admit(const NodeDescription& asker) {
  if (process_.stopping) return;
  replica_->consensus().begin_turn();
  const JoinHandler::Response result = [&] {
    const std::lock_guard lock(peer_loop_.lock());
    return handler().handle(asker);
  }();
  if (result.changes.empty() || !replica_->leadership().change_all_members(result.changes)) return;
  events_.report(Severity::kNote, "members",
                 fmt::format("{} at {} has an empty data directory, so {}.", asker.name,
                             peer_endpoint(asker.member).to_string(), result.answer.text));
}

}  // namespace raftkv::server
