// Parses requests of the Redis protocol, multibulk ("*2\r\n$3\r\nGET\r\n...") and inline
// ("GET x\r\n"), from a byte stream that may arrive in pieces of any size.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "resp/line_number.h"

namespace raftkv::resp {

// Redis's limits with their defaults.
struct ParserLimits {
  size_t inline_bytes_max = 64 * 1024;           // an inline request, and a line of a header
  int64_t args_max = INT32_MAX;                  // arguments in one request
  int64_t bulk_bytes_max = 512LL * 1024 * 1024;  // one argument (proto-max-bulk-len)
  size_t request_bytes_max = size_t{1} << 30;    // a whole multibulk request
};

enum class ParseStatus : uint8_t {
  kNeedMore,  // the request is not complete
  kRequest,   // args() has a request
  kEmpty,     // a request without arguments (an empty line, "*0"), which gets no reply
  kError,     // error() is the reply without '-' and CRLF. The connection must be closed
};

// The caller keeps the bytes that are not consumed yet, appends those that arrive, and calls
// parse() again. One call parses at most one request, so the caller can limit its work. Neither the
// result nor the total work depends on the size of the pieces. A multibulk request takes no memory
// in the parser until it is complete, and then 16 bytes for each argument. Not thread-safe.
class RequestParser {
 public:
  explicit RequestParser(ParserLimits limits = {}) : limits_(limits) {}

  // `buffer` must begin with the first byte that is not consumed yet. So after kNeedMore it begins
  // with the same bytes as before, perhaps at another address. After kError every call returns
  // kError.
  ParseStatus parse(std::string_view buffer);

  // After kRequest: views into the buffer that parse() got, or into the parser if an inline request
  // has quotes. Valid until the next call, until the buffer changes or the parser is moved.
  const std::vector<std::string_view>& args() const { return args_; }
  // How many bytes the caller must remove from the front of `buffer` before the next call: those of
  // the request. 0 after kNeedMore.
  size_t consumed() const { return consumed_; }
  // After kNeedMore: a lower bound for the missing bytes (1 or more), so that the caller can
  // make room for a large argument at once. The client has only announced these bytes, up to
  // bulk_bytes_max. So the caller must limit how much memory it allocates before they arrive.
  size_t bytes_needed() const { return bytes_needed_; }
  // After kError, e.g. "ERR Protocol error: invalid bulk length". Always a single line.
  const std::string& error() const { return error_; }

  // Set this while the client has not authenticated. Then requests with more than 10 arguments, or
  // with an argument of more than 16 KiB, are refused as in Redis.
  void set_unauthenticated(bool value) { unauthenticated_ = value; }
  // After kError: whether the request has more than ParserLimits::request_bytes_max.
  bool too_large() const { return too_large_; }
  // The new limits hold from the next header line on (CONFIG SET proto-max-bulk-len).
  void set_limits(const ParserLimits& limits) { limits_ = limits; }

 private:
  enum class Stage : uint8_t {
    kStart,
    kInline,
    kCount,
    kBulkMark,
    kBulkLength,
    kBulkBytes,
    kFailed
  };

  void begin_request(char first);
  void release_large_buffers();
  ParseStatus parse_inline(std::string_view request);
  ParseStatus parse_multibulk(std::string_view request);
  ParseStatus read_count(std::string_view request);
  ParseStatus read_bulk_length(std::string_view request);
  ParseStatus read_number(std::string_view request, std::string_view too_long);
  ParseStatus fail(std::string_view what);
  ParseStatus fail_request_too_large();
  void collect_args(std::string_view request);

  ParserLimits limits_;
  bool unauthenticated_ = false;
  bool too_large_ = false;
  Stage stage_ = Stage::kStart;

  // All offsets count from the first byte of the request in progress.
  size_t cursor_ = 0;      // everything before this is parsed
  size_t line_start_ = 0;  // where the present header line begins
  LineNumber number_;      // the number in that line, as far as it has arrived
  size_t first_arg_ = 0;   // where the header of the first argument begins
  size_t args_count_ = 0;
  size_t args_left_ = 0;
  size_t bulk_size_ = 0;

  std::vector<std::string_view> args_;
  std::string unquoted_;  // the arguments of an inline request with quotes
  size_t consumed_ = 0;
  size_t bytes_needed_ = 1;
  std::string error_;
};

}  // namespace raftkv::resp
