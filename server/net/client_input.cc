#include "server/net/client_input.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace raftkv::server {
namespace {

// A connection reads about this much in one turn at most, so that the others get their share.
constexpr size_t kTurnBytesMax = size_t{1} << 20;
// The limit once the turn's time is over. It is not 0, because sockets are reported in the same
// order in each turn, and the last ones would never be read.
constexpr size_t kLateTurnBytesMax = size_t{16} << 10;

resp::ParserLimits parser_limits(const ClientOptions& options) {
  resp::ParserLimits limits;
  limits.request_bytes_max = options.query_buffer_bytes_max;
  if (options.buffer_bytes_max == 0) return limits;
  // A request gets only a share of maxmemory-clients, because its reply may be as large.
  const size_t share = std::max(options.buffer_bytes_max / 4, options.request_bytes_min);
  limits.request_bytes_max = std::min({limits.request_bytes_max, options.buffer_bytes_max, share});
  const auto views = static_cast<int64_t>(options.buffer_bytes_max / sizeof(std::string_view));
  limits.args_max = std::min(limits.args_max, views / 2);
  return limits;
}

}  // namespace

ClientInput::ClientInput(ConnectionContext& context)
    : context_(context), parser_(parser_limits(context.options)) {}

size_t ClientInput::allowance(bool logged_in) {
  if (std::exchange(turn_, context_.turn) != context_.turn) turn_bytes_ = 0;
  size_t limit = kTurnBytesMax;
  if (!logged_in) {
    limit = Stranger::kReadBytes;
  } else if (context_.turn_is_over()) {
    // The bytes of a long argument are not parsed, so they cost little.
    limit = std::clamp(parser_.bytes_needed(), kLateTurnBytesMax, kTurnBytesMax);
  }
  return limit - std::min(limit, turn_bytes_);
}

std::span<char> ClientInput::shared_space() {
  const std::span<char> shared(context_.read_buffer.get(), ConnectionContext::kReadBufferBytes);
  if (!buffer_.empty()) std::memcpy(shared.data(), buffer_.view().data(), buffer_.size());
  const std::span<char> room = shared.subspan(buffer_.size());
  return context_.is_input_scarce() ? room.first(kJoinBytesMax + 1) : room;
}

// Asks only for the missing bytes if they fit, so that the end of a large request does not double
// the buffer.
size_t ClientInput::next_read_bytes() const {
  const size_t needed = std::max<size_t>(parser_.bytes_needed(), 1);
  return buffer_.growth_for(needed) == 0 ? needed : buffer_.room_for(needed, kJoinBytesMax);
}

// The buffer's capacity once all bytes that the request has announced have arrived. It is reserved
// at once, or many half-received requests could wait for each other's memory.
size_t ClientInput::final_capacity(size_t bytes) const {
  return std::max(buffer_.growth_for(bytes), buffer_.size() + parser_.bytes_needed());
}

size_t ClientInput::unreserved_growth(size_t bytes) const {
  const size_t whole = final_capacity(bytes);
  return whole - std::min(whole, buffer_.capacity() + reserved_growth_bytes_);
}

std::span<char> ClientInput::prepare_large(size_t bytes) {
  reserved_growth_bytes_ = final_capacity(bytes) - buffer_.growth_for(bytes);
  return buffer_.prepare(bytes);
}

void ClientInput::keep(std::string_view rest, bool shared) {
  if (shared) {
    buffer_.consume(buffer_.size());
    buffer_.append(rest);
  } else {
    buffer_.consume(buffer_.size() - rest.size());
  }
  if (!buffer_.empty() || !is_large()) return;
  buffer_.reset();
  reserved_growth_bytes_ = 0;
}

void ClientInput::release_large() {
  reserved_growth_bytes_ = 0;
  if (is_large() && buffer_.size() <= kLargeBytes) buffer_.shrink_to_fit();
}

void ClientInput::trim() {
  if (!buffer_.empty()) return;
  buffer_.reset();
  parser_ = resp::RequestParser(parser_limits(context_.options));
}

}  // namespace raftkv::server
