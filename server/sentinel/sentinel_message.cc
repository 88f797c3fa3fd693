#include "server/sentinel/sentinel_message.h"

#include "server/peer/tagged_fields.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {
namespace {

constexpr auto kSentinelMessageType = static_cast<char>(SideMessageType::kSentinel);
constexpr size_t kSentinelTextMax = 255;

enum SentinelTag : uint8_t {
  kStandaloneHost = 1,
  kStandalonePort,
  kSentinelHost,
  kSentinelPort,
  kRunId,
  kProbeNumber,
  kAnswer,
  kTransferTerm,
  kOnLoopback,
  kReplicaClient,
};

}  // namespace

std::string SentinelMessage::encode() const {
  std::string message(1, kSentinelMessageType);
  put_field(message, kStandaloneHost, standalone.host);
  put_field(message, kStandalonePort, standalone.port);
  put_field(message, kSentinelHost, sentinel.host);
  put_field(message, kSentinelPort, sentinel.port);
  put_field(message, kRunId, run_id);
  put_field(message, kProbeNumber, probe);
  put_field(message, kAnswer, answer);
  put_field(message, kTransferTerm, transfer_term);
  put_field(message, kOnLoopback, static_cast<uint8_t>(on_loopback));
  put_field(message, kReplicaClient, replica_client);
  return message;
}

std::optional<SentinelMessage> SentinelMessage::decode(std::string_view bytes) {
  if (!bytes.starts_with(kSentinelMessageType)) return std::nullopt;
  const auto fields = TaggedFields::parse(bytes.substr(1));
  SentinelMessage message;
  uint8_t on_loopback = 0;
  const bool whole =
      fields && fields->get(kStandaloneHost, kSentinelTextMax, message.standalone.host) &&
      fields->get(kStandalonePort, message.standalone.port) &&
      fields->get(kSentinelHost, kSentinelTextMax, message.sentinel.host) &&
      fields->get(kSentinelPort, message.sentinel.port) &&
      fields->get(kRunId, kSentinelTextMax, message.run_id) &&
      fields->get(kProbeNumber, message.probe) && fields->get(kAnswer, message.answer) &&
      fields->get(kTransferTerm, message.transfer_term) && fields->get(kOnLoopback, on_loopback) &&
      fields->get(kReplicaClient, kSentinelTextMax, message.replica_client);
  message.on_loopback = on_loopback != 0;
  return whole ? std::optional(message) : std::nullopt;
}

}  // namespace raftkv::server
