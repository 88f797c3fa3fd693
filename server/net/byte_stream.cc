#include "server/net/byte_stream.h"

#include <fcntl.h>
#include <glog/logging.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <vector>

#include "base/check.h"
#include "server/net/tls_acceptor.h"

namespace raftkv::server {
namespace {

// What one call encrypts at most, which takes about two milliseconds.
constexpr size_t kEncryptedAtOnce = size_t{4} << 20;
// Enough for the headers and authentication tags of the records in one batch.
constexpr size_t kBatchOverheadBytes = 128;
// The most TLS reads from one socket in a row. libuv has the same limit for plain text.
constexpr int kReadsAtOnce = 32;
constexpr unsigned kLibuvAcceptsOnePerTurn = 0x01'2d'00;  // release 1.45.0

using NameFunction = int (*)(const uv_tcp_t*, sockaddr*, int*);

sockaddr_storage tcp_end_address(const uv_tcp_t& tcp, NameFunction name_of) {
  sockaddr_storage address{};
  int length = sizeof address;
  if (name_of(&tcp, reinterpret_cast<sockaddr*>(&address), &length) != 0) return {};
  return address;
}

const sockaddr* as_generic_sockaddr(const sockaddr_storage& address) {
  return reinterpret_cast<const sockaddr*>(&address);
}

// libuv calls back with a handle or a request of one; both lead to the stream.
template <typename Handle>
ByteStream& stream_of(Handle* handle) {
  return *static_cast<ByteStream*>(handle->data);
}

// Reads the bytes of a list of pieces in order.
class PieceReader {
 public:
  PieceReader(std::span<const ByteStream::Piece> pieces, size_t offset)
      : pieces_(pieces), offset_(offset) {
    skip(0);
  }
  bool empty() const { return pieces_.empty(); }
  // How many bytes are left, but at most `limit`.
  size_t left(size_t limit) const {
    size_t end = 0;
    for (size_t i = 0; i < pieces_.size() && end < offset_ + limit; ++i) end += pieces_[i].len;
    return std::min(end - offset_, limit);
  }

  // The plain text of the next record. Short pieces are joined in `scratch`, because each record
  // has a cost of its own.
  std::string_view next(std::span<char> scratch) {
    if (pieces_.size() == 1 || front().size() >= scratch.size()) return take(scratch.size());
    size_t filled = 0;
    while (!empty() && filled < scratch.size()) {
      const std::string_view bytes = take(scratch.size() - filled);
      filled += bytes.copy(&scratch[filled], bytes.size());
    }
    return {scratch.data(), filled};
  }

 private:
  std::string_view front() const { return {pieces_[0].base + offset_, pieces_[0].len - offset_}; }
  std::string_view take(size_t limit) {
    const std::string_view bytes = front().substr(0, limit);
    skip(bytes.size());
    return bytes;
  }
  void skip(size_t bytes) {
    for (offset_ += bytes; !empty() && offset_ >= pieces_[0].len; pieces_ = pieces_.subspan(1)) {
      offset_ -= pieces_[0].len;
    }
  }

  std::span<const ByteStream::Piece> pieces_;
  size_t offset_;  // in the first piece
};

// Encrypts the output of a stream, and keeps the records for which the socket has no room.
class TlsWriter {
 public:
  using Piece = ByteStream::Piece;

  // libuv calls `on_sent` with `request` when it has sent such records.
  TlsWriter(tls::Stream& tls_stream, uv_stream_t* stream, uv_write_t& request, uv_write_cb on_sent)
      : tls_stream_(tls_stream), stream_(stream), request_(request), on_sent_(on_sent) {}

  // Goes on until the socket is full. Returns how many plain bytes are sent completely, or an
  // error.
  int encrypt_and_send(std::span<const Piece> pieces, size_t offset);
  // Sends the output of the TLS stream, unless earlier records still wait. Returns a status.
  int send_records();
  // See ByteStream::write(). If this returns 0, `on_sent` follows.
  int write(std::span<const Piece> pieces);

