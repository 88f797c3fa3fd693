#include "server/http/http_server.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "base/check.h"

namespace raftkv::server {

namespace {

constexpr uint64_t kHttpTickMs = 500;
constexpr unsigned kHttpKeepaliveS = 60;
// The time that one event loop turn may spend on HTTP responses. Some take milliseconds, so without
// a limit, monitoring requests could starve the Redis clients.
constexpr uint64_t kHttpTurnBudgetNs = 3'000'000;

std::string_view http_reason_phrase(int status) {
  switch (status) {
    case 200:
      return "OK";
    case 400:
      return "Bad Request";
    case 401:
      return "Unauthorized";
    case 403:
      return "Forbidden";
    case 404:
      return "Not Found";
    case 405:
      return "Method Not Allowed";
    case 413:
      return "Content Too Large";
    case 431:
      return "Request Header Fields Too Large";
    case 503:
      return "Service Unavailable";
    default:
      return "Unknown";
  }
}

HttpResponse error_response(int status) {
  return {.status = status, .body = fmt::format("{}\n", http_reason_phrase(status))};
}

}  // namespace

// The headers forbid the browser to load anything from other sites, to show the response in a frame
// of another page, and to cache it.
std::string http_response_text(const HttpResponse& response, bool head_only, bool keep_alive) {
  std::string text = fmt::format(
      "HTTP/1.1 {} {}\r\nContent-Type: {}\r\nContent-Length: {}\r\nConnection: {}\r\n"
      "Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\nReferrer-Policy: "
      "no-referrer\r\n"
      "Content-Security-Policy: default-src 'self'; frame-ancestors 'none'\r\n",
      response.status, http_reason_phrase(response.status), response.type, response.body.size(),
      keep_alive ? "keep-alive" : "close");
  if (response.status == 401)
    text += "WWW-Authenticate: Basic realm=\"RaftKV\", charset=\"UTF-8\"\r\n";
  if (response.status == 405) text += "Allow: GET, HEAD\r\n";
  text += "\r\n";
  if (!head_only) text += response.body;
  return text;
}

class HttpServer::Connection final : private ByteStream::Owner {
 public:
  explicit Connection(HttpServer& server) : server_(server), stream_(server.loop_, *this) {}

  void start(ListeningSocket& listener) {
    if (stream_.accept(listener) != 0) return close();
    stream_.socket().set_tcp_options(kHttpKeepaliveS);
    source_ = source_of(stream_.socket().remote_end());
    wait();
    stream_.set_reading(true);
  }

  void close() {
    server_.eviction_queue_.remove(*this);
    stream_.close();
  }
  bool is_closing() const { return stream_.is_closing(); }

  // Sends the response to the parsed request. False if `answer` has none yet: the request stays
  // queued.
  bool answer(const Answer& answer) {
    HttpRequest& request = parser_.request();
    request.address = format_address(stream_.socket().remote_end());
    request.from_loopback = is_loopback(stream_.socket().remote_end());
    request.tls_refusal = server_.tls_refusal(stream_.tls());
    const std::optional<HttpResponse> response = answer(request);
    if (is_closing()) return true;
    if (!response) return false;
    // A refusal ends the connection, so that each guess of a password costs a new one.
    const bool keep_alive =
        request.keep_alive && response->status != 401 && response->status != 403;
    send(http_response_text(*response, request.head, keep_alive), !keep_alive);
    return true;
  }

  void close_if_late() {
    if (uv_now(server_.loop_) >= deadline_ms_) close();
  }

 private:
  void wait() {
    deadline_ms_ = uv_now(server_.loop_) + kRequestTimeoutMs;
    server_.eviction_queue_.push(*this, source_);
  }

  std::span<char> space() override { return space_; }
  void on_received(size_t bytes) override {
    // After the last response, input is read and dropped until the client closes: closing a socket
    // that has unread input could destroy the response on its way.
    if (close_after_response_) return;
    input_.append(space_.data(), bytes);
    read_request();
  }
  void on_input_end(int /*status*/) override { close(); }

  // Takes one request from the input. The next one is not read before the response is sent.
  void read_request() {
    std::string_view input = input_;
    const HttpRequestParser::Status status = parser_.parse(input);
    input_.erase(0, input_.size() - input.size());
    if (status == HttpRequestParser::Status::kNeedMore) return;
    if (status == HttpRequestParser::Status::kError) {
      return send(http_response_text(error_response(parser_.error()), false, false), true);
    }
    stream_.set_reading(false);
    server_.awaiting_answer_.push_back(this);
  }

  void send(std::string text, bool last) {
    stream_.set_reading(false);
    wait();
    close_after_response_ = last;
    output_ = std::move(text);
    const ByteStream::Piece piece = ByteStream::piece(output_);
    if (stream_.write({&piece, 1}) != 0) close();
  }

