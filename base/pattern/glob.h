// Redis's glob-style patterns for keys, channels, commands and settings.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace raftkv {

enum class Case : uint8_t { kSensitive, kIgnored };  // ASCII letters

// '*' is any text, '?' one byte, "[abc]", "[a-z]" and "[^a-z]" one of (or none of) a class of
// bytes, a backslash takes the next byte literally, also within a class. A class that is not closed
// ends with the pattern. As in Redis, only the empty pattern matches the empty text, and the bounds
// of a range are compared as signed bytes.
class Glob {
 public:
  // The length limit for a pattern. Compiled, it takes up to 5 times its length in memory.
  static constexpr size_t kPatternBytesMax = size_t{128} << 10;
  // The limit for all patterns of one command together, because compiling blocks the event loop.
  static constexpr size_t kCommandBytesMax = size_t{1} << 20;
  // The length of the text that a part between two stars may match if it has a '?' or a class. No
  // linear search is known for such parts of any length.
  static constexpr size_t kSearchedSetsMax = 256;

  // Fails only beyond these limits. The error is a reply for the client.
  static Result<Glob> compile(std::string_view pattern, Case letters = Case::kSensitive);
  static Result<std::vector<Glob>> compile_all(std::span<const std::string_view> patterns,
                                               Case letters = Case::kSensitive);

  // Takes time linear in the length of the text, whatever the pattern is.
  bool matches(std::string_view text) const;
  // About how many nanoseconds that takes at most for a text of this length.
  size_t cost_ns(size_t length) const {
    return 20 + (parts_.size() > 2 ? 4 * length : std::min(length, code_.size()));
  }

 private:
  // A piece of the pattern without a star. Its code is its text as long as it is a literal, and
  // otherwise one encoded set of bytes for each position.
  struct Part {
    uint32_t begin = 0;      // in code_
    uint32_t size : 31 = 0;  // of the text that it matches
    uint32_t has_sets : 1 = 0;
  };

  explicit Glob(Case letters) : case_sensitivity_(letters) {}
  char fold(char byte) const;
  // These three add a position to the last part.
  void add_byte(char byte);
  void add_any_byte();
  void add_class(std::string_view& rest);
  void turn_into_sets(Part& part);

  bool matches_folded(std::string_view text) const;
  bool matches(const Part& part, std::string_view text) const;
  // Where the part's first match in `text` ends; npos if there is none.
  size_t search(const Part& part, std::string_view text) const;

  Case case_sensitivity_;
  std::string code_;
  std::vector<Part> parts_;  // with stars between them; only the first and last may be empty
};

}  // namespace raftkv
