// Canonical JSON text, in which documents are stored. It has no blanks, each string and number has
// one spelling (that of RedisJSON's replies), and no object has a name twice. parse() makes it, and
// the functions here trust it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace raftkv::data::json {

// Constants, not settings: replicas with different limits would come to different results.
// How many arrays and objects may be nested. Redis could not load more.
inline constexpr uint32_t kDepthMax = 127;
// A document moves as one string (RESTORE), which must fit the default of max_entry_bytes.
inline constexpr size_t kTextBytesMax = size_t{63} << 20;

// Appends `bytes` as a string, with its quotes. False if they are not UTF-8.
[[nodiscard]] bool append_quoted(std::string& out, std::string_view bytes);
std::string unquote(std::string_view quoted);
// Appends a finite number with the fewest digits that identify it: 1.0, 0.25, 1e16, 1.5e-7.
void append_double(std::string& out, double number);

// The length of the value with which `text` begins; npos if a string or container does not end.
size_t length_of_value(std::string_view text);
// Removes `"name":` from the front of `text`, and returns the name with its quotes.
std::string_view take_name(std::string_view& text);

// The blanks of a text for people.
struct Layout {
  std::string_view indent;   // once for each level
  std::string_view newline;  // before each element, member and closing bracket
  std::string_view space;    // after each colon

  bool empty() const { return indent.empty() && newline.empty() && space.empty(); }
};
// Appends `text` with these blanks. Stops and returns false when `out` exceeds `bytes_max`.
[[nodiscard]] bool append_with_layout(std::string& out, std::string_view text, const Layout& layout,
                                      size_t bytes_max);

}  // namespace raftkv::data::json
