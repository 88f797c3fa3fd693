#include "client/proxy/session_keeper.h"

#include <algorithm>
#include <utility>

#include "base/parse_number.h"

namespace raftkv::client::proxy {

namespace {

constexpr uint64_t kSessionTtlMinMs = 120'000;
constexpr uint64_t kRenewalMs = 2000;
constexpr uint64_t kAcknowledgementMs = 200;
// More than the session table has room for with its default limit.
constexpr size_t kQueuedAcknowledgementsMax = 1'500'000;

}  // namespace

SessionKeeper::SessionKeeper(Environment& environment)
    : environment_(environment),
      route_(environment.context.route),
      ttl_ms_(std::max(kSessionTtlMinMs, 4 * environment.plan.outcome_timeout_ms)),
      channel_(environment) {
  route_.starting = true;
}

void SessionKeeper::acknowledge(uint64_t connection, uint64_t number) {
  if (acknowledgements_.size() < kQueuedAcknowledgementsMax) acknowledgements_[connection] = number;
}

void SessionKeeper::tick(const Target& leader, bool awaits_resumption) {
  // A write that is sent in an expired session would get UNKNOWN, so it waits for the next one.
  if (environment_.context.now_ms - renewed_at_ms_ > ttl_ms_ / 2) route_.session = 0;
  if (std::exchange(epoch_, route_.epoch) != route_.epoch) {
    channel_.reset();
    new_leader_since_ms_ = environment_.context.now_ms;
    problem_.clear();
  }
  channel_.check_timeout();
  // While writes are stalled, reads must not time out in waiting for the first session.
  const uint64_t start_wait_ms = environment_.plan.outcome_timeout_ms / 2;
  if (new_leader_since_ms_ && environment_.context.now_ms > *new_leader_since_ms_ + start_wait_ms)
    route_.starting = false;
  if (channel_.busy() || !route_.reachable) return;
  if (new_leader_since_ms_ && route_.session != 0 && awaits_resumption &&
      environment_.context.now_ms < *new_leader_since_ms_ + resp::sidecar::kGracePeriodMsMax)
    return;
  const bool urgent = new_leader_since_ms_ || route_.session == 0 || closing_ ||
                      acknowledgements_.size() >= resp::sidecar::kAcknowledgementsMax;
  const uint64_t interval_ms =
      urgent || !acknowledgements_.empty() ? kAcknowledgementMs : kRenewalMs;
  if (!(urgent && problem_.empty()) && channel_.elapsed_ms() < interval_ms) return;
  if (!closing_) return id_ == 0 ? open(leader) : renew(leader);
  if (id_ == 0) return;
  channel_.ask(leader, resp::sidecar::request_of("RAFT.SESSION", "CLOSE", id_),
               [this](const Result<std::string>& reply) {
                 if (succeeded(reply)) id_ = 0;
               });
}

void SessionKeeper::open(const Target& leader) {
  channel_.ask(leader, resp::sidecar::request_of("RAFT.SESSION", "OPEN", "TTL", ttl_ms_ / 1000),
               [this](const Result<std::string>& reply) {
                 if (!succeeded(reply) || !parse_number(*reply, id_)) id_ = 0;
               });
}

void SessionKeeper::renew(const Target& leader) {
  const size_t count = std::min(acknowledgements_.size(), resp::sidecar::kAcknowledgementsMax);
  std::vector<std::pair<uint64_t, uint64_t>> sent(count);
  std::copy_n(acknowledgements_.begin(), count, sent.begin());
  std::vector<std::string> words = {"RAFT.PROXY", "RENEW", environment_.context.secret,
                                    std::to_string(id_)};
  for (const auto& [connection, number] : sent)
    words.insert(words.end(), {std::to_string(connection), std::to_string(number)});
  const auto on_reply = [this, sent](const Result<std::string>& reply) {
    if (!succeeded(reply)) return;
    if (*reply != "1") {
      environment_.plan.log(
          fmt::format("session {} has expired or was closed; opening a new one", id_));
      id_ = 0;
    }
    route_.session = id_;
    route_.starting = false;
    new_leader_since_ms_.reset();
    renewed_at_ms_ = environment_.context.now_ms - channel_.elapsed_ms();
    for (const auto& [connection, number] : sent) {
      if (acknowledgements_.at(connection) == number) acknowledgements_.erase(connection);
    }
  };
  const std::vector<std::string_view> views(words.begin(), words.end());
  channel_.ask(leader, resp::sidecar::encode_request(views), on_reply);
}

// Requests fail in every failover, so a failure is logged only while writes depend on it.
bool SessionKeeper::succeeded(const Result<std::string>& reply) {
  const std::string problem = reply ? "" : reply.error().text;
  if (std::exchange(problem_, problem) != problem && !reply && route_.session == 0)
    environment_.plan.log("could not open or renew the session, so writes must wait: " + problem);
  if (!reply) route_.starting = false;  // reads need no session
  return reply.has_value();
}

}  // namespace raftkv::client::proxy
