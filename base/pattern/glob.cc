#include "base/pattern/glob.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <bitset>
#include <cstring>
#include <utility>

namespace raftkv {
namespace {

// The rank of a byte in the order of signed bytes, from 0 to 255.
uint8_t signed_byte_rank(char byte) {
  return static_cast<uint8_t>(byte ^ 0x80);
}

char consume_pattern_byte(std::string_view& rest) {
  const char byte = rest.front();
  rest.remove_prefix(1);
  return byte;
}

// A set is encoded as: whether it has rank 0, the number of its edges, and the edges in ascending
// order. An edge is a rank that is in the set while the rank before it is not, or vice versa. So
// the code is about as short as the class in the pattern; a bitmap would take 32 bytes.
class ByteSet {
 public:
  void add(char from, char to) {
    const unsigned low = std::min(signed_byte_rank(from), signed_byte_rank(to));
    const unsigned high = std::max(signed_byte_rank(from), signed_byte_rank(to));
    for (unsigned word = low / 64; word <= high / 64; ++word) {
      uint64_t mask = UINT64_MAX;
      if (word == low / 64) mask &= UINT64_MAX << (low % 64);
      if (word == high / 64) mask &= UINT64_MAX >> (63 - high % 64);
      words_[word] |= mask;
    }
  }

  void encode(bool negated, std::string& code) const {
    uint64_t before = words_[0] & 1;
    code += static_cast<char>((before != 0) != negated);
    const size_t count_at = code.size();
    code += '\0';
    int base = 0;
    for (const uint64_t word : words_) {
      for (uint64_t edges = word ^ (word << 1 | before); edges != 0; edges &= edges - 1) {
        code += static_cast<char>(base + std::countr_zero(edges));
      }
      before = word >> 63;
      base += 64;
    }
    code[count_at] = static_cast<char>(code.size() - count_at - 1);
  }

 private:
  std::array<uint64_t, 4> words_{};  // a bit for each rank
};

void encode_set_of(char byte, std::string& code) {
  ByteSet set;
  set.add(byte, byte);
  set.encode(/*negated=*/false, code);
}

// Reads encoded sets, one after the other.
class ByteSetReader {
 public:
  explicit ByteSetReader(const char* code) : next_(reinterpret_cast<const uint8_t*>(code)) {}

  bool next_has(char byte) {
    const bool has_first = next_[0] != 0;
    const uint8_t* edges = next_ + 2;
    next_ = edges + next_[1];
    const auto passed = std::upper_bound(edges, next_, signed_byte_rank(byte)) - edges;
    return has_first != (passed % 2 != 0);
  }

