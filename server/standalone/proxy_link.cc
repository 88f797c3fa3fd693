#include "server/standalone/proxy_link.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "base/tls/stream.h"
#include "server/peer/tagged_fields.h"

namespace raftkv::server {
namespace {

// A batch has little more than Multiplexer::kBatchBytes of data, and a few bytes for each stream.
constexpr size_t kBatchFrameBytesMax = size_t{64} << 20;
// How long a retired link waits for the other node to close it, too.
constexpr uint64_t kLinkLingerMs = 500;
constexpr size_t kClientAddressBytesMax = 127;  // the path of a unix socket fits

enum SourceTag : uint8_t {
  kSourceAddress = 1,
  kSourceLocalAddress = 2,
  kSourceFromLoopback = 3,
  kSourcePasswordRequired = 4,
  kSourceCertificateName = 5,
  kSourceChannel = 6,
  kSourceWantsLoginReport = 7,
};

}  // namespace

std::string encode_client_source(const ClientSource& source) {
  std::string out;
  put_field(out, kSourceAddress, source.address);
  put_field(out, kSourceLocalAddress, source.local_address);
  put_field(out, kSourceFromLoopback, static_cast<uint8_t>(source.from_loopback));
  put_field(out, kSourcePasswordRequired, static_cast<uint8_t>(source.password_required));
  put_field(out, kSourceCertificateName, source.certificate_name);
  put_field(out, kSourceChannel, std::to_underlying(source.channel));
  if (source.wants_login_report) put_field(out, kSourceWantsLoginReport, uint8_t{1});
  return out;
}

std::optional<ClientSource> decode_client_source(std::string_view bytes) {
  const auto fields = TaggedFields::parse(bytes);
  ClientSource source;
  uint8_t from_loopback = 0;
  uint8_t password_required = 0;
  uint8_t channel = 0;
  const bool whole =
      fields && fields->get(kSourceAddress, kClientAddressBytesMax, source.address) &&
      fields->get(kSourceLocalAddress, kClientAddressBytesMax, source.local_address) &&
      fields->get(kSourceFromLoopback, from_loopback) &&
      fields->get(kSourcePasswordRequired, password_required) &&
      fields->get(kSourceCertificateName, tls::Stream::kNameBytesMax, source.certificate_name) &&
      fields->get(kSourceChannel, channel);
  if (!whole) return std::nullopt;
  source.from_loopback = from_loopback != 0;
  source.password_required = password_required != 0;
  source.channel = std::min(ClientChannel{channel}, ClientChannel::kPlain);
  source.wants_login_report = fields->has(kSourceWantsLoginReport);
  return source;
}

ProxyLink::ProxyLink(uv_loop_t* loop, Owner& owner, std::unique_ptr<FrameStream> stream)
    : loop_(loop),
      owner_(owner),
      stream_(std::move(stream)),
      multiplexer_(loop, Multiplexer::Role::kRelay, *this) {
  stream_->set_owner(*this);
  stream_->set_payload_bytes_max(kBatchFrameBytesMax);
  stream_->enable_keepalive_probes();
}

ProxyLink::ProxyLink(uv_loop_t* loop, Owner& owner, OpenSocket socket, PeerProcess from)
    : loop_(loop),
      owner_(owner),
      from_(from),
      stream_(std::make_unique<FrameStream>(loop, static_cast<FrameStream::Owner&>(*this),
                                            kBatchFrameBytesMax)),
      multiplexer_(loop, Multiplexer::Role::kServer, *this) {
  stream_->attach(socket);
  stream_->enable_keepalive_probes();
}

void ProxyLink::pass_on(Relay& relay, const ClientSource& source) {
  if (!asked_ms_) asked_ms_ = uv_now(loop_);
  relay.open(multiplexer_, encode_client_source(source));
}

std::optional<uint64_t> ProxyLink::unanswered_ms() const {
  if (!asked_ms_) return std::nullopt;
  return uv_now(loop_) - *asked_ms_;
}

bool ProxyLink::reset() {
  if (stream_->is_closing()) return false;
  // The multiplexer is told in on_closed(), because its end destroys this link and the stream.
  end_status_ = UV_ECONNRESET;
  close();
  return true;
}

uint64_t ProxyLink::silent_ms(std::optional<uint64_t> known_ms) {
  if (known_ms) heard_ms_ = uv_now(loop_) - *known_ms;
  return uv_now(loop_) - heard_ms_;
}

Result<> ProxyLink::on_frame(const Frame& frame) {
  asked_ms_.reset();
  if (frame.type != FrameType::kClients) return std::unexpected("unexpected frame type");
  auto taken = multiplexer_.receive(frame.payload);
  LOG_IF(WARNING, !taken) << "closed the proxy connection with "
                          << format_address(stream_->remote_end()) << ": " << taken.error();
  if (multiplexer_.opening() != 0 && !asked_ms_) asked_ms_ = uv_now(loop_);
  return taken;
}

void ProxyLink::on_open(uint64_t id, std::string_view description) {
  if (const auto source = decode_client_source(description)) owner_.on_client(*this, id, *source);
}

void ProxyLink::send(std::string& batch) {
  if (stream_->unsent_bytes() != 0 || stream_->is_closing()) return;
  stream_->send(FrameType::kClients, batch);
  stream_->flush();
  batch.clear();
}

void ProxyLink::on_sent() {
  stream_->flush();
  multiplexer_.on_ready();
}

void ProxyLink::on_drained() {
  stream_->close_after_sending("");
  drained_ms_ = uv_now(loop_);
}

void ProxyLink::check() {
  if (!drained_ms_) return;
  // The leader's last frames have replies. Those of the other end matter to nobody any more.
  if (from_.node_id != 0 && stream_->unsent_bytes() != 0) drained_ms_ = uv_now(loop_);
  if (uv_now(loop_) - *drained_ms_ >= kLinkLingerMs) close();
}

void ProxyLink::on_closed(const std::string& reason) {
  VLOG(1) << "proxy connection closed: " << reason;
  multiplexer_.disconnect(end_status_);
  owner_.on_disconnected(*this);
}

}  // namespace raftkv::server
