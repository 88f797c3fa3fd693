#include "server/replica/core/core_handle.h"

namespace raftkv::server {

CoreHandle::CoreHandle(SharedCore& core, ReplicaPorts& ports, const raft::Term& leading_term)
    : core_(core), ports_(ports), leading_term_(leading_term) {
  copy();
}

void CoreHandle::copy() {
  const raft::Node& node = core_.node();
  // A leader replaces no entry of its log, so within its term the index identifies the membership.
  const bool same_members = is_leader() && node.term() == term() && node.is_leader() &&
                            node.membership().index == membership_.index;
  if (!same_members && node.membership() != membership_) membership_ = node.membership();
  status_ = node.status();
  membership_settled_ = node.membership_settled();
  last_time_us_ = node.last_time_us();
  next_deadline_ = node.next_deadline();
}

bool CoreHandle::has_ready(bool with_apply) const {
  const std::lock_guard lock(ports_.consensus_lock());
  return core_.has_ready(with_apply);
}

raft::SnapshotMeta CoreHandle::snapshot_meta(raft::Index index) const {
  const std::lock_guard lock(ports_.consensus_lock());
  return core_.node().snapshot_meta(index);
}

bool CoreHandle::wants_snapshot(const raft::SnapshotMeta& meta) const {
  const std::lock_guard lock(ports_.consensus_lock());
  return core_.node().wants_snapshot(meta);
}

std::expected<raft::Index, raft::ProposeError> CoreHandle::propose(raft::Payload payload,
                                                                   uint64_t time_us,
                                                                   raft::EntryKind kind) {
  return with_core([&](SharedCore& core) {
    return leads() ? core.node().propose(std::move(payload), time_us, kind)
                   : std::unexpected(raft::ProposeError::kNotLeader);
  });
}

std::expected<raft::Index, raft::ChangeError> CoreHandle::change_members(
    const std::vector<raft::MemberChange>& changes) {
  return with_core([&](SharedCore& core) {
    return leads() ? core.node().change_members(changes)
                   : std::unexpected(raft::ChangeError::kNotLeader);
  });
}

uint64_t CoreHandle::read_as_leader() {
  if (core_.node().lease_valid()) core_.tick();
  return leads() ? core_.node().read() : 0;
}

uint64_t CoreHandle::read() {
  return with_core([&](SharedCore&) { return read_as_leader(); });
}

uint64_t CoreHandle::read_from_leader() {
  return with_core([&](SharedCore& core) {
    return core.node().is_leader() ? read_as_leader() : core.node().read_from_leader();
  });
}

raft::Ready CoreHandle::take_ready(bool with_apply) {
  return with_core([&](SharedCore& core) { return core.take_ready(with_apply); });
}

bool CoreHandle::transfer(raft::NodeId target) {
  return with_core([&](SharedCore& core) { return core.node().transfer(target); });
}

void CoreHandle::set_electable(bool electable) {
  with_core([&](SharedCore& core) { core.set_electable(electable); });
}

void CoreHandle::compact(raft::Index index, raft::Index first_index) {
  with_core([&](SharedCore& core) { core.node().compact(index, first_index); });
}

bool CoreHandle::restore(const raft::SnapshotMeta& meta) {
  return with_core([&](SharedCore& core) { return core.node().restore(meta); });
}

void CoreHandle::snapshot_sent(raft::NodeId to, raft::Index index) {
  with_core([&](SharedCore& core) { core.node().snapshot_sent(to, index); });
}

}  // namespace raftkv::server