  // Call this first in `on_sent`. Returns how many plain bytes the sent records had.
  size_t release_records();
  // Call this in `on_sent` after release_records(), if a write() is in flight. Returns the status
  // of that write(), or nothing if bytes are left and `on_sent` follows again.
  std::optional<int> continue_write(size_t plain_bytes, int status);

  bool waits_for_room() const { return waits_for_room_; }
  size_t unsent() const { return unsent_; }
  size_t encrypted_bytes() const { return sending_.size(); }

 private:
  int await_room(std::string_view records);
  int write_rest();

  tls::Stream& tls_stream_;
  uv_stream_t* const stream_;
  uv_write_t& request_;
  const uv_write_cb on_sent_;
  std::string sending_;          // records for which the socket had no room
  bool waits_for_room_ = false;  // a uv_write() of sending_ is in flight
  size_t plain_in_sending_ = 0;
  // Of write(): its pieces, their size, and how much of that is not sent yet.
  std::vector<Piece> pieces_;
  size_t total_ = 0;
  size_t unsent_ = 0;
};

int TlsWriter::encrypt_and_send(std::span<const Piece> pieces, size_t offset) {
  std::array<char, tls::Stream::kRecordBytes> scratch;
  PieceReader reader(pieces, offset);
  size_t sent = 0;
  while (!reader.empty() && !waits_for_room_ && sent < kEncryptedAtOnce) {
    // Otherwise the output would be copied each time that it grows by a record.
    tls_stream_.output().reserve(reader.left(tls::Stream::kBatchBytes) + kBatchOverheadBytes);
    size_t batch = 0;
    while (!reader.empty() && batch < tls::Stream::kBatchBytes) {
      const std::string_view record = reader.next(scratch);
      if (!tls_stream_.encrypt(record)) return UV_EPROTO;
      batch += record.size();
    }
    if (const int error = send_records(); error != 0) return error;
    if (waits_for_room_) {
      plain_in_sending_ = batch;
    } else {
      sent += batch;
    }
  }
  return static_cast<int>(sent);
}

int TlsWriter::send_records() {
  if (waits_for_room_ || tls_stream_.output().empty()) return 0;
  std::string records = std::exchange(tls_stream_.output(), {});
  const Piece all = ByteStream::piece(records);
  const int taken = uv_try_write(stream_, &all, 1);
  if (taken < 0 && taken != UV_EAGAIN) return taken;
  records.erase(0, static_cast<size_t>(std::max(taken, 0)));
  return records.empty() ? 0 : await_room(records);
}

int TlsWriter::await_room(std::string_view records) {
  sending_ = records;
  const Piece all = ByteStream::piece(sending_);
  const int error = uv_write(&request_, stream_, &all, 1, on_sent_);
  waits_for_room_ = error == 0;
  return error;
}

// Goes on with write(). If this returns 0, on_sent_ follows.
int TlsWriter::write_rest() {
  const int sent = encrypt_and_send(pieces_, total_ - unsent_);
  if (sent < 0) return sent;
  unsent_ -= static_cast<size_t>(sent);
  // If all is sent, an empty uv_write() defers on_sent_: callbacks must come from the event loop.
  return waits_for_room_ ? 0 : await_room({});
}

int TlsWriter::write(std::span<const Piece> pieces) {
  pieces_.assign(pieces.begin(), pieces.end());
  total_ = 0;
  for (const Piece& piece : pieces) total_ += piece.len;
  RAFTKV_CHECK(total_ >= plain_in_sending_,
               "a write is shorter than the part that try_write() already encrypted");
  unsent_ = total_;
  const int error = write_rest();
  if (error != 0) unsent_ = 0;
  return error;
}

size_t TlsWriter::release_records() {
  waits_for_room_ = false;
  std::string().swap(sending_);
  return std::exchange(plain_in_sending_, 0);
}

std::optional<int> TlsWriter::continue_write(size_t plain_bytes, int status) {
  unsent_ -= plain_bytes;
  if (status == 0 && unsent_ != 0) {
    status = write_rest();
    if (status == 0) return std::nullopt;
  }
  pieces_ = std::vector<Piece>();
  unsent_ = 0;
  return status;
}

}  // namespace

struct ByteStream::Tls {
  Tls(std::unique_ptr<tls::Stream> opened, uv_stream_t* socket, uv_write_t& request,
      uv_write_cb on_sent)
      : stream(std::move(opened)), writer(*stream, socket, request, on_sent) {}

