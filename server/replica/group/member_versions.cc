#include "server/replica/group/member_versions.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/wire.h"
#include "server/replica/side_message.h"

namespace raftkv::server {

namespace {

constexpr auto kVersionNote = static_cast<uint8_t>(SideMessageType::kVersion);
constexpr raft::MonotonicUs kVersionAgainUs = 1'000'000;
// A member that is silent for longer may be on its way back to an older release.
constexpr raft::MonotonicUs kVersionValidUs = 2'500'000;

}  // namespace

std::string VersionNote::encode() const {
  std::string note;
  put_byte(note, kVersionNote);
  put_varint(note, supported);
  put_varint(note, cluster);
  return note;
}

std::optional<VersionNote> VersionNote::decode(std::string_view note) {
  WireReader in(note);
  if (in.byte("the note's type") != kVersionNote) return std::nullopt;
  const VersionNote told{.supported = static_cast<uint32_t>(in.varint("the supported version")),
                         .cluster = static_cast<uint32_t>(in.varint("the cluster version"))};
  if (in.failed()) return std::nullopt;
  return told;
}

// A node that joins does not know the members yet, but must learn that it is too old.
void MemberVersions::hear(raft::NodeId from, const VersionNote& note) {
  newest_heard_ = std::max(newest_heard_, note.cluster);
  if (members_.find(from) != nullptr) heard_[from] = {note.supported, consensus_.monotonic_us()};
}

void MemberVersions::advance() {
  if (const uint32_t version = std::max(applied(), newest_heard_); version > own()) {
    return consensus_.ports().cluster_is_newer(version);
  }
  const raft::NodeId leader = consensus_.node().leader();
  const raft::Index membership = members_.facts().index;
  const bool new_leader = std::exchange(leader_, leader) != leader && leader != 0;
  const bool new_members = std::exchange(membership_, membership) != membership;
  if (!new_leader && !new_members && consensus_.monotonic_us() < again_us_) return;
  again_us_ = consensus_.monotonic_us() + kVersionAgainUs;
  members_.tell_all(VersionNote{.supported = own(), .cluster = applied()}.encode());
  std::erase_if(heard_, [this](const auto& one) { return members_.find(one.first) == nullptr; });
}

// 0 if it is not known.
uint32_t MemberVersions::supported_by(raft::NodeId id) const {
  if (id == consensus_.id()) return own();
  const auto heard = heard_.find(id);
  const bool lately =
      heard != heard_.end() && consensus_.monotonic_us() < heard->second.at_us + kVersionValidUs;
  return lately ? heard->second.supported : 0;
}

VersionStatus MemberVersions::facts() const {
  VersionStatus facts{.cluster = applied(), .own = own()};
  for (const Member& member : members_.all()) facts.supported[member.id] = supported_by(member.id);
  return facts;
}

std::expected<uint32_t, std::string> MemberVersions::common() const {
  const VersionStatus all = facts();
  const auto [oldest, newest] =
      std::ranges::minmax_element(all.supported, {}, [](const auto& one) { return one.second; });
  if (oldest->second == 0) {
    return std::unexpected(
        fmt::format("TRYAGAIN node {} has not said lately which cluster versions it supports; "
                    "start it, or remove it",
                    oldest->first));
  }
  if (oldest->second > all.cluster || newest->second <= all.cluster) return oldest->second;
  return std::unexpected(
      fmt::format("ERR node {} supports only cluster version {}, and node {} supports {}; upgrade "
                  "all nodes first",
                  oldest->first, oldest->second, newest->first, newest->second));
}

}  // namespace raftkv::server