  void on_written(int status) override {
    if (status != 0) return close();
    wait();
    output_ = {};
    if (close_after_response_) stream_.end_output();
    stream_.set_reading(true);
    if (!close_after_response_ && !input_.empty()) read_request();
  }

  void on_closed() override { server_.closed(*this); }

  HttpServer& server_;
  ByteStream stream_;
  HttpRequestParser parser_;
  std::array<char, HttpRequestParser::kHeadBytesMax> space_{};
  std::string input_;  // not parsed yet
  std::string output_;
  uint64_t source_ = 0;
  uint64_t deadline_ms_ = 0;
  bool close_after_response_ = false;  // the connection ends with this response
};

HttpServer::~HttpServer() {
  RAFTKV_CHECK(open_handle_count_ == 0 && connections_.empty(),
               "the HTTP server was destroyed before it had stopped");
}

Result<> HttpServer::start(ListenRequest where) {
  where.tls = &tls_;
  tls_.handshakes_max = [this] { return kConnectionsMax - eviction_queue_.size(); };
  RAFTKV_TRY(listener_.open(loop_, where, [this](int status) { accept(status); }));
  RAFTKV_CHECK(uv_timer_init(loop_, &timer_) == 0, "could not initialize a libuv handle");
  timer_.data = this;
  uv_timer_start(
      &timer_, [](uv_timer_t* timer) { static_cast<HttpServer*>(timer->data)->close_timed_out(); },
      kHttpTickMs, kHttpTickMs);
  open_handle_count_ = 2;
  return {};
}

void HttpServer::set_tls(const TlsPortConfig& config) {
  client_port_tls_ = config;
  tls_.config = {.mode = std::min(config.mode, TlsMode::kAllow),
                 .context = config.context,
                 .clients = std::min(config.clients, tls::Verify::kOptional)};
}

std::string_view HttpServer::tls_refusal(const tls::Stream* tls_stream) const {
  if (client_port_tls_.mode != TlsMode::kRequire) return {};
  if (tls_stream == nullptr) return "This node requires TLS: use https://.\n";
  if (client_port_tls_.clients != tls::Verify::kYes || tls_stream->has_verified_certificate())
    return {};
  return "This node requires a client certificate.\n";
}

void HttpServer::accept(int status) {
  if (status != 0) {
    LOG_EVERY_T(WARNING, 60) << "could not accept an HTTP connection: " << uv_strerror(status);
    return;
  }
  auto made = std::make_shared<Connection>(*this);
  Connection& connection = *made;
  connections_.emplace(&connection, std::move(made));
  connection.start(listener_);
  // Over the limit, an old connection is closed instead of the new one, which may ask for /livez: a
  // supervisor that gets no reply would kill a healthy node.
  if (eviction_queue_.size() > kConnectionsMax) eviction_queue_.pop().close();
}

bool HttpServer::answer(const Answer& answer) {
  if (awaiting_answer_.empty()) return false;
  const uint64_t began_ns = uv_hrtime();
  for (size_t left = awaiting_answer_.size(); left != 0 && !awaiting_answer_.empty(); --left) {
    // Keeps the connection alive: the standby thread may close it while `answer` runs.
    const std::shared_ptr<Connection> connection = connections_.at(awaiting_answer_.front());
    awaiting_answer_.pop_front();
    if (!connection->is_closing() && !connection->answer(answer)) {
      awaiting_answer_.push_back(connection.get());
    }
    if (uv_hrtime() - began_ns >= kHttpTurnBudgetNs) break;
  }
  return !awaiting_answer_.empty();
}

void HttpServer::closed(Connection& connection) {
  std::erase(awaiting_answer_, &connection);
  connections_.erase(&connection);
  handle_closed();
}

void HttpServer::close_timed_out() {
  for (const auto& [connection, owned] : connections_) connection->close_if_late();
}

void HttpServer::stop(std::function<void()> done) {
  if (open_handle_count_ == 0) return done();
  done_ = std::move(done);
  for (const auto& [connection, owned] : connections_) connection->close();
  listener_.close([this] {
    --open_handle_count_;
    handle_closed();
  });
  uv_close(reinterpret_cast<uv_handle_t*>(&timer_), [](uv_handle_t* handle) {
    auto* self = static_cast<HttpServer*>(handle->data);
    --self->open_handle_count_;
    self->handle_closed();
  });
}

void HttpServer::handle_closed() {
  if (!done_ || open_handle_count_ != 0 || !connections_.empty()) return;
  // `done` may destroy this.
  std::exchange(done_, nullptr)();
}

}  // namespace raftkv::server