  std::unique_ptr<tls::Stream> stream;  // null after detach(); then `writer` must not send
  TlsWriter writer;
  uv_idle_t next_turn{};  // delivers input that the socket does not have any more
};

OpenSocket::~OpenSocket() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

ByteStream::ByteStream(uv_loop_t* loop, Owner& owner) : owner_(owner), write_{} {
  RAFTKV_CHECK(uv_tcp_init(loop, &socket_.tcp_) == 0, "could not initialize a TCP handle");
  socket_.tcp_.data = this;
}

ByteStream::~ByteStream() {
  RAFTKV_CHECK(closed_, "a stream was destroyed before its owner's on_closed()");
}

// --- the beginning and the end ----------------------------------------------------------------

int ByteStream::accept(ListeningSocket& listener) {
  RAFTKV_CHECK(listener.is_open(), "a connection was accepted from a closed socket");
  ListeningSocket::Port& port = *listener.port_;
  if (port.ready) return attach(*port.ready);
  if (port.tls != nullptr) plaintext_count_token_ = port.tls->plaintext_count_token;
  return uv_accept(reinterpret_cast<uv_stream_t*>(&port.tcp), socket_.stream());
}

int ByteStream::attach(OpenSocket& socket) {
  if (socket.descriptor_ < 0) return UV_EBADF;
  const int error = uv_tcp_open(&socket_.tcp_, socket.descriptor_);
  if (error != 0) return error;
  socket.descriptor_ = -1;
  plaintext_count_token_ = std::move(socket.plaintext_count_token_);
  if (socket.tls_stream_ != nullptr) start_tls(std::move(socket.tls_stream_));
  return 0;
}

int ByteStream::connect(const sockaddr_storage& address) {
  return uv_tcp_connect(&connect_, &socket_.tcp_, as_generic_sockaddr(address),
                        [](uv_connect_t* request, int status) {
                          ByteStream& stream = stream_of(request->handle);
                          if (!stream.is_closing()) stream.owner_.on_connected(status);
                        });
}

void ByteStream::close() {
  if (is_closing()) return;
  RAFTKV_CHECK(!in_space_callback_, "a stream was closed while libuv was about to read from it");
  if (tls() != nullptr && !tls_->writer.waits_for_room() && !is_kept_open(socket_.descriptor())) {
    tls_->stream->end_output();
    tls_->writer.send_records();
  }
  uv_close(socket_.handle(), [](uv_handle_t* handle) { stream_of(handle).finish_closing(); });
}

void ByteStream::finish_closing() {
  auto* const idle = tls_ == nullptr ? nullptr : reinterpret_cast<uv_handle_t*>(&tls_->next_turn);
  if (idle != nullptr && uv_is_closing(idle) == 0) {
    return uv_close(idle, [](uv_handle_t* handle) { stream_of(handle).finish_closing(); });
  }
  closed_ = true;
  owner_.on_closed();
}

void ByteStream::reset() {
  const linger drop{.l_onoff = 1, .l_linger = 0};
  if (!is_closing()) setsockopt(socket_.descriptor(), SOL_SOCKET, SO_LINGER, &drop, sizeof drop);
  close();
}

OpenSocket ByteStream::detach() {
  RAFTKV_CHECK(unsent() == 0U, "a connection was detached with unsent bytes");
  OpenSocket socket;
  // The peer has not even read our TLS handshake records, so give up: return an empty OpenSocket.
  if (tls_ != nullptr && tls_->writer.waits_for_room()) return socket;
  // libuv can't release a descriptor without closing it, so the new owner gets a duplicate.
  socket.descriptor_ = fcntl(socket_.descriptor(), F_DUPFD_CLOEXEC, 0);
  if (socket.descriptor_ < 0) return socket;
  if (tls_ != nullptr) socket.tls_stream_ = std::move(tls_->stream);
  socket.plaintext_count_token_ = std::move(plaintext_count_token_);
  return socket;
}

// --- input ------------------------------------------------------------------------------------

void ByteStream::set_reading(bool reading) {
  if (reading == reading_ || input_ended_ || is_closing()) return;
  reading_ = reading;
  if (in_space_callback_) return;  // on_read() stops
  watch_socket(reading);
  if (reading && tls_ != nullptr) decrypt_next_turn();
}

void ByteStream::await_input() {
  RAFTKV_CHECK(!reading_, "await_input() was called while the stream is reading");
  awaiting_input_ = true;
  watch_socket(true);
}

void ByteStream::watch_socket(bool watching) {
  if (std::exchange(watching_socket_, watching) == watching) return;
  if (!watching) {
    uv_read_stop(socket_.stream());
    return;
  }
  const int error = uv_read_start(
      socket_.stream(),
      [](uv_handle_t* handle, size_t, uv_buf_t* buffer) {
        *buffer = stream_of(handle).ask_for_space();
      },
      [](uv_stream_t* handle, ssize_t bytes, const uv_buf_t*) {
        stream_of(handle).on_read(bytes);
      });
  RAFTKV_CHECK(error == 0, "could not start reading from a stream");
}

// Without space libuv reads nothing, and reports UV_ENOBUFS.
uv_buf_t ByteStream::ask_for_space() {
  if (awaiting_input_ || tls_ != nullptr) return uv_buf_init(nullptr, 0);
  in_space_callback_ = true;
  const std::span<char> space = owner_.space();
  in_space_callback_ = false;
  if (!reading_) return uv_buf_init(nullptr, 0);
  return uv_buf_init(space.data(), static_cast<unsigned>(space.size()));
}

void ByteStream::on_read(ssize_t bytes) {
  if (bytes > 0) return owner_.on_received(static_cast<size_t>(bytes));
  if (bytes == 0) return;  // nothing has arrived
  if (bytes != UV_ENOBUFS) return end_input(static_cast<int>(bytes));
  // libuv can't stop reading while it asks for space, but it can now.
  watch_socket(reading_);
  if (std::exchange(awaiting_input_, false)) return owner_.on_input_waiting();
  if (tls_ != nullptr) decrypt();
}

void ByteStream::end_input(int status) {
  set_reading(false);
  input_ended_ = true;
  owner_.on_input_end(status);
}

// --- output -----------------------------------------------------------------------------------

int ByteStream::try_write(std::span<const Piece> pieces) {
  if (tls_ != nullptr) return tls_->writer.encrypt_and_send(pieces, 0);
  const int taken =
      uv_try_write(socket_.stream(), pieces.data(), static_cast<unsigned>(pieces.size()));
  return taken == UV_EAGAIN ? 0 : taken;
}

int ByteStream::write(std::span<const Piece> pieces) {
  RAFTKV_CHECK(!writing_, "a write began before the previous write completed");
  if (tls_ != nullptr) {
    const int error = tls_->writer.write(pieces);
    writing_ = error == 0;
    return error;
  }
  const int error =
      uv_write(&write_, socket_.stream(), pieces.data(), static_cast<unsigned>(pieces.size()),
               [](uv_write_t* request, int status) { stream_of(request->handle).written(status); });
  writing_ = error == 0;
  return error;
}

void ByteStream::written(int status) {
  writing_ = false;
  if (is_closing()) return;
  if (output_ended_) shut_down_output();
  owner_.on_written(status);
}

size_t ByteStream::unsent() const {
  return tls_ != nullptr ? tls_->writer.unsent() : uv_stream_get_write_queue_size(socket_.stream());
}

void ByteStream::end_output() {
  output_ended_ = true;
  if (!writing_) shut_down_output();
}

void ByteStream::shut_down_output() {
  if (is_kept_open(socket_.descriptor())) return;
  if (tls() != nullptr) {
    tls_->stream->end_output();
    tls_->writer.send_records();
    if (tls_->writer.waits_for_room()) return;  // records_sent() comes back here
  }
  ::shutdown(socket_.descriptor(), SHUT_WR);
}

// --- TLS --------------------------------------------------------------------------------------

void ByteStream::start_tls(std::unique_ptr<tls::Stream> tls_stream) {
  RAFTKV_CHECK(tls_ == nullptr && !reading_, "TLS was started twice, or after reading began");
  plaintext_count_token_.reset();
  const uv_write_cb on_sent = [](uv_write_t* request, int status) {
    stream_of(request->handle).records_sent(status);
  };
  tls_ = std::make_unique<Tls>(std::move(tls_stream), socket_.stream(), write_, on_sent);
  RAFTKV_CHECK(uv_idle_init(loop(), &tls_->next_turn) == 0, "could not initialize a libuv handle");
  tls_->next_turn.data = this;
}

Result<bool> ByteStream::step_handshake() {
  const auto done = tls_->stream->step_handshake(socket_.descriptor());
  const int error = tls_->writer.send_records();
  if (done && error != 0) return std::unexpected(uv_strerror(error));
  if (done && !*done) await_input();
  return done;
}

const tls::Stream* ByteStream::tls() const {
  return tls_ == nullptr ? nullptr : tls_->stream.get();
}

std::string ByteStream::error_text(int status) const {
  return tls() != nullptr && tls()->failed() ? tls()->error() : uv_strerror(status);
}

size_t ByteStream::buffered_input() const {
  return tls() == nullptr ? 0 : tls()->input_memory();
}

size_t ByteStream::buffered_output() const {
  return tls_ == nullptr ? 0 : tls_->writer.encrypted_bytes();
}

// Reads and decrypts input, and passes it to the owner. The state is checked again after each
// callback, which may stop reading, close the stream, or detach its TLS stream.
void ByteStream::decrypt() {
  for (int reads = 0; reads < kReadsAtOnce && reading_ && !is_closing(); ++reads) {
    tls::Stream& tls_stream = *tls_->stream;
    if (tls_stream.input_over()) return end_input(tls_stream.failed() ? UV_EPROTO : UV_EOF);
    const std::span<char> space = owner_.space();
    if (space.empty() || !reading_) break;
    const size_t bytes = tls_stream.read(socket_.descriptor(), space);
    // Reading may have produced a TLS alert to send. A send error is ignored: the next read reports
    // it.
    tls_->writer.send_records();
    const bool more = bytes == space.size() || tls_stream.input_over();
    if (bytes != 0) owner_.on_received(bytes);
    if (!more) break;
  }
  decrypt_next_turn();
}

// Schedules decrypt() for input that OpenSSL has buffered, which libuv does not report because the
// socket is empty. The idle handle stops only in a turn without work, so that the loop does not
// sleep before the owner has finished the turn.
void ByteStream::decrypt_next_turn() {
  static constexpr auto kIsDue = [](const ByteStream& stream) {
    return stream.reading_ && !stream.is_closing() && stream.tls() != nullptr &&
           (stream.tls()->has_input() || stream.tls()->input_over());
  };
  if (!kIsDue(*this)) return;
  uv_idle_start(&tls_->next_turn, [](uv_idle_t* idle) {
    if (kIsDue(stream_of(idle))) return stream_of(idle).decrypt();
    uv_idle_stop(idle);
  });
}

void ByteStream::records_sent(int status) {
  const size_t plain_bytes = tls_->writer.release_records();
  if (is_closing()) return;
  if (status == 0) status = tls_->writer.send_records();
  if (!writing_) {
    if (output_ended_) shut_down_output();
    return;
  }
  if (const auto result = tls_->writer.continue_write(plain_bytes, status)) written(*result);
}

// --- TcpSocket --------------------------------------------------------------------------------

sockaddr_storage TcpSocket::remote_end() const {
  return tcp_end_address(tcp_, uv_tcp_getpeername);
}

sockaddr_storage TcpSocket::local_end() const {
  return tcp_end_address(tcp_, uv_tcp_getsockname);
}

int TcpSocket::descriptor() const {
  uv_os_fd_t fd = -1;
  return uv_fileno(handle(), &fd) == 0 ? fd : -1;
}

void TcpSocket::set_tcp_options(unsigned keepalive_s) {
  // Errors are ignored: if the connection is broken already, its next read reports that.
  uv_tcp_nodelay(&tcp_, 1);
  uv_tcp_keepalive(&tcp_, keepalive_s != 0 ? 1 : 0, keepalive_s);
}

void TcpSocket::set_tcp_user_timeout(uint64_t timeout_ms) {
  const int fd = descriptor();
  if (fd < 0) return;
  const auto value = static_cast<unsigned>(timeout_ms);
  if (setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &value, sizeof value) != 0) {
    LOG_FIRST_N(WARNING, 1) << "could not set TCP_USER_TIMEOUT: " << std::strerror(errno);
  }
}

