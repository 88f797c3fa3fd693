#include "server/peer/hello.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/check.h"
#include "base/wire.h"
#include "raft/membership.h"
#include "server/peer/tagged_fields.h"

namespace raftkv::server {
namespace {

constexpr std::string_view kMagic = "RAFTKVP\n";
constexpr size_t kFounderBytes = 2 * sizeof(uint64_t);  // id and incarnation
constexpr size_t kFoundersBytesMax = kFoundersMax * kFounderBytes;
constexpr size_t kAddressPairBytesMax = 2 * (kHostBytesMax + sizeof "[]:65535@");
static_assert(kFoundersMax == raft::Configuration::kVotersMax);
// The largest hello must fit in a handshake frame. Each short field counts as 64 bytes.
static_assert(kMagic.size() + kShardIdBytesMax + 2 * kHostBytesMax + kMarkBytesMax +
                  kFoundersBytesMax + 2 * kAddressPairBytesMax + kImportDigestBytesMax +
                  kClusterNameBytesMax + 20 * 64 <
              kHandshakeBytesMax);

// A tag never gets a new meaning. The node's id comes first, so that a proxy (as in the chaos
// tests) finds it right after the magic.
enum Tag : uint8_t {
  kNodeId = 1,
  kLowestVersion = 2,
  kHighestVersion = 3,
  kIncarnation = 4,
  kTargetId = 5,
  kShardId = 6,
  kPurpose = 7,
  kClaimIndex = 9,
  kClaimCommitted = 10,
  kClaimMark = 11,
  kClientHost = 12,
  kClientPort = 13,
  kPeerHost = 14,
  kPeerPort = 15,
  kNonce = 16,
  kRun = 21,
  kFounders = 22,
  kListDigest = 23,
  kListedAddress = 24,
  kTargetAddress = 25,
  kImportDigest = 27,
  kJoinRequest = 28,
  kClusterName = 31,
};

// False if the fields can't be decoded.
bool get_claim(const TaggedFields& fields, std::optional<MembershipClaim>& claim) {
  if (!fields.has(kClaimIndex)) return true;
  MembershipClaim& said = claim.emplace();
  uint8_t committed = 0;
  const bool whole = fields.get(kClaimIndex, said.index) &&
                     fields.get(kClaimCommitted, committed) &&
                     fields.get(kClaimMark, kMarkBytesMax, said.mark);
  said.committed = committed != 0;
  return whole;
}

void put_founders(std::string& out, const std::map<uint64_t, uint64_t>& founders) {
  RAFTKV_CHECK(founders.size() <= kFoundersMax, "too many founders for a hello");
  std::string bytes;
  for (const auto& [id, incarnation] : founders) {
    put_fixed(bytes, id);
    put_fixed(bytes, incarnation);
  }
  put_field(out, kFounders, bytes);
}

bool get_founders(const TaggedFields& fields, std::map<uint64_t, uint64_t>& founders) {
  if (!fields.has(kFounders)) return true;
  std::string bytes;
  if (!fields.get(kFounders, kFoundersBytesMax, bytes)) return false;
  if (bytes.size() % kFounderBytes != 0) return false;
  for (size_t at = 0; at < bytes.size(); at += kFounderBytes) {
    founders[load_fixed<uint64_t>(&bytes[at])] =
        load_fixed<uint64_t>(&bytes[at + sizeof(uint64_t)]);
  }
  return true;
}

// Each of these fields is left out if it has its default value.
void put_optional(std::string& out, const Hello& hello) {
  if (hello.run != 0) put_field(out, kRun, hello.run);
  if (!hello.founders.empty()) put_founders(out, hello.founders);
  if (hello.founding()) put_field(out, kListDigest, hello.list_digest);
  if (!hello.listed_address.empty()) put_field(out, kListedAddress, hello.listed_address);
  if (!hello.target_address.empty()) put_field(out, kTargetAddress, hello.target_address);
  if (!hello.import_digest.empty()) put_field(out, kImportDigest, hello.import_digest);
  if (!hello.join_request.empty()) put_field(out, kJoinRequest, hello.join_request);
  if (!hello.cluster_name.empty()) put_field(out, kClusterName, hello.cluster_name);
}

bool get_optional(const TaggedFields& fields, Hello& hello) {
  const auto number = [&](Tag tag, uint64_t& value) {
    return !fields.has(tag) || fields.get(tag, value);
  };
  const auto text = [&](Tag tag, size_t bytes_max, std::string& value) {
    return !fields.has(tag) || fields.get(tag, bytes_max, value);
  };
  return number(kRun, hello.run) && get_founders(fields, hello.founders) &&
         number(kListDigest, hello.list_digest) &&
         text(kListedAddress, kAddressPairBytesMax, hello.listed_address) &&
         text(kTargetAddress, kAddressPairBytesMax, hello.target_address) &&
         text(kImportDigest, kImportDigestBytesMax, hello.import_digest) &&
         text(kJoinRequest, kJoinRequestBytesMax, hello.join_request) &&
         text(kClusterName, kClusterNameBytesMax, hello.cluster_name);
}

}  // namespace

void encode_hello(const Hello& hello, std::string& out) {
  RAFTKV_CHECK(hello.shard_id.size() <= kShardIdBytesMax, "the shard ID is too long");
  RAFTKV_CHECK(hello.client_host.size() <= kHostBytesMax, "the host name is too long");
  RAFTKV_CHECK(hello.peer_host.size() <= kHostBytesMax, "the host name is too long");
  out.append(kMagic);
  put_field(out, kNodeId, hello.node_id);
  put_field(out, kLowestVersion, hello.lowest_version);
  put_field(out, kHighestVersion, hello.highest_version);
  put_field(out, kIncarnation, hello.incarnation);
  put_field(out, kTargetId, hello.target_id);
  put_field(out, kShardId, hello.shard_id);
  put_field(out, kPurpose, static_cast<uint8_t>(hello.purpose));
  if (hello.claim) {
    put_field(out, kClaimIndex, hello.claim->index);
    put_field(out, kClaimCommitted, static_cast<uint8_t>(hello.claim->committed));
    put_field(out, kClaimMark, hello.claim->mark);
  }
  put_field(out, kClientHost, hello.client_host);
  put_field(out, kClientPort, hello.client_port);
  put_field(out, kPeerHost, hello.peer_host);
  put_field(out, kPeerPort, hello.peer_port);
  put_field(out, kNonce, hello.nonce);
  put_optional(out, hello);
}

Result<Hello> decode_hello(std::string_view bytes) {
  if (!bytes.starts_with(kMagic))
    return std::unexpected(std::string("the peer is not a RaftKV node"));
  const auto fields = TaggedFields::parse(bytes.substr(kMagic.size()));
  if (!fields) return std::unexpected("could not parse the hello message: " + fields.error().text);
  Hello hello;
  uint8_t purpose = 0;
  const bool whole =
      fields->get(kNodeId, hello.node_id) && fields->get(kLowestVersion, hello.lowest_version) &&
      fields->get(kHighestVersion, hello.highest_version) &&
      fields->get(kIncarnation, hello.incarnation) && fields->get(kTargetId, hello.target_id) &&
      fields->get(kShardId, kShardIdBytesMax, hello.shard_id) && fields->get(kPurpose, purpose) &&
      get_claim(*fields, hello.claim) &&
      fields->get(kClientHost, kHostBytesMax, hello.client_host) &&
      fields->get(kClientPort, hello.client_port) &&
      fields->get(kPeerHost, kHostBytesMax, hello.peer_host) &&
      fields->get(kPeerPort, hello.peer_port) && fields->get(kNonce, kNonceBytes, hello.nonce) &&
      get_optional(*fields, hello);
  if (!whole) return std::unexpected(std::string("the hello message is incomplete or malformed"));
  hello.purpose = static_cast<Purpose>(purpose);
  return hello;
}

std::optional<uint32_t> common_version(const Hello& one, const Hello& other) {
  const uint32_t newest = std::min(one.highest_version, other.highest_version);
  if (newest < std::max(one.lowest_version, other.lowest_version)) return std::nullopt;
  return newest;
}

std::string printable(std::string_view text) {
  std::string out(text.substr(0, kPrintableMax));
  std::replace_if(out.begin(), out.end(), [](char c) { return c < ' ' || c > '~'; }, '?');
  return out;
}

}  // namespace raftkv::server