 private:
  const uint8_t* next_;
};

}  // namespace

// --- compiling ---------------------------------------------------------------------------------

Result<Glob> Glob::compile(std::string_view pattern, Case letters) {
  if (pattern.size() > kPatternBytesMax) {
    return std::unexpected(fmt::format("ERR pattern is too long ({} bytes); the maximum is {}",
                                       pattern.size(), kPatternBytesMax));
  }
  Glob glob(letters);
  glob.parts_.emplace_back();
  while (!pattern.empty()) {
    const Part& part = glob.parts_.back();
    const bool after_star = glob.parts_.size() > 1;
    const char byte = consume_pattern_byte(pattern);
    if (byte == '?') {
      glob.add_any_byte();
    } else if (byte == '[') {
      glob.add_class(pattern);
    } else if (byte != '*') {
      glob.add_byte(
          glob.fold(byte == '\\' && !pattern.empty() ? consume_pattern_byte(pattern) : byte));
    } else if (after_star && part.has_sets && part.size > kSearchedSetsMax) {
      return std::unexpected(
          fmt::format("ERR pattern is too complex: "
                      "if the part between two '*' wildcards contains '?' or '[', "
                      "it must not match more than {} bytes; shorten that part",
                      kSearchedSetsMax));
    } else if (!after_star || part.size != 0) {
      glob.parts_.push_back({.begin = static_cast<uint32_t>(glob.code_.size())});
    }
  }
  glob.code_.shrink_to_fit();
  glob.parts_.shrink_to_fit();
  return glob;
}

Result<std::vector<Glob>> Glob::compile_all(std::span<const std::string_view> patterns,
                                            Case letters) {
  size_t bytes = 0;
  for (const std::string_view pattern : patterns) bytes += pattern.size();
  if (bytes > kCommandBytesMax) {
    return std::unexpected(
        fmt::format("ERR patterns are too long ({} bytes in total); the maximum per command is {}",
                    bytes, kCommandBytesMax));
  }
  std::vector<Glob> globs;
  globs.reserve(patterns.size());
  for (const std::string_view pattern : patterns) {
    auto glob = RAFTKV_TRY(compile(pattern, letters));
    globs.push_back(std::move(glob));
  }
  return globs;
}

char Glob::fold(char byte) const {
  const bool upper = case_sensitivity_ == Case::kIgnored && byte >= 'A' && byte <= 'Z';
  return upper ? static_cast<char>(byte - 'A' + 'a') : byte;
}

void Glob::add_byte(char byte) {
  Part& part = parts_.back();
  part.has_sets ? encode_set_of(byte, code_) : code_.push_back(byte);
  ++part.size;
}

void Glob::add_any_byte() {
  turn_into_sets(parts_.back());
  ByteSet().encode(/*negated=*/true, code_);
  ++parts_.back().size;
}

// `rest` begins after the '['.
void Glob::add_class(std::string_view& rest) {
  const bool negated = rest.starts_with('^');
  if (negated) rest.remove_prefix(1);
  ByteSet set;
  while (!rest.empty()) {
    char from = consume_pattern_byte(rest);
    if (from == ']') break;
    char to = from;
    if (from == '\\' && !rest.empty()) {
      from = to = consume_pattern_byte(rest);
    } else if (rest.size() >= 2 && rest.front() == '-') {
      to = rest[1];
      rest.remove_prefix(2);
    }
    set.add(fold(from), fold(to));
  }
  turn_into_sets(parts_.back());
  set.encode(negated, code_);
  ++parts_.back().size;
}

void Glob::turn_into_sets(Part& part) {
  if (part.has_sets) return;
  part.has_sets = 1;
  const std::string literal = code_.substr(part.begin);
  code_.resize(part.begin);
  for (const char byte : literal) encode_set_of(byte, code_);
}

// --- matching ----------------------------------------------------------------------------------

bool Glob::matches(std::string_view text) const {
  if (case_sensitivity_ == Case::kSensitive) return matches_folded(text);
  std::string folded(text);
  for (char& byte : folded) byte = fold(byte);
  return matches_folded(folded);
}

// The first and the last part are anchored. Each other part takes its first match: a later one
// would only leave less text for the parts after it. So nothing is tried twice.
bool Glob::matches_folded(std::string_view text) const {
  const Part& first = parts_.front();
  const Part& last = parts_.back();
  if (parts_.size() == 1) return matches(first, text);
  const size_t fixed = size_t{first.size} + last.size;
  if (text.empty() || text.size() < fixed) return false;
  if (!matches(first, text.substr(0, first.size))) return false;
  if (!matches(last, text.substr(text.size() - last.size))) return false;
  text = text.substr(first.size, text.size() - fixed);
  for (size_t i = 1; i + 1 < parts_.size(); ++i) {
    const size_t end = search(parts_[i], text);
    if (end == std::string_view::npos) return false;
    text.remove_prefix(end);
  }
  return true;
}

bool Glob::matches(const Part& part, std::string_view text) const {
  const char* code = code_.data() + part.begin;
  if (!part.has_sets) return text == std::string_view(code, part.size);
  ByteSetReader sets(code);
  return text.size() == part.size &&
         std::ranges::all_of(text, [&](char byte) { return sets.next_has(byte); });
}

size_t Glob::search(const Part& part, std::string_view text) const {
  const char* code = code_.data() + part.begin;
  const size_t size = part.size;
  if (text.size() < size) return std::string_view::npos;
  if (!part.has_sets) {
    // glibc's memmem() is linear, and string_view::find() is not.
    const void* found = memmem(text.data(), text.size(), code, size);
    if (found == nullptr) return std::string_view::npos;
    return static_cast<size_t>(static_cast<const char*>(found) - text.data()) + size;
  }
  // Shift-And (Baeza-Yates and Gonnet, 1992): bit i says that the text so far ends with a match of
  // the first i + 1 sets. A byte's mask is computed when the text first has that byte.
  using MatchBits = std::bitset<kSearchedSetsMax>;
  std::array<MatchBits, 256> masks;
  std::bitset<256> seen;
  MatchBits matched;
  for (size_t at = 0; at < text.size(); ++at) {
    const size_t byte = signed_byte_rank(text[at]);
    if (!seen[byte]) {
      seen[byte] = true;
      ByteSetReader sets(code);
      for (size_t i = 0; i < size; ++i) masks[byte][i] = sets.next_has(text[at]);
    }
    matched <<= 1;
    matched[0] = true;
    matched &= masks[byte];
    if (matched[size - 1]) return at + 1;
  }
  return std::string_view::npos;
}

}  // namespace raftkv