void TcpSocket::enable_keepalive_probes() {
  constexpr unsigned kSilenceS = 10;
  constexpr int kPauseS = 5;
  constexpr int kProbes = 3;
  set_tcp_options(kSilenceS);
  set_tcp_user_timeout(0);
  const int fd = descriptor();
  if (fd < 0) return;
  setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &kPauseS, sizeof kPauseS);
  setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &kProbes, sizeof kProbes);
}

bool TcpSocket::has_hung_up() const {
  pollfd socket{.fd = descriptor(), .events = POLLRDHUP, .revents = 0};
  return ::poll(&socket, 1, 0) > 0;
}

// --- ListeningSocket --------------------------------------------------------------------------

ListeningSocket::~ListeningSocket() {
  RAFTKV_CHECK(!is_open(), "a listening socket was destroyed while open");
}

Result<> ListeningSocket::open(uv_loop_t* loop, const ListenRequest& request,
                               std::function<void(int)> on_connection) {
  RAFTKV_CHECK(!is_open(), "the listening socket is already open");
  const auto address = RAFTKV_TRY(listen_address(request));
  port_ = std::make_unique<Port>(*this, loop, std::move(on_connection));
  if (request.tls != nullptr && !request.plaintext) {
    const auto offer = [port = port_.get()](OpenSocket socket) {
      port->ready = std::move(socket);
      port->on_connection(0);
      port->ready.reset();
    };
    port_->tls = request.tls;
    port_->acceptor = std::make_unique<TlsAcceptor>(loop, *request.tls, request.purpose, offer);
    ++port_->handles;
  }
  int error = port_->bind(request, address);
  if (error == 0) error = port_->listen(request.backlog);
  if (error == 0) return {};
  close([] {});
  return std::unexpected(listen_error(request, error));
}

