// Encodes memberships and descriptions of snapshots. The layout is in raft/codec.h.
#include <iterator>
#include <vector>

#include "base/check.h"
#include "base/wire.h"
#include "raft/codec.h"
#include "raft/membership.h"

namespace raftkv::raft {
namespace {

void put_ids(const std::vector<NodeId>& ids, std::string& out) {
  put_varint(out, ids.size());
  for (NodeId id : ids) put_varint(out, id);
}

void put_membership(const Membership& membership, std::string& out) {
  const auto valid = validate_membership(membership);
  RAFTKV_CHECK(valid, "cannot encode an invalid membership: " + valid.error().text);
  put_flags(out, membership.joint(), false);
  put_ids(membership.voters, out);
  if (membership.joint()) put_ids(membership.outgoing_voters, out);
  put_ids(membership.learners, out);
  // The contexts are ordered by id, and each member has one.
  for (const auto& [id, context] : membership.contexts) {
    put_varint(out, context.size());
    out.append(context);
  }
}

std::vector<NodeId> parse_node_ids(WireReader& in, size_t count_max) {
  std::vector<NodeId> ids;
  const uint64_t count = in.varint("the number of members");
  if (count > count_max) in.fail("the membership has ", "too many members");
  for (uint64_t i = 0; i < count && !in.failed(); i++) ids.push_back(in.varint("a member"));
  return ids;
}

Membership parse_membership_fields(WireReader& in) {
  Membership membership;
  const bool joint = in.flags(1, "a membership's flags") != 0;
  membership.voters = parse_node_ids(in, Configuration::kVotersMax);
  if (joint) {
    membership.outgoing_voters = parse_node_ids(in, Configuration::kVotersMax);
    if (membership.outgoing_voters.empty())
      in.fail("the joint membership has no ", "outgoing voters");
  }
  membership.learners = parse_node_ids(in, Configuration::kLearnersMax);
  for (const auto* ids : {&membership.voters, &membership.outgoing_voters, &membership.learners}) {
    for (NodeId id : *ids) membership.contexts.try_emplace(id);
  }
  for (auto& [id, context] : membership.contexts) {
    context = in.take(in.varint("a context's length"), "a member's context");
  }
  if (in.failed()) return {};
  if (const auto valid = validate_membership(membership); !valid) {
    in.fail("", valid.error().text.c_str());
  }
  return membership;
}

template <typename Value>
Result<Value> value_if_fully_read(const WireReader& in, Value value) {
  if (in.failed()) return std::unexpected(in.error());
  if (!in.rest().empty()) {
    return std::unexpected("unexpected trailing bytes: " + std::to_string(in.rest().size()));
  }
  return value;
}

}  // namespace

void encode_membership(const Membership& membership, std::string& out) {
  put_membership(membership, out);
}

Result<Membership> decode_membership(std::string_view bytes) {
  WireReader in(bytes);
  Membership membership = parse_membership_fields(in);
  return value_if_fully_read(in, std::move(membership));
}

void encode_snapshot_meta(const SnapshotMeta& meta, std::string& out) {
  put_varint(out, meta.index);
  put_varint(out, meta.term);
  put_varint(out, meta.time_us);
  const bool known = meta.membership != Membership{};
  put_flags(out, known, false);
  if (known) put_membership(meta.membership, out);
}

Result<SnapshotMeta> decode_snapshot_meta(std::string_view bytes) {
  WireReader in(bytes);
  SnapshotMeta meta;
  meta.index = in.varint("a snapshot's index");
  meta.term = in.varint("a snapshot's term");
  meta.time_us = in.varint("a snapshot's time");
  const bool known = in.flags(1, "a snapshot's flags") != 0;
  if (known) meta.membership = parse_membership_fields(in);
  if (!in.failed() && (meta.index == 0) != (meta.term == 0)) {
    in.fail("inconsistent index and term in ", "the snapshot metadata");
  }
  return value_if_fully_read(in, std::move(meta));
}

}  // namespace raftkv::raft
