// The byte formats of log entries of kind kInternal, and of the side message with a digest. Numbers
// are as in raft/codec.h. A digest is 16 bytes, its low half first, little-endian.
//
//   entry   1 check     flags (1 with sessions)
//           2 verdict   index, flags (1 has a digest), digest if it has one
//           3 skip      index, ordinal: poison_vote.h
//           4 clock     the Unix epoch, 8 bytes
//           5 upgrade   the cluster version
//   message 1 report    index, digest
//
// An entry that can't be parsed, or is of an unknown kind, aborts the process: otherwise this node
// would miss a decision that the others follow. The receiver of such a message may ignore it.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "base/error.h"
#include "raft/types.h"
#include "server/replica/format/command_position.h"
#include "storage/data/keyspace.h"

namespace raftkv::server {

using Digest = data::Keyspace::Digest;

// Asks every replica for the digest of its dataset as it is after this entry.
struct DigestCheck {
  // Whether the digest includes the state other than keys, such as the sessions of RAFT.ONCE. The
  // entry says so, because all replicas must compute the same digest.
  bool with_sessions = true;

  friend bool operator==(const DigestCheck&, const DigestCheck&) = default;
};

// The result of the check at `index`.
struct DigestVerdict {
  raft::Index index = 0;
  // The digest that a majority of the voters has; nothing if there is no such majority.
  std::optional<Digest> digest;

  friend bool operator==(const DigestVerdict&, const DigestVerdict&) = default;
};

// Tells every replica to skip this command (poison_vote.h).
struct PoisonDecision {
  CommandPosition command;

  friend bool operator==(const PoisonDecision&, const PoisonDecision&) = default;
};

// Begins a new epoch of the clock: see data::Databases::unix_epoch().
struct ClockReset {
  data::TimeMs unix_epoch = 0;

  friend bool operator==(const ClockReset&, const ClockReset&) = default;
};

// Raises the cluster version. This form never changes: an older release reads it to know that it
// must stop here.
struct Upgrade {
  uint32_t version = 0;

  friend bool operator==(const Upgrade&, const Upgrade&) = default;
};

using InternalEntry = std::variant<DigestCheck, DigestVerdict, PoisonDecision, ClockReset, Upgrade>;

// The digest that a replica has computed for the check at `index`.
struct DigestReport {
  raft::Index index = 0;
  Digest digest;

  friend bool operator==(const DigestReport&, const DigestReport&) = default;
};

// This replica's data differ from those of a majority of the voters.
struct DigestDifference {
  raft::Index index = 0;
  Digest own;
  Digest majority;
  std::string why{};  // the reason, if it was not found by digests
};

std::string encode_internal_entry(const InternalEntry& entry);
InternalEntry decode_internal_entry(std::string_view bytes);

std::string encode_digest_report(const DigestReport& report);
Result<DigestReport> decode_digest_report(std::string_view bytes);

}  // namespace raftkv::server
