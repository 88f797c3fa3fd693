#include "resp/peek_keys.h"

#include <optional>

namespace raftkv::resp {

namespace {

// Peeking stops at a request with more arguments: it runs so long that prefetching gains little.
constexpr size_t kArgsMax = 16;
constexpr size_t kDigitsMax = 6;

// Takes a line such as "$12\r\n" from the front.
std::optional<size_t> consume_length_line(std::string_view& input, char mark) {
  if (!input.starts_with(mark)) return std::nullopt;
  size_t number = 0;
  size_t end = 1;
  for (; end < input.size() && end <= kDigitsMax && input[end] >= '0' && input[end] <= '9'; ++end) {
    number = number * 10 + static_cast<size_t>(input[end] - '0');
  }
  if (end + 2 > input.size() || input[end] != '\r') return std::nullopt;
  input.remove_prefix(end + 2);
  return number;
}

// EVAL, FCALL and their variants. Any other command that begins so only gets a useless hint.
bool is_script_call(std::string_view name) {
  if (name.size() < 4) return false;
  const auto is = [name](size_t at, char letter) { return (name[at] | 0x20) == letter; };
  return (is(0, 'e') && is(1, 'v')) || (is(0, 'f') && is(1, 'c'));
}

}  // namespace

size_t peek_keys(std::string_view input, std::span<std::string_view> keys) {
  size_t found = 0;
  for (size_t requests = 0; requests < keys.size(); ++requests) {
    const auto args = consume_length_line(input, '*');
    if (!args || *args > kArgsMax) break;
    size_t key_at = 1;
    for (size_t arg = 0; arg < *args; ++arg) {
      const auto size = consume_length_line(input, '$');
      if (!size || *size + 2 > input.size()) return found;
      if (arg == 0 && is_script_call(input.substr(0, *size))) key_at = 3;
      if (arg == key_at) keys[found++] = input.substr(0, *size);
      input.remove_prefix(*size + 2);
    }
  }
  return found;
}

}  // namespace raftkv::resp
