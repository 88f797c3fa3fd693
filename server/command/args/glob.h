// Redis's patterns for keys, channels, commands and settings.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <expected>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::server {

enum class Case : uint8_t { kSensitive, kIgnored };  // ASCII letters

// '*' is any text, '?' one byte, "[abc]", "[a-z]" and "[^a-z]" one of (or none of) a class of
// bytes, a backslash takes the next byte literally, also within a class. A class that is not closed
// ends with the pattern. As in Redis, only the empty pattern matches the empty text, and the bounds
// of a range are compared as signed bytes.
class Glob {
 public:
  // A compiled pattern takes up to 32 times its length.
  static constexpr size_t kPatternBytesMax = size_t{128} << 10;
  // The length of the text that a part between two stars may match if it has a '?' or a class. No
  // linear search is known for such parts of any length.
  static constexpr size_t kSearchedSetsMax = 256;

  // Fails only beyond these limits. The error is a reply for the client.
  static std::expected<Glob, std::string> compile(std::string_view pattern,
                                                  Case letters = Case::kSensitive);

  // Takes time linear in the length of the text, whatever the pattern is.
  bool matches(std::string_view text) const;

 private:
  using ByteSet = std::bitset<256>;

  // A piece of the pattern without a star. It matches a text of size() bytes.
  class Part {
   public:
    void append(char byte);
    void append(const ByteSet& set);
    size_t size() const { return literal_.size() + sets_.size(); }
    bool can_be_searched() const { return sets_.size() <= kSearchedSetsMax; }
    bool matches(std::string_view text) const;
    // Where its first match in `text` ends; npos if there is none.
    size_t search(std::string_view text) const;

   private:
    // One of them is empty: a part is a literal until it gets its first set.
    std::string literal_;
    std::vector<ByteSet> sets_;
  };

  explicit Glob(Case letters) : letters_(letters) {}
  char fold(char byte) const;
  ByteSet take_class(std::string_view& rest) const;
  bool matches_folded(std::string_view text) const;

  Case letters_;
  std::vector<Part> parts_{1};  // with stars between them; only the first and last may be empty
};

}  // namespace raftkv::server
