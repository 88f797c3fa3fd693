#include "resp/request_parser.h"

#include <algorithm>
#include <cstring>
#include <limits>
#include <utility>

#include "resp/inline_request.h"

namespace raftkv::resp {
namespace {

// The parser keeps its buffers between requests if they have at most this capacity. Larger ones are
// freed: otherwise a connection that sent one huge request would keep that memory until it closes.
constexpr size_t kIdleArgsCapacityMax = 1024;
constexpr size_t kIdleUnquotedCapacityMax = 4096;

// Redis's limits for a client that has not authenticated yet.
constexpr int64_t kUnauthenticatedArgsMax = 10;
constexpr int64_t kUnauthenticatedBulkBytesMax = 16384;

constexpr size_t kCrlfBytes = 2;

// Reads a line such as "$12" at `at`, if its number has up to three digits. Returns 0 otherwise.
size_t read_short_length_line(std::string_view request, char mark, size_t& at) {
  if (at >= request.size() || request[at] != mark) return 0;
  LineNumber number;
  const size_t line = number.read_short(request.substr(at + 1));
  if (line == 0) return 0;
  at += 1 + line;
  return static_cast<size_t>(*number.value());
}

// The fast path: parses a multibulk request that is complete and has only short arguments, and
// returns its size. Returns 0 for any other or malformed request, which the state machine then
// parses.
size_t parse_fast_path(std::string_view request, const ParserLimits& limits,
                       std::vector<std::string_view>& args) {
  size_t at = 0;
  const size_t count = read_short_length_line(request, '*', at);
  if (count == 0 || std::cmp_greater(count, limits.args_max)) return 0;
  while (args.size() < count) {
    const size_t size = read_short_length_line(request, '$', at);
    if (size == 0 || std::cmp_greater(size, limits.bulk_bytes_max)) break;
    if (request.size() - at < size + kCrlfBytes) break;
    args.emplace_back(request.data() + at, size);
    at += size + kCrlfBytes;
  }
  if (args.size() == count && at <= limits.request_bytes_max) return at;
  args.clear();
  return 0;
}

}  // namespace

ParseStatus RequestParser::parse(std::string_view buffer) {
  if (stage_ == Stage::kFailed) return ParseStatus::kError;
  consumed_ = 0;
  if (stage_ == Stage::kStart) {
    if (buffer.empty()) {
      bytes_needed_ = 1;
      return ParseStatus::kNeedMore;
    }
    begin_request(buffer.front());
    if (!unauthenticated_) consumed_ = parse_fast_path(buffer, limits_, args_);
  }
  if (consumed_ == 0) {
    const ParseStatus status =
        stage_ == Stage::kInline ? parse_inline(buffer) : parse_multibulk(buffer);
    if (status != ParseStatus::kRequest) return status;
    consumed_ = cursor_;
  }
  stage_ = Stage::kStart;
  return args_.empty() ? ParseStatus::kEmpty : ParseStatus::kRequest;
}

void RequestParser::begin_request(char first) {
  release_large_buffers();
  args_.clear();
  line_start_ = 0;
  if (first == '*') {
    stage_ = Stage::kCount;
    cursor_ = 1;
    number_ = {};
  } else {
    stage_ = Stage::kInline;
    cursor_ = 0;
  }
}

void RequestParser::release_large_buffers() {
  if (args_.capacity() > kIdleArgsCapacityMax) std::vector<std::string_view>().swap(args_);
  if (unquoted_.capacity() > kIdleUnquotedCapacityMax) std::string().swap(unquoted_);
}

ParseStatus RequestParser::parse_inline(std::string_view request) {
  // The search ends one byte after the limit. So a line that is too long is refused, whether or not
  // its end has arrived.
  const size_t visible =
      request.size() > limits_.inline_bytes_max ? limits_.inline_bytes_max + 1 : request.size();
  const void* found = std::memchr(request.data() + cursor_, '\n', visible - cursor_);
  if (found == nullptr) {
    cursor_ = visible;
    if (visible > limits_.inline_bytes_max) return fail("too big inline request");
    bytes_needed_ = 1;
    return ParseStatus::kNeedMore;
  }
  const size_t newline = static_cast<size_t>(static_cast<const char*>(found) - request.data());
  std::string_view line = request.substr(0, newline);
  if (line.ends_with('\r')) line.remove_suffix(1);
  if (!split_inline(line, args_, unquoted_)) return fail("unbalanced quotes in request");
  cursor_ = newline + 1;
  return ParseStatus::kRequest;
}

ParseStatus RequestParser::parse_multibulk(std::string_view request) {
  if (stage_ == Stage::kCount) {
    const ParseStatus status = read_count(request);
    if (status != ParseStatus::kRequest) return status;
  }
  while (args_left_ > 0) {
    if (stage_ != Stage::kBulkBytes) {
      const ParseStatus status = read_bulk_length(request);
      if (status != ParseStatus::kRequest) return status;
    }
    const size_t arrived = request.size() - cursor_;
    if (arrived < bulk_size_ + kCrlfBytes) {
      bytes_needed_ = bulk_size_ + kCrlfBytes - arrived;
      return ParseStatus::kNeedMore;
    }
    // Like Redis, the parser skips the two bytes after an argument without checking that they are
    // CR and LF.
    cursor_ += bulk_size_ + kCrlfBytes;
    --args_left_;
    stage_ = Stage::kBulkMark;
  }
  collect_args(request);
  return ParseStatus::kRequest;
}

ParseStatus RequestParser::read_count(std::string_view request) {
  const ParseStatus status = read_number(request, "too big mbulk count string");
  if (status != ParseStatus::kRequest) return status;
  const auto count = number_.value();
  if (!count || *count > limits_.args_max) return fail("invalid multibulk length");
  if (unauthenticated_ && *count > kUnauthenticatedArgsMax) {
    return fail("unauthenticated multibulk length");
  }
  args_left_ = args_count_ = static_cast<size_t>(std::max<int64_t>(*count, 0));
  first_arg_ = cursor_;
  stage_ = Stage::kBulkMark;
  return ParseStatus::kRequest;
}

ParseStatus RequestParser::read_bulk_length(std::string_view request) {
  if (stage_ == Stage::kBulkMark) {
    if (cursor_ == request.size()) {
      bytes_needed_ = 1;
      return ParseStatus::kNeedMore;
    }
    const char mark = request[cursor_];
    if (mark != '$') {
      const bool breaks_line = mark == '\r' || mark == '\n';
      return fail(std::string("expected '$', got '") + (breaks_line ? ' ' : mark) + "'");
    }
    line_start_ = cursor_++;
    number_ = {};
    stage_ = Stage::kBulkLength;
  }
  const ParseStatus status = read_number(request, "too big bulk count string");
  if (status != ParseStatus::kRequest) return status;
  const auto size = number_.value();
  if (!size || *size < 0 || *size > limits_.bulk_bytes_max) return fail("invalid bulk length");
  if (unauthenticated_ && *size > kUnauthenticatedBulkBytesMax) {
    return fail("unauthenticated bulk length");
  }
  bulk_size_ = static_cast<size_t>(*size);
  // This uses only subtractions, because a sum with a limit near SIZE_MAX could overflow.
  if (cursor_ > limits_.request_bytes_max || limits_.request_bytes_max - cursor_ < kCrlfBytes ||
      limits_.request_bytes_max - cursor_ - kCrlfBytes < bulk_size_) {
    return fail_request_too_large();
  }
  stage_ = Stage::kBulkBytes;
  return ParseStatus::kRequest;
}

// Adds the bytes from cursor_ to the end of the line to number_. kRequest: the line is complete and
// cursor_ is at the start of the next line.
ParseStatus RequestParser::read_number(std::string_view request, std::string_view too_long) {
  if (const size_t line = number_.read_short(request.substr(cursor_)); line > 0) {
    cursor_ += line;
    return ParseStatus::kRequest;
  }
  LineNumber number = number_;
  size_t at = cursor_;
  const size_t size = request.size();
  while (at < size && request[at] != '\r') number.add(request[at++]);
  number_ = number;
  cursor_ = at;
  if (at - line_start_ > limits_.inline_bytes_max) return fail(too_long);
  if (size - at < kCrlfBytes) {
    bytes_needed_ = kCrlfBytes - (size - at);
    return ParseStatus::kNeedMore;
  }
  cursor_ = at + kCrlfBytes;
  return ParseStatus::kRequest;
}

ParseStatus RequestParser::fail(std::string_view what) {
  stage_ = Stage::kFailed;
  error_ = "ERR Protocol error: ";
  error_ += what;
  return ParseStatus::kError;
}

ParseStatus RequestParser::fail_request_too_large() {
  too_large_ = true;
  return fail("request exceeds " + std::to_string(limits_.request_bytes_max) +
              " bytes (the limit set by client-query-buffer-limit or maxmemory-clients); split it "
              "into smaller requests");
}

// Reads the headers a second time. They are known to be valid, so each length consists of digits.
void RequestParser::collect_args(std::string_view request) {
  args_.reserve(args_count_);
  for (size_t at = first_arg_; args_.size() < args_count_;) {
    size_t size = 0;
    for (++at; request[at] != '\r'; ++at) size = size * 10 + static_cast<size_t>(request[at] - '0');
    args_.push_back(request.substr(at + kCrlfBytes, size));
    at += kCrlfBytes + size + kCrlfBytes;
  }
}

}  // namespace raftkv::resp