// A unix socket uses a uv_tcp_t, too: libuv accepts any stream socket there, and setting TCP
// options on it fails harmlessly.
Result<> ListeningSocket::open_unix(uv_loop_t* loop, const std::string& path, uint32_t mode,
                                    int backlog, std::function<void(int)> on_connection) {
  RAFTKV_CHECK(!is_open(), "the listening socket is already open");
  const auto failure = [&](const std::string& why) {
    close([] {});
    return std::unexpected("could not listen for clients on " + path + ": " + why +
                           "; check --unixsocket");
  };
  port_ = std::make_unique<Port>(*this, loop, std::move(on_connection));
  const int socket = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (socket < 0) return failure(std::strerror(errno));
  RAFTKV_CHECK(uv_tcp_open(&port_->tcp, socket) == 0,
               "could not attach a socket to its TCP handle");
  if (const auto bound = bind_unix_socket(socket, path, mode); !bound)
    return failure(bound.error().text);
  if (const int error = port_->listen(backlog); error != 0) return failure(uv_strerror(error));
  return {};
}

ListeningSocket::Port::Port(ListeningSocket& socket, uv_loop_t* loop,
                            std::function<void(int)> on_each)
    : owner(socket), on_connection(std::move(on_each)) {
  RAFTKV_CHECK(uv_tcp_init(loop, &tcp) == 0, "could not initialize a TCP handle");
  RAFTKV_CHECK(uv_idle_init(loop, &next_turn) == 0, "could not initialize a libuv handle");
  tcp.data = next_turn.data = this;
}

