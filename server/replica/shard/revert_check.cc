#include "server/replica/shard/revert_check.h"

#include <fmt/format.h>

#include <utility>

#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {
namespace {

void put_log_position(std::string& out, const LeaderPosition& position) {
  for (const uint64_t number : {position.term, position.term_start, position.commit})
    put_varint(out, number);
}

LeaderPosition read_log_position(WireReader& in) {
  return {in.varint("term"), in.varint("start of the term"), in.varint("commit index")};
}

}  // namespace

void RevertCheck::begin_leading() {
  const raft::Status status = consensus_.status();
  term_start_ = status.last + (status.last_term == status.term ? 0 : 1);
  evidence_.reset();
  accepted_by_.reset();
}

LeaderPosition RevertCheck::own_position() const {
  return {consensus_.leading_term(), term_start_, consensus_.commit_index()};
}

std::string RevertCheck::position_message(uint32_t shard, bool with_own) const {
  std::string message(1, static_cast<char>(SideMessageType::kLogPosition));
  // A leader that was deposed in this turn may already have the commit index of its successor.
  const bool leads = consensus_.term() == consensus_.leading_term();
  put_log_position(message, leads && with_own ? own_position() : LeaderPosition());
  put_varint(message, heard_.at(shard).grant_token);
  put_log_position(message, heard_.at(shard).position);
  return message;
}

void RevertCheck::on_position(const ShardPeers::Received& received, std::string_view bytes) {
  WireReader in(bytes);
  // A position is valid only for this pair of grants. A removed shard may join another cluster, and
  // all clusters that began as one restored shard have the same token for shard 1.
  const uint64_t tokens = received.grant.token ^ shard_.record().self().grant.token;
  const Heard theirs{tokens, read_log_position(in)};
  const Heard ours{in.varint("grant token"), read_log_position(in)};
  const uint32_t sender = received.from.shard;
  if (in.failed() || !shard_.topology().is_live(sender)) return;
  // A reverted sender must not overwrite the evidence against it.
  Heard& known = heard_.at(sender);
  if (known.grant_token != theirs.grant_token || theirs.position.includes(known.position))
    known = theirs;
  if (ours.grant_token != tokens || accepted_by_[sender]) return;
  // Elections can make a reverted log long enough, but they fill it with entries of other terms.
  const auto [term, term_start, commit] = ours.position;
  const bool has_diverged =
      term != 0 && commit >= term_start && consensus_.term_at(commit).value_or(term) != term;
  if (own_position().includes(ours.position) && !has_diverged) {
    accepted_by_[sender] = term == consensus_.leading_term();
  } else {
    suspect(received, fmt::format("has seen it commit log entry {} in term {}", commit, term));
  }
}

void RevertCheck::on_topology(const ShardPeers::Received& received, const Topology& theirs) {
  const ShardRecord& own = shard_.record();
  const uint32_t sender = received.from.shard;
  const ShardInfo* self = theirs.find(own.number);
  if (self == nullptr || self->grant != own.self().grant) return;
  if (const std::string text = evidence_of_revert(own, theirs, sender); !text.empty()) {
    suspect(received, text);
  } else if (self->revision > own.self().revision && !accepted_by_[sender]) {
    suspect(received, "knows a later leader or member list of it");
  }
}

// The first round is kept, because the grant of any later round also confirms it.
void RevertCheck::suspect(const ShardPeers::Received& received, std::string_view text) {
  const ReadRound round = barrier_.request();
  if (evidence_ && (evidence_->from_listed_shard || !received.listed)) return;
  evidence_ = {fmt::format("its data was reverted to an earlier state (shard {} {})",
                           received.from.shard, text),
               received.listed, round};
}

std::optional<RevertCheck::Evidence> RevertCheck::take_confirmed_evidence() {
  if (!evidence_ || !gates_.is_open({.round = evidence_->round})) return std::nullopt;
  return std::exchange(evidence_, std::nullopt);
}

}  // namespace raftkv::server
