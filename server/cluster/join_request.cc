#include "server/cluster/join_request.h"

#include <algorithm>
#include <utility>

#include "base/wire.h"
#include "server/command/cluster/member_context.h"

namespace raftkv::server {
namespace {

void put_text(std::string& out, std::string_view text) {
  put_varint(out, text.size());
  out.append(text);
}

// Reads a length-prefixed string, which must be printable ASCII: it may be written to the server's
// log, or as a line of the data directory's identity file.
std::string parse_join_string(WireReader& in, const char* what) {
  const std::string_view text = in.take(in.varint(what), what);
  if (!std::ranges::all_of(text, [](char c) { return c >= ' ' && c <= '~'; })) {
    in.fail("unprintable: ", what);
  }
  return std::string(text);
}

Address parse_join_endpoint(WireReader& in) {
  const auto endpoint = parse_address(parse_join_string(in, "an address"));
  if (!endpoint) in.fail("invalid: ", "an address");
  return endpoint.value_or(Address{});
}

NodeDescription parse_node_description(WireReader& in) {
  NodeDescription description{.name = parse_join_string(in, "the name")};
  if (!description.name.empty() && !is_node_name(description.name))
    in.fail("invalid: ", "the name");
  const uint64_t id = in.varint("the node ID");
  const Address client = parse_join_endpoint(in);
  const Address peer = parse_join_endpoint(in);
  description.member = {id, client.host, client.port, peer.host, peer.port};
  description.incarnation = in.varint("the incarnation");
  description.shard_id = parse_join_string(in, "the shard ID");
  if (!description.shard_id.empty() && !storage::is_shard_id(description.shard_id)) {
    in.fail("invalid: ", "the shard ID");
  }
  description.peers_digest = in.varint("the --peers digest");
  description.import_digest = parse_join_string(in, "the --import_rdb digest");
  description.chosen_shard_id = parse_join_string(in, "the chosen shard ID");
  description.stays_learner = in.byte("the role") != 0;
  return description;
}

}  // namespace

std::string encode_join_request(const NodeDescription& description) {
  std::string out;
  put_text(out, description.name);
  put_varint(out, description.member.id);
  put_text(out, client_endpoint(description.member).to_string());
  put_text(out, peer_endpoint(description.member).to_string());
  put_varint(out, description.incarnation);
  put_text(out, description.shard_id);
  put_varint(out, description.peers_digest);
  put_text(out, description.import_digest);
  put_text(out, description.chosen_shard_id);
  put_byte(out, static_cast<uint8_t>(description.stays_learner));
  return out;
}

Result<NodeDescription> decode_join_request(std::string_view bytes) {
  WireReader in(bytes);
  NodeDescription description = parse_node_description(in);
  if (in.failed()) return std::unexpected("could not parse the join request: " + in.error());
  return description;
}

std::string encode_join_reply(const JoinReply& answer) {
  std::string out;
  const std::string description = encode_join_request(answer.from);
  put_varint(out, description.size());
  out += description;
  put_byte(out, static_cast<uint8_t>(answer.verdict));
  put_text(out, answer.text);
  put_varint(out, answer.id);
  put_varint(out, answer.founders.size());
  for (const storage::Founder& founder : answer.founders) {
    put_varint(out, founder.id);
    put_varint(out, founder.incarnation);
    put_text(out, founder.context);
  }
  return out;
}

Result<JoinReply> decode_join_reply(std::string_view bytes) {
  using Verdict = JoinReply::Verdict;
  WireReader in(bytes);
  auto description =
      RAFTKV_TRY(decode_join_request(in.take(in.varint("the sender"), "the sender")));
  JoinReply answer{.from = std::move(description),
                   .verdict = static_cast<Verdict>(in.byte("the verdict")),
                   .text = parse_join_string(in, "the text"),
                   .id = in.varint("the node ID")};
  if (answer.verdict > Verdict::kOtherCluster) in.fail("unknown: ", "the verdict");
  if ((answer.verdict == Verdict::kEmpty) != answer.from.shard_id.empty()) {
    in.fail("invalid: ", "the verdict");
  }
  const bool has_id = answer.verdict == Verdict::kMember || answer.verdict == Verdict::kFounder;
  if (has_id && answer.id == 0) in.fail("invalid: ", "the node ID");
  const uint64_t founders = in.varint("the initial members");
  if (founders > kPeersMax) in.fail("too many: ", "the initial members");
  while (!in.failed() && answer.founders.size() < founders) {
    answer.founders.push_back({.id = in.varint("an initial member"),
                               .incarnation = in.varint("an initial member"),
                               .context = parse_join_string(in, "an initial member")});
  }
  if (in.failed()) return std::unexpected("could not parse the join response: " + in.error());
  return answer;
}

}  // namespace raftkv::server
