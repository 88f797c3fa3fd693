// The input of one client connection that is not executed yet: where the next bytes go, how many
// may be read in a turn, and when a large request gets its memory.
//
// All connections read into one shared buffer. Only input that can't be executed yet (the beginning
// of a request, or commands that must wait) is copied into the connection's own buffer, so an idle
// connection needs none. Main thread only.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "resp/request_parser.h"
#include "server/net/byte_buffer.h"
#include "server/net/connection_context.h"

namespace raftkv::server {

class ClientInput {
 public:
  // An input buffer above this size is large: it needs admission, and is not kept when empty.
  static constexpr size_t kLargeBytes = size_t{64} << 10;

  explicit ClientInput(ConnectionContext& context);

  resp::RequestParser& parser() { return parser_; }
  // The content of the own buffer.
  std::string_view view() const { return buffer_.view(); }
  size_t size() const { return buffer_.size(); }

  // How many more bytes the connection may read in this turn.
  size_t allowance(bool logged_in);
  void count_received(size_t bytes) { turn_bytes_ += bytes; }

  // --- reading into the shared buffer

  // True if the pending input is short enough to be copied to the shared buffer before the next
  // read.
  bool may_share() const { return buffer_.size() <= kJoinBytesMax; }
  // Copies the content to the front of the shared buffer, and returns the room after it.
  std::span<char> shared_space();

  // --- reading into the own buffer

  // How much room the next read should have for the request that is being parsed.
  size_t next_read_bytes() const;
  // True if room for `bytes` needs reserve() and prepare_large(); else prepare() will do.
  bool grows_large(size_t bytes) const { return buffer_.growth_for(bytes) > kLargeBytes; }
  bool is_large() const { return buffer_.capacity() > kLargeBytes; }
  // By how much reserve(bytes) would raise memory().
  size_t unreserved_growth(size_t bytes) const;
  // Sets aside the memory for `bytes`, and for all that the request has announced.
  void reserve(size_t bytes) { reserved_growth_bytes_ += unreserved_growth(bytes); }
  // These return room for at least `bytes` (more than 0), and invalidate views.
  std::span<char> prepare(size_t bytes) { return buffer_.prepare(bytes); }
  std::span<char> prepare_large(size_t bytes);
  // How many of the bytes that the request still needs have their memory already.
  size_t expected_bytes() const {
    return std::min(parser_.bytes_needed(), buffer_.capacity() + reserved_growth_bytes_ - size());
  }
  // Adds the first `bytes` of that room to the content.
  void commit(size_t bytes) { buffer_.commit(bytes); }

  // --- after executing

  // Keeps only `rest`, which is a suffix of the content or, if `shared`, in the shared buffer.
  void keep(std::string_view rest, bool shared);
  // Gives up the memory of a finished large request, if only a little input follows it.
  void release_large();
  // Drops the content.
  void discard() { buffer_.reset(); }
  // Frees the memory that was kept for the next requests, unless there is content.
  void trim();
  // In bytes, with what is set aside for the rest of a large request.
  size_t memory() const {
    return buffer_.capacity() + reserved_growth_bytes_ +
           parser_.args().capacity() * sizeof(std::string_view);
  }

 private:
  // An incomplete request up to this size is copied to the shared buffer before more of it is read.
  // A longer one grows in the connection's own buffer.
  static constexpr size_t kJoinBytesMax = size_t{16} << 10;
  static_assert(kJoinBytesMax < ConnectionContext::kReadBufferBytes / 2);

  size_t final_capacity(size_t bytes) const;

  ConnectionContext& context_;
  resp::RequestParser parser_;
  ByteBuffer buffer_;
  size_t reserved_growth_bytes_ = 0;  // memory that is set aside for the growth of buffer_
  uint64_t turn_ = 0;                 // the turn in which turn_bytes_ were read
  size_t turn_bytes_ = 0;
};

}  // namespace raftkv::server
