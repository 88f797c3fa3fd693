#include "server/process/startup/loading_responder.h"

#include <glog/logging.h>
#include <pthread.h>
#include <uv.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdlib>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "base/check.h"
#include "base/parse_number.h"
#include "resp/request_parser.h"
#include "server/http/http_server.h"
#include "server/net/byte_stream.h"
#include "server/net/shed_queue.h"
#include "server/process/loop/system_clocks.h"
#include "server/session/admission.h"

namespace raftkv::server {
namespace {

class LoadingConnection final : private ByteStream::Owner {
 public:
  // `closed` must destroy the connection.
  LoadingConnection(uv_loop_t* loop, LoadingCommands& commands,
                    std::function<void(LoadingConnection&)> closed)
      : commands_(commands), closed_(std::move(closed)), stream_(loop, *this) {}

  ByteStream& stream() { return stream_; }
  void serve(LoadingCommands::Client client) {
    client_ = std::move(client);
    stream_.set_reading(true);
  }
  void close() {
    if (!stream_.is_closing()) stream_.close();
  }

 private:
  static constexpr size_t kRequestBytesMax = size_t{64} << 10;

  std::span<char> space() override { return buffer_; }

  void on_received(size_t bytes) override {
    if (client_.quits) return;
    input_.append(buffer_.data(), bytes);
    execute_requests();
    if (output_.text().empty() || stream_.is_closing()) return;
    // Back-pressure limits the output to the replies for one buffer of requests.
    stream_.set_reading(false);
    const ByteStream::Piece piece = ByteStream::piece(output_.text());
    if (stream_.write({&piece, 1}) != 0) close();
  }

  void execute_requests() {
    using enum resp::ParseStatus;
    while (!input_.empty() && !client_.quits) {
      const resp::ParseStatus status = parser_.parse(input_);
      if (status == kNeedMore && input_.size() <= kRequestBytesMax) return;
      if (status == kNeedMore || status == kError) {
        resp::ReplyWriter(output_).error(status == kError ? parser_.error() : kLoadingError);
        client_.quits = true;
        return;
      }
      // A web page must not be able to send SHUTDOWN in the body of an HTTP request.
      if (status == kRequest && begins_http_line(parser_.args()[0])) return close();
      if (status == kRequest) commands_.execute(client_, parser_.args(), output_);
      input_.erase(0, parser_.consumed());
    }
  }

  void on_written(int status) override {
    if (status != 0) return close();
    output_.clear();
    // Closing with unread input would reset the connection, and could discard the last reply.
    if (client_.quits) stream_.end_output();
    stream_.set_reading(true);
  }
  void on_input_end(int) override { close(); }
  void on_closed() override { std::exchange(closed_, nullptr)(*this); }

  LoadingCommands& commands_;
  std::function<void(LoadingConnection&)> closed_;
  ByteStream stream_;
  LoadingCommands::Client client_;
  std::array<char, 512> buffer_{};
  std::string input_;
  resp::RequestParser parser_;
  resp::ReplyBuffer output_;
};

class LoadingResponder {
 public:
  LoadingResponder(LoadingResponderOptions& options, const LoadMeter& meter)
      : options_(options),
        meter_(meter),
        commands_(options.accounts, options.protected_mode, meter, options.run_id,
                  options.on_shutdown) {}

  void run(const std::stop_token& stop) {
    start_loop();
    while (!stop.stop_requested() && !is_due()) poll();
    if (!stop.stop_requested()) open_ports();
    for (uint64_t tick_ms = 0; !stop.stop_requested(); poll()) {
      if (std::exchange(signalled_, false)) options_.on_stop_signal();
      if (uv_now(&loop_) < tick_ms) continue;
      tick_ms = uv_now(&loop_) + kTickIntervalMs;
      options_.on_tick();
    }
    const uint64_t end_ms = uv_now(&loop_) + kGraceMs;
    while ((has_new_connections() || http_.has_connections()) && uv_now(&loop_) < end_ms) poll();
    close();
  }

 private:
  static constexpr uint64_t kPollMs = 10;
  static constexpr uint64_t kTickIntervalMs = 500;
  // A probe that connects just before the end gets this long to complete its request.
  static constexpr uint64_t kGraceMs = 200;
  // The import needs the memory, and the log needs file descriptors.
  static constexpr size_t kConnectionsMax = 512;

  struct Accepted {
    std::unique_ptr<LoadingConnection> connection;
    uint64_t at_ms;
  };

  static HttpResponse answer_http(const HttpRequest& request) {
    if (request.path == "/livez") return {.body = "ok\n"};
    return {.status = 503, .body = "not ready: the node is loading its data\n"};
  }

