#include "server/replica/group/member_versions.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {

namespace {

constexpr auto kVersionMessageType = static_cast<uint8_t>(SideMessageType::kVersion);
constexpr raft::MonotonicUs kVersionResendUs = 1'000'000;
// How long a member's version report counts. After a longer silence it may have been downgraded.
constexpr raft::MonotonicUs kVersionValidUs = 2'500'000;

}  // namespace

std::string VersionMessage::encode() const {
  std::string message;
  put_byte(message, kVersionMessageType);
  put_varint(message, supported);
  put_varint(message, cluster);
  return message;
}

std::optional<VersionMessage> VersionMessage::decode(std::string_view message) {
  WireReader in(message);
  if (in.byte("the message's type") != kVersionMessageType) return std::nullopt;
  const VersionMessage decoded{
      .supported = static_cast<uint32_t>(in.varint("the supported version")),
      .cluster = static_cast<uint32_t>(in.varint("the cluster version"))};
  if (in.failed()) return std::nullopt;
  return decoded;
}

// A node that joins does not know the members yet, but must learn that it is too old.
void MemberVersions::on_message(raft::NodeId from, const VersionMessage& message) {
  newest_reported_ = std::max(newest_reported_, message.cluster);
  if (members_.find(from) != nullptr)
    reports_[from] = {message.supported, consensus_.monotonic_us()};
}

void MemberVersions::advance() {
  if (const uint32_t version = std::max(applied_cluster_version(), newest_reported_);
      version > own()) {
    return consensus_.ports().cluster_is_newer(version);
  }
  const raft::NodeId leader = consensus_.leader();
  const raft::Index membership = members_.status().index;
  const bool new_leader = std::exchange(leader_, leader) != leader && leader != 0;
  const bool new_members = std::exchange(membership_index_, membership) != membership;
  if (!new_leader && !new_members && consensus_.monotonic_us() < resend_at_us_) return;
  resend_at_us_ = consensus_.monotonic_us() + kVersionResendUs;
  members_.broadcast(
      VersionMessage{.supported = own(), .cluster = applied_cluster_version()}.encode());
  std::erase_if(reports_, [this](const auto& one) { return members_.find(one.first) == nullptr; });
}

// The newest cluster version that the member supports; 0 if it has not reported that recently.
uint32_t MemberVersions::supported_by(raft::NodeId id) const {
  if (id == consensus_.id()) return own();
  const auto report = reports_.find(id);
  const bool lately = report != reports_.end() &&
                      consensus_.monotonic_us() < report->second.at_us + kVersionValidUs;
  return lately ? report->second.supported : 0;
}

VersionStatus MemberVersions::status() const {
  VersionStatus status{.cluster = applied_cluster_version(), .own = own()};
  for (const Member& member : members_.all()) status.supported[member.id] = supported_by(member.id);
  return status;
}

Result<uint32_t> MemberVersions::common() const {
  // A removed leader still applies the entries that it proposes, but status() does not list it.
  if (!members_.belongs())
    return std::unexpected("TRYAGAIN the leader is being removed from the cluster");
  const VersionStatus all = status();
  const auto [oldest, newest] =
      std::ranges::minmax_element(all.supported, {}, [](const auto& one) { return one.second; });
  if (oldest->second == 0) {
    return std::unexpected(
        fmt::format("TRYAGAIN node {} has not recently reported which cluster versions it "
                    "supports; start the node or remove it",
                    oldest->first));
  }
  if (oldest->second > all.cluster || newest->second <= all.cluster) return oldest->second;
  return std::unexpected(
      fmt::format("ERR node {} supports only cluster version {}, but node {} supports {}; upgrade "
                  "all nodes first",
                  oldest->first, oldest->second, newest->first, newest->second));
}

}  // namespace raftkv::server