ListeningSocket::Port::~Port() = default;

int ListeningSocket::Port::bind(const ListenRequest& request, const sockaddr_storage& address) {
  if (request.shared_socket >= 0) {
    const int duplicate = fcntl(request.shared_socket, F_DUPFD_CLOEXEC, 0);
    return duplicate < 0 ? uv_translate_sys_error(errno) : uv_tcp_open(&tcp, duplicate);
  }
  const bool ipv6_only = request.ipv6_only && address.ss_family == AF_INET6;
  return uv_tcp_bind(&tcp, as_generic_sockaddr(address), ipv6_only ? UV_TCP_IPV6ONLY : 0);
}

int ListeningSocket::Port::listen(int queue_length) {
  backlog = queue_length;
  return uv_listen(
      reinterpret_cast<uv_stream_t*>(&tcp), backlog,
      [](uv_stream_t* handle, int status) { static_cast<Port*>(handle->data)->offer(status); });
}

// Handles libuv's pending connection. Beyond kAcceptsPerTurn it is left unaccepted, which makes
// libuv stop listening until begin_turn() offers it again.
void ListeningSocket::Port::offer(int status) {
  if (status != 0) return on_connection(status);
  uv_idle_start(&next_turn, [](uv_idle_t* idle) { static_cast<Port*>(idle->data)->begin_turn(); });
  if (++offered > kAcceptsPerTurn) return;
  pass_on();
  if (uv_version() >= kLibuvAcceptsOnePerTurn) accept_more();
}