  bool is_due() const { return monotonic_clock_us() >= options_.begin_us && meter_.steps() != 0; }

  void start_loop() {
    RAFTKV_CHECK(uv_loop_init(&loop_) == 0, "could not initialize an event loop");
    uv_timer_init(&loop_, &timer_);
    uv_timer_start(&timer_, [](uv_timer_t*) {}, kPollMs, kPollMs);
    for (auto& [number, handle] : signals_) {
      uv_signal_init(&loop_, &handle);
      handle.data = &signalled_;
      uv_signal_start(
          &handle, [](uv_signal_t* each, int) { *static_cast<bool*>(each->data) = true; }, number);
    }
  }

  void open_ports() {
    options_.tls.handshakes_max = [this] { return kConnectionsMax - open_.size(); };
    for (LoadingPort& port : options_.ports) {
      port.request.tls = &options_.tls;
      ListeningSocket& listener = listeners_.emplace_back();
      const auto opened = listener.open(&loop_, port.request, [this, &listener, &port](int status) {
        if (status == 0) accept(listener, port.mode);
      });
      LOG_IF(WARNING, !opened) << opened.error();
    }
    if (!options_.http) return;
    http_.set_tls(options_.tls.config);
    const auto started = http_.start(*options_.http);
    LOG_IF(WARNING, !started) << started.error();
  }

  void poll() {
    uv_run(&loop_, UV_RUN_ONCE);
    http_.answer(answer_http);
  }

  void accept(ListeningSocket& listener, std::string_view mode) {
    auto made = std::make_unique<LoadingConnection>(&loop_, commands_, [this](auto& closed) {
      open_.remove(closed);
      connections_.erase(&closed);
    });
    LoadingConnection& connection = *made;
    connections_.emplace(&connection, Accepted{std::move(made), uv_now(&loop_)});
    ByteStream& stream = connection.stream();
    if (stream.accept(listener) != 0) return connection.close();
    stream.socket().set_tcp_options(/*keepalive_s=*/0);
    const sockaddr_storage remote = stream.socket().remote_end();
    connection.serve(commands_.connect(
        {.address = format_address(remote),
         .from_loopback = is_loopback(remote),
         .certificate_name = options_.certificate_names_user ? stream.certificate_name() : ""},
        mode));
    open_.push(connection, source_of(remote));
    if (open_.size() > kConnectionsMax) open_.pop().close();
  }

  bool has_new_connections() const {
    return options_.tls.handshakes != 0 || std::ranges::any_of(connections_, [&](const auto& each) {
             return uv_now(&loop_) - each.second.at_ms < kGraceMs;
           });
  }

  void close() {
    for (ListeningSocket& listener : listeners_) {
      if (listener.is_open()) listener.close([] {});
    }
    for (const auto& [connection, accepted] : connections_) connection->close();
    http_.stop([] {});
    uv_close(reinterpret_cast<uv_handle_t*>(&timer_), nullptr);
    for (auto& [number, handle] : signals_)
      uv_close(reinterpret_cast<uv_handle_t*>(&handle), nullptr);
    uv_run(&loop_, UV_RUN_DEFAULT);
    uv_loop_close(&loop_);
  }

  LoadingResponderOptions& options_;
  const LoadMeter& meter_;
  LoadingCommands commands_;
  uv_loop_t loop_{};
  uv_timer_t timer_{};  // limits the wait in poll()
  std::map<int, uv_signal_t> signals_{{SIGTERM, {}}, {SIGINT, {}}};
  bool signalled_ = false;
  HttpServer http_{&loop_};
  std::deque<ListeningSocket> listeners_;
  std::map<LoadingConnection*, Accepted> connections_;  // including those that are closing
  ShedQueue<LoadingConnection> open_;
};

}  // namespace

uint64_t loading_reply_delay_us() {
  constexpr uint64_t kDelayMs = 500;
  // On an overloaded test machine, even a start with little data takes longer.
  const char* const text = std::getenv("RAFTKV_TEST_LOADING_DELAY_MS");
  uint64_t delay_ms = 0;
  return 1000 * (text != nullptr && parse_number(text, delay_ms) ? delay_ms : kDelayMs);
}

std::jthread start_loading_responder(LoadingResponderOptions options, const LoadMeter& meter) {
  return std::jthread([options = std::move(options), &meter](const std::stop_token& stop) mutable {
    pthread_setname_np(pthread_self(), "loading");
    LoadingResponder(options, meter).run(stop);
  });
}

}  // namespace raftkv::server
