#include "server/cluster/inquiry.h"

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
std::string parse_inquiry_string(WireReader& in, const char* what) {
  const std::string_view text = in.take(in.varint(what), what);
  if (!std::ranges::all_of(text, [](char c) { return c >= ' ' && c <= '~'; })) {
    in.fail("unprintable: ", what);
  }
  return std::string(text);
}

Endpoint parse_inquiry_endpoint(WireReader& in) {
  const auto endpoint = parse_endpoint(parse_inquiry_string(in, "an address"));
  if (!endpoint) in.fail("invalid: ", "an address");
  return endpoint.value_or(Endpoint{});
}

NodeDescription parse_node_description(WireReader& in) {
  NodeDescription card{.name = parse_inquiry_string(in, "the name")};
  if (!card.name.empty() && !is_node_name(card.name)) in.fail("invalid: ", "the name");
  const uint64_t id = in.varint("the id");
  const Endpoint client = parse_inquiry_endpoint(in);
  const Endpoint peer = parse_inquiry_endpoint(in);
  card.member = {id, client.host, client.port, peer.host, peer.port};
  card.incarnation = in.varint("the incarnation");
  card.cluster_id = parse_inquiry_string(in, "the cluster's id");
  if (!card.cluster_id.empty() && !storage::is_cluster_id(card.cluster_id)) {
    in.fail("invalid: ", "the cluster's id");
  }
  card.peers_digest = in.varint("the digest of the peers");
  card.import_digest = parse_inquiry_string(in, "the digest of the file");
  card.chosen_cluster_id = parse_inquiry_string(in, "the chosen cluster");
  return card;
}

}  // namespace

std::string encode_inquiry(const NodeDescription& card) {
  std::string out;
  put_text(out, card.name);
  put_varint(out, card.member.id);
  put_text(out, client_endpoint(card.member).to_string());
  put_text(out, peer_endpoint(card.member).to_string());
  put_varint(out, card.incarnation);
  put_text(out, card.cluster_id);
  put_varint(out, card.peers_digest);
  put_text(out, card.import_digest);
  put_text(out, card.chosen_cluster_id);
  return out;
}

std::expected<NodeDescription, std::string> decode_inquiry(std::string_view bytes) {
  WireReader in(bytes);
  NodeDescription card = parse_node_description(in);
  if (in.failed()) return std::unexpected("the inquiry can't be read: " + in.error());
  return card;
}

std::string encode_answer(const InquiryAnswer& answer) {
  std::string out;
  const std::string card = encode_inquiry(answer.from);
  put_varint(out, card.size());
  out += card;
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

std::expected<InquiryAnswer, std::string> decode_answer(std::string_view bytes) {
  using Verdict = InquiryAnswer::Verdict;
  WireReader in(bytes);
  auto card = decode_inquiry(in.take(in.varint("the sender"), "the sender"));
  if (!card) return std::unexpected(card.error());
  InquiryAnswer answer{.from = *std::move(card),
                       .verdict = static_cast<Verdict>(in.byte("the verdict")),
                       .text = parse_inquiry_string(in, "the text"),
                       .id = in.varint("the id")};
  if (answer.verdict > Verdict::kOtherCluster) in.fail("unknown: ", "the verdict");
  if ((answer.verdict == Verdict::kEmpty) != answer.from.cluster_id.empty()) {
    in.fail("invalid: ", "the verdict");
  }
  const bool has_id = answer.verdict == Verdict::kMember || answer.verdict == Verdict::kFounder;
  if (has_id && answer.id == 0) in.fail("invalid: ", "the id");
  const uint64_t founders = in.varint("the founders");
  if (founders > kPeersMax) in.fail("too many: ", "the founders");
  while (!in.failed() && answer.founders.size() < founders) {
    answer.founders.push_back({.id = in.varint("a founder"),
                               .incarnation = in.varint("a founder"),
                               .context = parse_inquiry_string(in, "a founder")});
  }
  if (in.failed()) return std::unexpected("the answer can't be read: " + in.error());
  return answer;
}

}  // namespace raftkv::server
