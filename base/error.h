// The project's error type, and the way to propagate it. Callers decide by the code, never by the
// text.
#pragma once

#include <cerrno>
#include <cstdint>
#include <expected>
#include <ostream>
#include <string>
#include <utility>

namespace raftkv {

enum class ErrorCode : uint8_t {
  kOther,              // callers only report it, as with most invalid input
  kIo,                 // a system call or a connection has failed; the data may be intact
  kDiskFull,           // no space is left, or a quota is reached
  kCorruption,         // data are damaged, malformed or missing
  kUnsupportedFormat,  // another release has written the data, and this one can't read them
  kRefused,            // locked, not permitted, or of another node or cluster: a retry won't help
  kCancelled,          // by the caller

  // The outcomes of a command that was sent to a cluster.
  kErrorReply,      // the text is the server's reply, such as "WRONGTYPE ..."
  kTimedOut,        // the command did not take effect
  kUnreachable,     // as kTimedOut, and no node could be reached
  kOutcomeUnknown,  // the command may have taken effect, or it did and its reply is lost
};

struct Error {
  Error() = default;
  Error(ErrorCode error_code, std::string message) : code(error_code), text(std::move(message)) {}
  // Implicit, so that a function can `return std::unexpected("invalid length prefix")`.
  // NOLINTBEGIN(google-explicit-constructor)
  Error(std::string message) : text(std::move(message)) {}
  Error(const char* message) : text(message) {}
  // NOLINTEND(google-explicit-constructor)

  friend bool operator==(const Error&, const Error&) = default;

  ErrorCode code = ErrorCode::kOther;
  std::string text;  // one line for the operator
};

template <typename T = void>
using Result = std::expected<T, Error>;

// Yields the value of a std::expected, or returns its error from the enclosing function:
//
//   RAFTKV_TRY(file.sync());
//   const Address address = RAFTKV_TRY(parse_address(text));
//
// Use it only as a whole statement or initializer, and not in a coroutine. It is a statement
// expression, an extension of GCC and Clang.
#define RAFTKV_TRY(...)                                             \
  ({                                                                \
    auto tried_ = (__VA_ARGS__);                                    \
    if (!tried_) return std::unexpected(std::move(tried_).error()); \
    *std::move(tried_);                                             \
  })

inline std::ostream& operator<<(std::ostream& out, const Error& error) {
  return out << error.text;
}

inline std::unexpected<Error> make_error(ErrorCode code, std::string text) {
  return std::unexpected(Error(code, std::move(text)));
}

template <typename T>
Result<> without_value(const Result<T>& result) {
  return result ? Result<>() : std::unexpected(result.error());
}

inline ErrorCode code_of_errno(int error) {
  return error == ENOSPC || error == EDQUOT ? ErrorCode::kDiskFull : ErrorCode::kIo;
}

}  // namespace raftkv
