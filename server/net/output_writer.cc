#include "server/net/output_writer.h"

#include <algorithm>
#include <array>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "server/net/on_pool.h"

namespace raftkv::server {
namespace {

// Pieces in one system call. The kernel accepts up to IOV_MAX.
constexpr size_t kPieces = 256;
// Replies that the socket has no room for are passed to the stream in steps of this size. The
// stream reports only when a whole step is sent, and their memory is freed after each step.
constexpr size_t kStepBytes = size_t{4} << 20;
// A reply buffer this large is freed on the thread pool: the allocator returns it to the system at
// once, which takes 0.1 ms for each MiB.
constexpr size_t kSlowToFreeBytes = size_t{16} << 20;

struct Pieces {
  std::array<DuplexStream::Piece, kPieces> all;
  size_t count = 0;
  size_t bytes = 0;

  std::span<const DuplexStream::Piece> span() const { return {all.data(), count}; }
};

// Collects the front of `output`, at most `limit` bytes.
void gather(const resp::ReplyBuffer& output, size_t limit, Pieces& pieces) {
  output.for_each_piece([&](std::string_view piece) {
    piece = piece.substr(0, limit - pieces.bytes);
    pieces.all[pieces.count++] = DuplexStream::piece(piece);
    pieces.bytes += piece.size();
    return pieces.count < kPieces && pieces.bytes < limit;
  });
}

}  // namespace

int OutputWriter::write(resp::ReplyBuffer& output) {
  if (busy_ || output.empty()) return 0;
  submitted_bytes_ += output.size();
  Pieces pieces;
  gather(output, kStepBytes, pieces);
  const int taken = stream_->try_write(pieces.span());
  if (taken < 0) return taken;
  output.drop_front(static_cast<size_t>(taken));
  if (output.empty()) {
    output.clear();
    return 0;
  }
  std::swap(pending_replies_, output);
  busy_ = true;
  return write_step();
}

int OutputWriter::write_step() {
  Pieces pieces;
  gather(pending_replies_, kStepBytes, pieces);
  bytes_in_flight_ = pieces.bytes;
  return stream_->write(pieces.span());
}

int OutputWriter::written(int status) {
  pending_replies_.drop_front(bytes_in_flight_);
  bytes_in_flight_ = 0;
  if (status == 0 && !pending_replies_.empty()) status = write_step();
  if (status == 0 && !pending_replies_.empty()) return 0;
  busy_ = false;
  if (pending_replies_.text().capacity() >= kSlowToFreeBytes) {
    const auto text = std::make_shared<std::string>(std::move(pending_replies_.text()));
    on_pool(stream_->loop(), [text] { std::string().swap(*text); }, [] {});
  }
  pending_replies_.clear();
  return status;
}

}  // namespace raftkv::server
