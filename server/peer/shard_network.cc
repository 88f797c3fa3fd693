#include "server/peer/shard_network.h"

#include <glog/logging.h>

#include "server/net/sockets.h"

namespace raftkv::server {
namespace {

// No more messages are queued for a node while this much is unsent. The bus and the shared state
// need less.
constexpr size_t kShardQueueBytesMax = size_t{32} << 20;
constexpr size_t kShardConnectionsMax = 1024;
constexpr uint64_t kShardRedialMs = 100;
constexpr uint64_t kShardIdleMs = 60'000;
// A stale DNS answer can lead to another node, and the handshake does not reveal that. A connection
// that has carried no message for this node for this long is closed at the next misdirected one, so
// that the sender resolves the name again.
constexpr uint64_t kShardMisdirectedMs = 2'000;

}  // namespace

class ShardNetwork::Connection final : private FrameStream::Owner {
 public:
  Connection(ShardNetwork& network, std::unique_ptr<FrameStream> dialled)
      : network_(network), stream_(std::move(dialled)) {
    stream_->set_owner(*this);
  }
  Connection(ShardNetwork& network, OpenSocket& accepted)
      : network_(network),
        stream_(std::make_unique<FrameStream>(network.loop_, static_cast<Owner&>(*this),
                                              kFrameBytesMax)) {
    stream_->attach(accepted);
    stream_->enable_keepalive_probes();
  }

  void send(std::string_view message) {
    if (stream_->is_closing() || stream_->unsent_bytes() >= kShardQueueBytesMax) return;
    stream_->send(FrameType::kShard, message);
    stream_->flush();
  }
  void close() { stream_->close(""); }

 private:
  Result<> on_frame(const Frame& frame) override {
    if (frame.type != FrameType::kShard) return std::unexpected("unexpected frame type");
    const uint64_t now_ms = uv_now(network_.loop_);
    if (network_.on_message_(frame.payload)) delivered_ms_ = now_ms;
    if (now_ms - delivered_ms_ >= kShardMisdirectedMs)
      return std::unexpected("the messages are meant for another node");
    return {};
  }
  void on_sent() override { stream_->flush(); }
  void on_closed(const std::string&) override { network_.on_closed(*this); }

  ShardNetwork& network_;
  const std::unique_ptr<FrameStream> stream_;
  uint64_t delivered_ms_ = uv_now(network_.loop_);  // of the last message for this node
};

ShardNetwork::ShardNetwork(uv_loop_t* loop, std::unique_ptr<Dialer> dialer,
                           std::function<bool(std::string_view)> on_message)
    : loop_(loop), dialer_(std::move(dialer)), on_message_(std::move(on_message)) {}

ShardNetwork::~ShardNetwork() = default;

void ShardNetwork::send(const std::string& host, uint16_t port, std::string message) {
  if (stopping_) return;
  const Address address{host, port};
  Destination& to = destinations_[address];
  to.used_ms = uv_now(loop_);
  if (to.connection != nullptr) return to.connection->send(message);
  if (uv_now(loop_) < to.retry_ms || to.waiting_bytes >= kShardQueueBytesMax) return;
  to.waiting_bytes += to.waiting.emplace_back(std::move(message)).size();
  if (to.dial != 0) return;
  to.dial = dialer_->dial(
      {.purpose = Purpose::kShard, .host = host, .port = port, .attempt = to.attempts++},
      [this, address](const Dialer::Outcome& result) { dialled(address, result); });
}

void ShardNetwork::dialled(const Address& address, const Dialer::Outcome& result) {
  Destination& to = destinations_.at(address);
  const std::vector<std::string> waiting = std::exchange(to.waiting, {});
  to.dial = to.waiting_bytes = 0;
  if (result) {
    to.connection = &connections_.emplace_back(*this, std::move(result->stream));
    for (const std::string& message : waiting) to.connection->send(message);
    return;
  }
  to.retry_ms = uv_now(loop_) + kShardRedialMs;
  const std::string name = address.to_string();
  if (failures_.should_log(name, uv_now(loop_))) {
    LOG(WARNING) << "could not connect to " << name
                 << " (a node in another shard): " << result.error().message()
                 << failures_.suffix();
  }
}

void ShardNetwork::serve(OpenSocket socket) {
  if (!stopping_ && connections_.size() < kShardConnectionsMax)
    connections_.emplace_back(*this, socket);
}

void ShardNetwork::on_closed(const Connection& connection) {
  for (auto& [address, to] : destinations_) {
    if (to.connection == &connection) to.connection = nullptr;
  }
  connections_.remove_if([&](const Connection& one) { return &one == &connection; });
  finish_if_stopped();
}

void ShardNetwork::check() {
  dialer_->check();
  std::erase_if(destinations_, [this](const auto& entry) {
    const Destination& to = entry.second;
    const bool idle = to.dial == 0 && uv_now(loop_) - to.used_ms >= kShardIdleMs;
    if (idle && to.connection != nullptr) to.connection->close();
    return idle;
  });
}

void ShardNetwork::stop(std::function<void()> done) {
  stopping_ = true;
  done_ = std::move(done);
  for (Connection& connection : connections_) connection.close();
  dialer_->stop([this] {
    dialer_stopped_ = true;
    finish_if_stopped();
  });
}

void ShardNetwork::finish_if_stopped() {
  if (dialer_stopped_ && connections_.empty() && done_) std::exchange(done_, nullptr)();
}

}  // namespace raftkv::server