void ListeningSocket::Port::pass_on() {
  if (tls != nullptr && tls->config.mode != TlsMode::kOff) return acceptor->accept(owner);
  on_connection(0);
}

// Otherwise a busy node would accept connections so slowly that its backlog overflows. Errors are
// left to libuv, which meets them in the next turn.
void ListeningSocket::Port::accept_more() {
  const auto* const handle = reinterpret_cast<uv_handle_t*>(&tcp);
  uv_os_fd_t listening = -1;
  // uv_fileno() fails once the owner has closed the port.
  while (offered < kAcceptsPerTurn && uv_fileno(handle, &listening) == 0) {
    const int descriptor = ::accept4(listening, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (descriptor < 0) return;
    ++offered;
    ready.emplace().descriptor_ = descriptor;
    if (tls != nullptr) ready->plaintext_count_token_ = tls->plaintext_count_token;
    pass_on();
    ready.reset();
  }
}

void ListeningSocket::Port::begin_turn() {
  uv_idle_stop(&next_turn);
  if (std::exchange(offered, 0) > kAcceptsPerTurn) offer(0);
}

void ListeningSocket::close(std::function<void()> closed) {
  RAFTKV_CHECK(is_open(), "the listening socket is already closed");
  port_->closed = std::move(closed);
  Port& port = *port_.release();
  for (auto* each : {reinterpret_cast<uv_handle_t*>(&port.tcp),
                     reinterpret_cast<uv_handle_t*>(&port.next_turn)}) {
    uv_close(each,
             [](uv_handle_t* handle) { static_cast<Port*>(handle->data)->on_handle_closed(); });
  }
  if (port.acceptor != nullptr) port.acceptor->close([&port] { port.on_handle_closed(); });
}

void ListeningSocket::Port::on_handle_closed() {
  if (--handles == 0) std::unique_ptr<Port>(this)->closed();
}

ListenRequest ListeningSocket::share() const {
  RAFTKV_CHECK(is_open(), "a closed listening socket was shared");
  ListenRequest request{.host = "*",
                        .port = port(),
                        .purpose = "clients",
                        .flag = "the limit on open files",
                        .backlog = port_->backlog,
                        .plaintext = port_->tls == nullptr};
  uv_fileno(reinterpret_cast<const uv_handle_t*>(&port_->tcp), &request.shared_socket);
  return request;
}

uint16_t ListeningSocket::port() const {
  return is_open() ? port_of(tcp_end_address(port_->tcp, uv_tcp_getsockname)) : 0;
}

}  // namespace raftkv::server
