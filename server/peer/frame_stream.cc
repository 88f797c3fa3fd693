#include "server/peer/frame_stream.h"

#include <absl/container/inlined_vector.h>

#include <utility>

#include "base/check.h"

namespace raftkv::server {
namespace {

// Outgoing frames are appended to one buffer (a "chunk") until it has this size.
constexpr size_t kChunkBytes = size_t{64} << 10;
// An output buffer of up to this capacity is reused in the next turn: under load each turn sends a
// large Append, and fresh memory costs a page fault every 4 KiB.
constexpr size_t kKeptChunkBytes = size_t{4} << 20;

}  // namespace

FrameStream::FrameStream(uv_loop_t* loop, Owner& owner, size_t payload_bytes_max)
    : loop_(loop),
      owner_(&owner),
      stream_(loop, *this),
      reader_(payload_bytes_max),
      received_ms_(uv_now(loop)) {}

void FrameStream::connect(const sockaddr_storage& address,
                          std::unique_ptr<tls::Stream> tls_stream) {
  tls_stream_ = std::move(tls_stream);
  const int error = stream_.connect(address);
  if (error != 0) fail(error);
}

void FrameStream::on_connected(int status) {
  if (status != 0) return fail(status);
  if (tls_stream_ != nullptr) {
    stream_.start_tls(std::move(tls_stream_));
    return on_input_waiting();
  }
  start_reading();
  owner_->on_connected();
}

void FrameStream::on_input_waiting() {
  const auto done = stream_.step_handshake();
  if (!done) {
    return close("TLS handshake failed (" + done.error().text +
                 "); check whether the peer is running with --peer_tls=off");
  }
  if (*done) on_connected(0);
}

void FrameStream::accept(ListeningSocket& listener) {
  const int error = stream_.accept(listener);
  if (error != 0) return fail(error);
  start_reading();
}

void FrameStream::attach(OpenSocket& socket) {
  const int error = stream_.attach(socket);
  if (error != 0) return fail(error);
  start_reading();
}

void FrameStream::set_timeouts(unsigned keepalive_s, uint64_t user_timeout_ms) {
  stream_.socket().set_tcp_options(keepalive_s);
  stream_.socket().set_tcp_user_timeout(user_timeout_ms);
}

// --- input ------------------------------------------------------------------------------------

void FrameStream::start_reading() {
  received_ms_ = uv_now(loop_);
  stream_.set_reading(true);
}

void FrameStream::on_input_end(int status) {
  fail(status);
}

void FrameStream::on_received(size_t bytes) {
  if (closing_after_send_) {  // the reader does not get the bytes, so they are dropped
    if (bytes > discard_bytes_left_) return stream_.close();
    discard_bytes_left_ -= bytes;
    return;
  }
  received_ += bytes;
  received_ms_ = uv_now(loop_);
  reader_.received(bytes);
  while (!is_closing() && !closing_after_send_) {
    const auto frame = reader_.next();
    if (!frame) return close(frame.error().text);
    if (!*frame) {
      if (reader_.is_inside_frame()) owner_->on_part_of_frame();
      return;
    }
    const auto handled = owner_->on_frame(**frame);
    if (!handled) return close(handled.error().text);
  }
}

// --- output -----------------------------------------------------------------------------------

void FrameStream::Chunk::for_each_piece(size_t begin, const auto& visit) const {
  const std::string_view all = text;
  for (const auto& [offset, payload] : shared) {
    if (offset <= begin) continue;
    visit(all.substr(begin, offset - begin));
    visit(std::string_view(*payload));
    begin = offset;
  }
  if (begin < all.size()) visit(all.substr(begin));
}

FrameStream::Chunk& FrameStream::open_chunk() {
  if (pending_.empty() || pending_.back().text.size() >= kChunkBytes) pending_.emplace_back();
  return pending_.back();
}

bool FrameStream::send_message(const raft::Message& message, size_t payload_bytes_max) {
  Chunk& chunk = open_chunk();
  const size_t shared_before = chunk.shared.size();
  const size_t begin = begin_frame(chunk.text);
  raft::encode_message(message, chunk.text, &chunk.shared);
  absl::InlinedVector<std::string_view, 4> pieces;
  size_t bytes = 0;
  chunk.for_each_piece(begin + kFrameHeaderBytes, [&](std::string_view piece) {
    pieces.push_back(piece);
    bytes += piece.size();
  });
  if (bytes > payload_bytes_max) {
    chunk.text.resize(begin);
    chunk.shared.resize(shared_before);
    return false;
  }
  end_frame(chunk.text.data() + begin, pieces, FrameType::kRaft);
  pending_bytes_ += kFrameHeaderBytes + bytes;
  return true;
}

void FrameStream::send(FrameType type, std::string_view payload) {
  append_frame(open_chunk().text, type, payload);
  pending_bytes_ += kFrameHeaderBytes + payload.size();
}

void FrameStream::write_pending() {
  if (!sending_.empty() || is_closing()) return;
  std::vector<ByteStream::Piece> pieces;
  pieces.reserve(pending_.size());
  const auto add = [&pieces](std::string_view piece) {
    pieces.push_back(ByteStream::piece(piece));
  };
  for (const Chunk& chunk : pending_) chunk.for_each_piece(0, add);
  const int taken = stream_.try_write(pieces);
  if (taken < 0) return fail(taken);
  written_ += pending_bytes_;
  auto skip = static_cast<size_t>(taken);
  if (skip == std::exchange(pending_bytes_, 0)) return recycle();

  sending_.swap(pending_);  // no bytes move, so `pieces` stays valid
  auto first = pieces.begin();
  for (; skip >= first->len; ++first) skip -= first->len;
  first->base += skip;
  first->len -= skip;
  const int error = stream_.write({first, pieces.end()});
  if (error != 0) fail(error);
}

// Empties the output queue, but keeps its first buffer for reuse unless that is very large.
void FrameStream::recycle() {
  pending_.resize(1);
  if (pending_.front().text.capacity() > kKeptChunkBytes) {
    pending_.clear();
  } else {
    pending_.front().text.clear();
    pending_.front().shared.clear();
  }
}

// An asynchronous write has completed. Frames queued during it wait for the next flush().
void FrameStream::on_written(int status) {
  sending_.clear();
  if (status != 0) return fail(status);
  if (closing_after_send_) return finish_ending();
  owner_->on_sent();
}

void FrameStream::close_after_sending(std::string reason, size_t discard_bytes_max) {
  if (is_closing() || closing_after_send_) return;
  closing_after_send_ = true;
  discard_bytes_left_ = discard_bytes_max;
  reason_ = std::move(reason);
  finish_ending();
}

void FrameStream::finish_ending() {
  flush();
  if (!is_closing() && sending_.empty()) stream_.end_output();
}

OpenSocket FrameStream::hand_over(std::string reason) {
  RAFTKV_CHECK(unsent_bytes() == 0U, "a socket was detached with unsent frames");
  OpenSocket socket = reader_.rest().empty() ? stream_.detach() : OpenSocket();
  close(std::move(reason));
  return socket;
}

void FrameStream::close(std::string reason) {
  if (is_closing()) return;
  // The caller of close_after_sending() has given a reason already.
  if (!closing_after_send_) reason_ = std::move(reason);
  stream_.close();
}

void FrameStream::fail(int status) {
  if (is_closing()) return;
  error_ = status;
  close(status == UV_EOF ? "connection closed by peer" : stream_.error_text(status));
}

void FrameStream::on_closed() {
  // The stream, and with it reason_, may be gone before on_closed() returns.
  const std::string why = std::move(reason_);
  owner_->on_closed(why);
}

}  // namespace raftkv::server
