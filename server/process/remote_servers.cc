#include "server/process/remote_servers.h"

#include <array>
#include <string_view>
#include <utility>

#include "server/net/byte_stream.h"
#include "server/peer/resolver.h"

namespace raftkv::server {
namespace {

// Deletes itself after close(), when libuv has closed its handles.
class RemoteConnection final : public RemoteServer, private ByteStream::Owner {
 public:
  RemoteConnection(uv_loop_t* loop, Target target, std::shared_ptr<const void> token)
      : target_(std::move(target)),
        resolver_(
            loop, [token](const std::string& host) { return look_up(host); },
            [this](const std::string&, const std::string&) { try_next_address(); }) {
    uv_timer_init(loop, &timer_);
    timer_.data = this;
    resolver_.refresh(target_.address.host);
  }

  void send(resp::ReplyBuffer commands, size_t count, Done done) override {
    output_ = std::move(commands);
    expected_reply_count_ = count;
    done_ = std::move(done);
    if (connected_) return write_next();
    restart_timer();
  }

  void close() {
    done_ = nullptr;
    hang_up();
    uv_close(reinterpret_cast<uv_handle_t*>(&timer_), [](uv_handle_t* timer) {
      auto* self = static_cast<RemoteConnection*>(timer->data);
      self->timer_closed_ = true;
      if (self->stream_ == nullptr) delete self;
    });
  }

 private:
  // Output is written in pieces of at most this size, and MIGRATE's timeout restarts after each.
  static constexpr size_t kPieceBytes = size_t{256} << 10;

  void try_next_address() {
    const auto addresses = resolver_.addresses(target_.address.host);
    if (attempts_ == addresses.size()) return fail();
    ByteStream::Owner& owner = *this;
    stream_ = std::make_unique<ByteStream>(timer_.loop, owner);
    if (stream_->connect(with_port(addresses[attempts_++], target_.address.port)) != 0)
      stream_->close();
  }

  void on_connected(int status) override {
    if (status != 0) return stream_->close();
    connected_ = true;
    stream_->socket().set_tcp_options(0);
    stream_->set_reading(true);
    write_next();
  }

  void write_next() {
    restart_timer();
    if (output_.empty()) return finish_if_answered();
    const std::string_view bytes = output_.front().substr(0, kPieceBytes);
    writing_ = bytes.size();
    const ByteStream::Piece piece = ByteStream::piece(bytes);
    if (stream_->write({&piece, 1}) != 0) stream_->close();
  }

  void on_written(int status) override {
    if (status != 0) return fail();
    output_.drop_front(writing_);
    write_next();
  }

  std::span<char> space() override { return std::span(input_).subspan(received_); }

  void on_received(size_t bytes) override {
    std::string_view text(input_.data(), received_ + bytes);
    for (size_t end = text.find("\r\n"); end != text.npos; end = text.find("\r\n")) {
      if (replies_.ok.size() == expected_reply_count_ || !parse_reply_line(text.substr(0, end)))
        return fail();
      text.remove_prefix(end + 2);
      restart_timer();
    }
    if (text.size() == input_.size()) return fail();
    received_ = text.size();
    std::char_traits<char>::move(input_.data(), text.data(), text.size());
    finish_if_answered();
  }

  // Records one reply line. False if it is neither +OK nor an error: then the following replies
  // can't be trusted either.
  bool parse_reply_line(std::string_view line) {
    const bool ok = line == "+OK";
    if (!ok && !line.starts_with('-')) return false;
    replies_.ok.push_back(ok);
    if (!ok && replies_.error.empty()) {
      replies_.error = "ERR Target instance replied with error: " + std::string(line.substr(1));
    }
    return true;
  }

  void on_input_end(int) override { fail(); }

  void on_closed() override {
    stream_.reset();
    if (timer_closed_) {
      delete this;
    } else if (!hung_up_) {
      connected_ ? fail() : try_next_address();
    }
  }

  void restart_timer() {
    // The loop's time is that of its last poll, and a long command may have run since then.
    uv_update_time(timer_.loop);
    const auto expired = [](uv_timer_t* timer) {
      static_cast<RemoteConnection*>(timer->data)->fail();
    };
    uv_timer_start(&timer_, expired, target_.timeout_ms, 0);
  }

  void finish_if_answered() {
    if (output_.empty() && replies_.ok.size() == expected_reply_count_) finish();
  }

  void finish() {
    uv_timer_stop(&timer_);
    expected_reply_count_ = 0;
    if (done_ != nullptr) std::exchange(done_, nullptr)(std::exchange(replies_, {}));
  }

  // Closes the connection and reports an IOERR, worded as by Redis's MIGRATE.
  void fail() {
    if (replies_.error.empty()) {
      replies_.error = !connected_       ? "IOERR error or timeout connecting to the client"
                       : output_.empty() ? "IOERR error or timeout reading to target instance"
                                         : "IOERR error or timeout writing to target instance";
    }
    hang_up();
    finish();
  }

  // Closes the connection. If replies are outstanding it sends a TCP reset, so that commands still
  // in the kernel's send buffer do not reach the target much later.
  void hang_up() {
    hung_up_ = true;
    resolver_.stop();
    if (stream_ == nullptr || stream_->is_closing()) return;
    connected_&& expected_reply_count_ != 0 ? stream_->reset() : stream_->close();
  }

  const Target target_;
  Resolver resolver_;
  uv_timer_t timer_{};
  std::unique_ptr<ByteStream> stream_;
  size_t attempts_ = 0;
  bool connected_ = false;
  bool hung_up_ = false;
  bool timer_closed_ = false;

  resp::ReplyBuffer output_;
  size_t writing_ = 0;              // bytes at the front of output_
  std::array<char, 4096> input_{};  // also the limit for one reply
  size_t received_ = 0;
  size_t expected_reply_count_ = 0;
  Replies replies_;
  Done done_;
};

}  // namespace

std::shared_ptr<RemoteServer> RemoteServers::connect(uv_loop_t* loop, RemoteServer::Target target) {
  if (connection_counter_.use_count() > kConnectionsMax) return nullptr;
  auto token = std::make_shared<std::shared_ptr<const int>>(connection_counter_);
  return {new RemoteConnection(loop, std::move(target), std::move(token)),
          [](RemoteConnection* connection) { connection->close(); }};
}

}  // namespace raftkv::server
