#include "storage/data/json/text.h"

#include <fmt/format.h>

#include <array>
#include <charconv>
#include <cmath>

namespace raftkv::data::json {
namespace {

// The characters with a short escape, and the letter of each.
constexpr std::string_view kEscaped = "\"\\\b\f\n\r\t";
constexpr std::string_view kEscapeLetters = "\"\\bfnrt";

constexpr std::array<bool, 256> kIsPlainAscii = [] {
  std::array<bool, 256> plain{};
  for (size_t c = ' '; c < 0x80; ++c) plain[c] = c != '"' && c != '\\';
  return plain;
}();

constexpr std::array<int8_t, 256> kDepthChange = [] {
  std::array<int8_t, 256> change{};
  change['['] = change['{'] = 1;
  change[']'] = change['}'] = -1;
  return change;
}();

// The length of the non-ASCII character with which `bytes` begin; 0 if it is not well-formed (the
// table in section 4 of RFC 3629).
size_t length_of_character(std::string_view bytes) {
  const auto first = static_cast<uint8_t>(bytes[0]);
  const size_t length = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
  if (first < 0xc2 || first > 0xf4 || bytes.size() < length) return 0;
  const auto second = static_cast<uint8_t>(bytes[1]);
  if (second < (first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80)) return 0;
  if (second > (first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf)) return 0;
  for (size_t i = 2; i < length; ++i) {
    if ((bytes[i] & 0xc0) != 0x80) return 0;
  }
  return length;
}

void append_escape(std::string& out, char c) {
  const size_t known = kEscaped.find(c);
  if (known == std::string_view::npos) {
    out += fmt::format("\\u{:04x}", static_cast<int>(c));
  } else {
    out += '\\';
    out += kEscapeLetters[known];
  }
}

// The position of the quote that closes the string at `at`; text.size() or more if there is none.
size_t closing_quote(std::string_view text, size_t at) {
  for (++at; at < text.size() && text[at] != '"'; ++at) {
    if (text[at] == '\\') [[unlikely]]
      ++at;
  }
  return at;
}

}  // namespace

bool append_quoted(std::string& out, std::string_view bytes) {
  out += '"';
  size_t copied = 0;
  for (size_t at = 0; at < bytes.size();) {
    const auto c = static_cast<uint8_t>(bytes[at]);
    if (kIsPlainAscii[c]) [[likely]] {
      ++at;
    } else if (c >= 0x80) {
      const size_t length = length_of_character(bytes.substr(at));
      if (length == 0) return false;
      at += length;
    } else {
      out += bytes.substr(copied, at - copied);
      append_escape(out, bytes[at]);
      copied = ++at;
    }
  }
  out += bytes.substr(copied);
  out += '"';
  return true;
}

std::string unquote(std::string_view quoted) {
  std::string bytes;
  std::string_view rest = quoted.substr(1, quoted.size() - 2);
  for (size_t at = rest.find('\\'); at != std::string_view::npos; at = rest.find('\\')) {
    bytes += rest.substr(0, at);
    rest.remove_prefix(at + 1);
    if (rest[0] == 'u') {  // only control characters are written so
      char control = 0;
      std::from_chars(rest.data() + 1, rest.data() + 5, control, 16);
      bytes += control;
      rest.remove_prefix(5);
    } else {
      bytes += kEscaped[kEscapeLetters.find(rest[0])];
      rest.remove_prefix(1);
    }
  }
  bytes += rest;
  return bytes;
}

void append_double(std::string& out, double number) {
  const double magnitude = std::fabs(number);
  const bool fixed = magnitude == 0 || (magnitude >= 1e-5 && magnitude < 1e16);
  char buffer[32];
  const char* const end =
      std::to_chars(buffer, std::end(buffer), number,
                    fixed ? std::chars_format::fixed : std::chars_format::scientific)
          .ptr;
  const std::string_view text(buffer, end);
  if (fixed) {
    out += text;
    if (!text.contains('.')) out += ".0";
    return;
  }
  // The exponent has neither a plus nor a leading zero.
  const size_t sign = text.find('e') + 1;
  out += text.substr(0, text[sign] == '-' ? sign + 1 : sign);
  out += text.substr(text[sign + 1] == '0' ? sign + 2 : sign + 1);
}

size_t length_of_value(std::string_view text) {
  size_t at = 0;
  if (text[0] != '"' && text[0] != '[' && text[0] != '{') {
    while (at < text.size() && text[at] != ',' && text[at] != ']' && text[at] != '}') ++at;
    return at;
  }
  // Without branches that depend on the text, which would be mispredicted at each short string.
  int depth = 0;
  int outside = -1;  // a mask: all bits unless within a string
  for (; at < text.size(); ++at) {
    const auto c = static_cast<uint8_t>(text[at]);
    if (c == '\\') [[unlikely]]
      ++at;
    outside ^= -static_cast<int>(c == '"');
    depth += kDepthChange[c] & outside;
    if ((depth | ~outside) == 0) return at + 1;
  }
  return std::string_view::npos;
}

std::string_view take_name(std::string_view& text) {
  const std::string_view name = text.substr(0, closing_quote(text, 0) + 1);
  text.remove_prefix(name.size() + 1);
  return name;
}

bool append_with_layout(std::string& out, std::string_view text, const Layout& layout,
                        size_t bytes_max) {
  size_t depth = 0;
  const auto new_line = [&] {
    out += layout.newline;
    if (layout.indent.empty()) return;
    for (size_t i = 0; i < depth && out.size() <= bytes_max; ++i) out += layout.indent;
  };
  for (size_t at = 0; at < text.size() && out.size() <= bytes_max; ++at) {
    const char c = text[at];
    const size_t begin = at;
    if (c == '"') {
      at = closing_quote(text, at);
    } else if (c == '[' || c == '{') {
      const bool empty = text[at + 1] == ']' || text[at + 1] == '}';
      ++(empty ? at : depth);
    } else if (c == ']' || c == '}') {
      --depth;
      new_line();
    }
    out += text.substr(begin, at + 1 - begin);
    if (c == ':') out += layout.space;
    if (text[at] == ',' || text[at] == '[' || text[at] == '{') new_line();
  }
  return out.size() <= bytes_max;
}

}  // namespace raftkv::data::json
