// The error of an operation on the disk. Callers decide by the code,
// and never by the text. Where a failure can have only one meaning, as in most parsers, the error
// is just a text.
#pragma once

#include <cerrno>
#include <cstdint>
#include <expected>
#include <ostream>
#include <string>
#include <utility>

namespace raftkv {

enum class ErrorCode : uint8_t {
  kIo,                 // a system call or a connection has failed; the data may be intact
  kDiskFull,           // no space is left, or a quota is reached
  kCorruption,         // data are damaged, malformed or missing
  kUnsupportedFormat,  // another release has written the data, and this one can't read them
  kRefused,            // not allowed: it is locked, or belongs to another node or cluster
  kCancelled,          // by the caller
};

struct Error {
  ErrorCode code = ErrorCode::kIo;
  std::string text;  // one line for the operator
};

inline std::ostream& operator<<(std::ostream& out, const Error& error) {
  return out << error.text;
}

inline std::unexpected<Error> make_error(ErrorCode code, std::string text) {
  return std::unexpected(Error{.code = code, .text = std::move(text)});
}

inline ErrorCode code_of_errno(int error) {
  return error == ENOSPC || error == EDQUOT ? ErrorCode::kDiskFull : ErrorCode::kIo;
}

// Passes a result on to a caller that only reports errors.
inline std::expected<void, std::string> without_code(std::expected<void, Error> result) {
  if (result) return {};
  return std::unexpected(std::move(result.error().text));
}

}  // namespace raftkv
