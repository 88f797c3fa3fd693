#include "client/connection.h"

#include <fmt/format.h>
#include <hiredis/hiredis.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <system_error>
#include <utility>

namespace raftkv::client {
namespace {

constexpr const char* kTimedOut = "timed out";
constexpr const char* kClosedByNode = "connection closed by the server";

Login& login_of_process() {
  static Login login;
  return login;
}

TlsOptions& process_tls_options() {
  static TlsOptions tls;
  return tls;
}

std::string error_text(int number) {
  return std::generic_category().message(number);
}

Reply to_reply(const redisReply& from) {
  Reply reply;
  switch (from.type) {
    case REDIS_REPLY_STATUS:
      reply.type = Reply::Type::kStatus;
      break;
    case REDIS_REPLY_STRING:
      reply.type = Reply::Type::kString;
      break;
    case REDIS_REPLY_ERROR:
      reply.type = Reply::Type::kError;
      break;
    case REDIS_REPLY_INTEGER:
      reply.type = Reply::Type::kInteger;
      reply.integer = from.integer;
      return reply;
    case REDIS_REPLY_ARRAY:
      reply.type = Reply::Type::kArray;
      reply.elements.reserve(from.elements);
      for (size_t i = 0; i < from.elements; ++i)
        reply.elements.push_back(to_reply(*from.element[i]));
      return reply;
    default:
      return reply;
  }
  reply.text.assign(from.str, from.len);
  return reply;
}

// True unless the node has refused the login, or the connection as a whole. A node without a
// password answers AUTH with an error, too.
bool is_logged_in(const Reply& reply) {
  return !reply.is_error() || reply.text.starts_with("ERR AUTH ") ||
         reply.text.starts_with("ERR Client sent AUTH");
}

}  // namespace

void Connection::Close::operator()(redisContext* context) const {
  redisFree(context);
}

void Connection::use_login(Login login) {
  login_of_process() = std::move(login);
}

const Login& Connection::process_login() {
  return login_of_process();
}

const TlsOptions& Connection::process_tls() {
  return process_tls_options();
}

void Connection::use_tls(TlsOptions tls) {
  process_tls_options() = std::move(tls);
}

Result<Connection> Connection::connect(const Address& address, Deadline deadline,
                                       Failure* failure) {
  IoLoop loop;
  return loop.run(
      open(loop, address, deadline, process_tls_options(), login_of_process(), failure));
}

Task<Result<Connection>> Connection::connect(IoLoop& loop, Address address, Deadline deadline) {
  return open(loop, std::move(address), deadline, process_tls_options(), login_of_process());
}

Result<Connection> Connection::connect_without_login(const Address& address, const TlsOptions& tls,
                                                     Deadline deadline) {
  IoLoop loop;
  return loop.run(open(loop, address, deadline, tls, Login()));
}

Task<Result<Connection>> Connection::open(IoLoop& loop, Address address, Deadline deadline,
                                          TlsOptions tls, Login login, Failure* failure) {
  if (failure != nullptr) *failure = Failure::kOther;
  redisContext* context = redisConnectNonBlock(address.host.c_str(), address.port);
  if (context == nullptr) co_return std::unexpected("out of memory");
  Connection connection(context);
  if (context->err != 0) co_return std::unexpected(context->errstr);
  const short connected = co_await loop.ready(context->fd, POLLOUT, deadline);
  if (connected == 0) co_return std::unexpected(kTimedOut);
  int error = 0;
  socklen_t size = sizeof error;
  if (getsockopt(context->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0) error = errno;
  if (error != 0) co_return std::unexpected(error_text(error));
  connection.tls_ = tls.open_stream(address.host);
  if (connection.tls_) {
    const auto done = co_await connection.handshake(loop, deadline);
    if (!done && failure != nullptr) *failure = connection.failure();
    if (!done) co_return std::unexpected("TLS: " + done.error().text);
  }
  for (auto auth = login.command(); !auth.empty();) {
    // No command is sent before the reply. After a failed login it would run as another user: as
    // `default`, or as the user that the certificate names.
    connection.append(auth);
    auto reply = co_await connection.receive(loop, deadline);
    if (!reply && failure != nullptr) *failure = connection.failure();
    if (!reply) co_return std::unexpected(std::move(reply).error());
    if (is_logged_in(*reply)) {
      login.confirm(auth);
      break;
    }
    auth = login.alternative(auth, reply->text);
    if (auth.empty()) connection.refusal_ = *std::move(reply);
  }
  co_return connection;
}

Task<Result<>> Connection::handshake(IoLoop& loop, Deadline deadline) {
  for (;;) {
    const auto done = tls_->step_handshake(context_->fd);
    const bool sent = send_records();
    if (!done) co_return std::unexpected(done.error());
    if (*done) co_return Result<>();
    if (!closed_.empty()) co_return std::unexpected(closed_);
    const short wanted = static_cast<short>(sent ? POLLIN : POLLIN | POLLOUT);
    const short ready = co_await loop.ready(context_->fd, wanted, deadline);
    if (ready == 0 || Clock::now() >= deadline) {
      timed_out_ = true;
      co_return std::unexpected("handshake timed out; the server may not have TLS enabled");
    }
  }
}

void Connection::append(std::span<const std::string> args) {
  const size_t before = out_.size();
  append_size('*', args.size());
  for (const std::string& arg : args) {
    append_size('$', arg.size());
    out_ += arg;
    out_ += "\r\n";
  }
  appended_bytes_ += out_.size() - before;
  if (!refusal_) return;
  out_.clear();
  ++refused_commands_;
}

void Connection::append_size(char mark, size_t size) {
  const fmt::format_int digits(size);
  out_ += mark;
  out_.append(digits.data(), digits.size());
  out_ += "\r\n";
}

Result<> Connection::flush(Deadline deadline) {
  IoLoop loop;
  while (has_output()) {
    RAFTKV_TRY(loop.run(exchange(loop, deadline)));
  }
  return {};
}

Result<> Connection::wait(Deadline deadline) {
  IoLoop loop;
  const auto moved = loop.run(exchange(loop, deadline));
  return closed_.empty() ? Result<>() : moved;
}

Result<Reply> Connection::receive(Deadline deadline) {
  IoLoop loop;
  return loop.run(receive(loop, deadline));
}

Task<Result<Reply>> Connection::receive(IoLoop& loop, Deadline deadline) {
  return receive(loop, deadline, kNoIdleTimeout);
}

Task<Result<Reply>> Connection::receive(IoLoop& loop, Deadline deadline,
                                        std::chrono::milliseconds silence_max) {
  for (;;) {
    auto reply = received();
    if (reply) co_return *std::move(reply);
    const Clock::time_point now = Clock::now();
    const bool silence_first = deadline - now > silence_max;
    auto moved = co_await exchange(loop, silence_first ? now + silence_max : deadline);
    if (!moved) co_return std::unexpected(std::move(moved).error());
  }
}

std::optional<Result<Reply>> Connection::received() {
  const redisReader& reader = *context_->reader;
  if (!first_byte_ && reader.pos < reader.len) first_byte_ = reader.buf[reader.pos];
  if (refused_commands_ != 0) {
    --refused_commands_;
    return *refusal_;
  }
  void* raw = nullptr;
  if (redisGetReplyFromReader(context_.get(), &raw) != REDIS_OK) {
    return std::unexpected(
        fmt::format("the reply is not valid Redis protocol: {}", context_->errstr));
  }
  if (raw == nullptr) return std::nullopt;
  const std::unique_ptr<void, decltype(&freeReplyObject)> owned(raw, &freeReplyObject);
  return to_reply(*static_cast<const redisReply*>(raw));
}

// Waits until the socket is ready to send or to receive, and does so once.
Task<Result<>> Connection::exchange(IoLoop& loop, Deadline deadline) {
  if (!closed_.empty()) co_return std::unexpected(closed_);
  // The deadline is checked at each step, also for a node that keeps sending single bytes.
  timed_out_ = Clock::now() >= deadline;
  if (timed_out_) co_return std::unexpected(kTimedOut);
  send_some();
  if (!closed_.empty()) {
    // What the peer said before it closed ("max number of clients reached") may still be read.
    read_some();
    co_return Result<>();
  }
  const short wanted = static_cast<short>(has_output() ? POLLIN | POLLOUT : POLLIN);
  const short ready = co_await loop.ready(context_->fd, wanted, deadline);
  timed_out_ = ready == 0;
  if (timed_out_) co_return std::unexpected(kTimedOut);
  if ((ready & ~POLLOUT) != 0) read_some();
  co_return Result<>();
}

bool Connection::has_output() const {
  return !out_.empty() || (tls_ != nullptr && !tls_->output().empty());
}

// Sends queued bytes without blocking. With TLS they count as sent once they are encrypted: the
// node may have got them, and records can't be mapped back to commands.
void Connection::send_some() {
  while (closed_.empty() && send_records() && !out_.empty()) {
    const std::string_view rest = std::string_view(out_).substr(out_sent_);
    size_t sent = std::min(rest.size(), tls::Stream::kBatchBytes);
    if (tls_ == nullptr) {
      sent = send_bytes(rest);
    } else if (!tls_->encrypt(rest.substr(0, sent))) {
      closed_ = "TLS: " + tls_->error();
      return;
    }
    if (sent == 0) return;
    sent_bytes_ += sent;
    out_sent_ += sent;
    if (out_sent_ == out_.size()) {
      out_.clear();
      out_sent_ = 0;
    }
  }
}

// Sends the pending TLS records. False if some are left.
bool Connection::send_records() {
  if (tls_ == nullptr || tls_->output().empty()) return true;
  return tls_->output().erase(0, send_bytes(tls_->output())).empty();
}

// Calls send() once, and returns how many bytes the kernel has taken. An error goes into closed_.
size_t Connection::send_bytes(std::string_view bytes) {
  const ssize_t sent = send(context_->fd, bytes.data(), bytes.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
  if (sent >= 0) return static_cast<size_t>(sent);
  if (errno != EAGAIN && errno != EINTR) closed_ = error_text(errno);
  return 0;
}

void Connection::read_some() {
  if (tls_ != nullptr) return decrypt_some();
  if (raw_) return read_raw();
  if (redisBufferRead(context_.get()) == REDIS_OK || !closed_.empty()) return;
  closed_ = context_->err == REDIS_ERR_EOF ? kClosedByNode : context_->errstr;
}

void Connection::read_raw() {
  std::array<char, size_t{64} << 10> buffer;
  const ssize_t bytes = recv(context_->fd, buffer.data(), buffer.size(), MSG_DONTWAIT);
  if (bytes > 0) {
    raw_->append(buffer.data(), static_cast<size_t>(bytes));
  } else if (bytes == 0 || (errno != EAGAIN && errno != EINTR)) {
    closed_ = bytes == 0 ? kClosedByNode : error_text(errno);
  }
}

// Drains the TLS session, because poll() does not report input that is buffered there.
void Connection::decrypt_some() {
  std::array<char, tls::Stream::kBatchBytes> buffer;
  do {
    const size_t bytes = tls_->read(context_->fd, buffer);
    received_data_ |= bytes != 0;
    if (raw_) {
      raw_->append(buffer.data(), bytes);
    } else {
      redisReaderFeed(context_->reader, buffer.data(), bytes);
    }
  } while (tls_->has_input());
  if (tls_->certificate_refused() && !received_data_) sent_bytes_ = 0;
  if (tls_->input_over()) closed_ = tls_->failed() ? "TLS: " + tls_->error() : kClosedByNode;
}

Connection::Failure Connection::failure() const {
  switch (tls_ == nullptr ? tls::Rejection::kNone : tls_->rejection()) {
    case tls::Rejection::kUntrusted:
      return Failure::kUntrustedCertificate;
    case tls::Rejection::kOutOfDate:
      return Failure::kOutdatedCertificate;
    case tls::Rejection::kOtherHost:
      return Failure::kCertificateOfOtherHost;
    case tls::Rejection::kByPeer:
      return Failure::kOwnCertificateRefused;
    case tls::Rejection::kNone:
      break;
  }
  if (first_byte_ == '\x15') return Failure::kSpeaksTls;  // an alert
  if (first_byte_ == 'H') return Failure::kSpeaksHttp;
  return timed_out_ ? Failure::kNoAnswer : Failure::kOther;
}

bool Connection::usable() const {
  if (!closed_.empty() || refusal_ || has_output()) return false;
  pollfd entry = {.fd = context_->fd, .events = POLLIN, .revents = 0};
  if (poll(&entry, 1, 0) == 0) return true;
  // Readable input is harmless if it is only TLS's own messages, such as session tickets.
  char byte = 0;
  return tls_ != nullptr && tls_->read(context_->fd, {&byte, 1}) == 0 && !tls_->input_over();
}

}  // namespace raftkv::client
