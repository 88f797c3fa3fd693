#include "server/replica/observers/bus_messages.h"

#include <utility>

#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {
namespace {

constexpr auto kBusFragmentType = static_cast<uint8_t>(SideMessageType::kBusFragment);
constexpr auto kBusAckType = static_cast<uint8_t>(SideMessageType::kBusAck);

}  // namespace

std::string encode_bus_message(const BusFragment& fragment) {
  std::string message;
  message.reserve(2 + 4 * kVarintBytesMax + fragment.bytes.size());
  put_byte(message, kBusFragmentType);
  put_varint(message, fragment.stream);
  put_varint(message, fragment.offset);
  put_varint(message, fragment.acknowledged);
  put_varint(message, fragment.end);
  put_flags(message, fragment.first, fragment.last);
  message += fragment.bytes;
  return message;
}

std::string encode_bus_message(const BusAck& ack) {
  std::string message;
  put_byte(message, kBusAckType);
  put_varint(message, ack.stream);
  put_varint(message, ack.offset);
  return message;
}

std::optional<BusFragment> decode_bus_fragment(std::string_view message) {
  WireReader in(message);
  if (in.byte("the message's type") != kBusFragmentType) return std::nullopt;
  BusFragment fragment{.stream = in.varint("the stream"),
                       .offset = in.varint("the offset"),
                       .acknowledged = in.varint("the acknowledged offset"),
                       .end = in.varint("the end")};
  const uint8_t flags = in.flags(2, "the flags");
  fragment.first = (flags & 1) != 0;
  fragment.last = (flags & 2) != 0;
  fragment.bytes = in.rest();
  return in.failed() ? std::nullopt : std::optional(fragment);
}

std::optional<BusAck> decode_bus_ack(std::string_view message) {
  WireReader in(message);
  if (in.byte("the message's type") != kBusAckType) return std::nullopt;
  const BusAck ack{.stream = in.varint("the stream"), .offset = in.varint("the offset")};
  return in.failed() ? std::nullopt : std::optional(ack);
}

std::string encode_publication_header(const Publication& publication, uint64_t user_changes) {
  std::string header;
  put_flags(header, publication.to_shard, false);
  put_varint(header, user_changes);
  put_varint(header, publication.channel.size());
  return header;
}

std::optional<BusPublication> decode_publication(std::string_view bytes) {
  WireReader in(bytes);
  Publication publication;
  publication.to_shard = in.flags(1, "the flags") != 0;
  const uint64_t user_changes = in.varint("the changes of users");
  publication.channel = in.take(in.varint("the channel's length"), "the channel");
  publication.message = in.rest();
  if (in.failed()) return std::nullopt;
  return BusPublication{std::move(publication), user_changes};
}

}  // namespace raftkv::server
