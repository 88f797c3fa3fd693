#include "server/command/args/glob.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstring>

namespace raftkv::server {
namespace {

size_t index_of(char byte) {
  return static_cast<unsigned char>(byte);
}

char take_byte(std::string_view& rest) {
  const char byte = rest.front();
  rest.remove_prefix(1);
  return byte;
}

}  // namespace

// --- compiling ---------------------------------------------------------------------------------

std::expected<Glob, std::string> Glob::compile(std::string_view pattern, Case letters) {
  if (pattern.size() > kPatternBytesMax) {
    return std::unexpected(fmt::format("ERR the pattern has {} bytes; use one of at most {}",
                                       pattern.size(), kPatternBytesMax));
  }
  Glob glob(letters);
  while (!pattern.empty()) {
    Part& part = glob.parts_.back();
    const bool after_star = glob.parts_.size() > 1;
    const char byte = take_byte(pattern);
    if (byte == '?') {
      part.append(ByteSet().set());
    } else if (byte == '[') {
      part.append(glob.take_class(pattern));
    } else if (byte != '*') {
      part.append(glob.fold(byte == '\\' && !pattern.empty() ? take_byte(pattern) : byte));
    } else if (after_star && !part.can_be_searched()) {
      return std::unexpected(
          fmt::format("ERR between two '*', a part of a pattern that has '?' or '[' may match {} "
                      "bytes at most; use a shorter one",
                      kSearchedSetsMax));
    } else if (!after_star || part.size() != 0) {
      glob.parts_.emplace_back();
    }
  }
  return glob;
}

char Glob::fold(char byte) const {
  const bool upper = letters_ == Case::kIgnored && byte >= 'A' && byte <= 'Z';
  return upper ? static_cast<char>(byte - 'A' + 'a') : byte;
}

// `rest` begins after the '['.
Glob::ByteSet Glob::take_class(std::string_view& rest) const {
  const bool negated = rest.starts_with('^');
  if (negated) rest.remove_prefix(1);
  ByteSet set;
  while (!rest.empty()) {
    const char byte = take_byte(rest);
    if (byte == ']') break;
    if (byte == '\\' && !rest.empty()) {
      set.set(index_of(fold(take_byte(rest))));
    } else if (rest.size() >= 2 && rest.front() == '-') {
      const auto [low, high] = std::minmax(
          {static_cast<signed char>(fold(byte)), static_cast<signed char>(fold(rest[1]))});
      for (int one = low; one <= high; ++one) set.set(index_of(static_cast<char>(one)));
      rest.remove_prefix(2);
    } else {
      set.set(index_of(fold(byte)));
    }
  }
  return negated ? ~set : set;
}

void Glob::Part::append(char byte) {
  if (sets_.empty()) return literal_.push_back(byte);
  sets_.emplace_back().set(index_of(byte));
}

void Glob::Part::append(const ByteSet& set) {
  for (const char byte : literal_) sets_.emplace_back().set(index_of(byte));
  literal_.clear();
  sets_.push_back(set);
}

// --- matching ----------------------------------------------------------------------------------

bool Glob::matches(std::string_view text) const {
  if (letters_ == Case::kSensitive) return matches_folded(text);
  std::string folded(text);
  for (char& byte : folded) byte = fold(byte);
  return matches_folded(folded);
}

// The first and the last part have fixed places. Each other part takes its first match: a later one
// would only leave less text for the parts after it. So nothing is tried twice.
bool Glob::matches_folded(std::string_view text) const {
  const Part& first = parts_.front();
  const Part& last = parts_.back();
  if (parts_.size() == 1) return first.matches(text);
  if (text.empty() || text.size() < first.size() + last.size()) return false;
  if (!first.matches(text.substr(0, first.size()))) return false;
  if (!last.matches(text.substr(text.size() - last.size()))) return false;
  text = text.substr(first.size(), text.size() - first.size() - last.size());
  for (size_t i = 1; i + 1 < parts_.size(); ++i) {
    const size_t end = parts_[i].search(text);
    if (end == std::string_view::npos) return false;
    text.remove_prefix(end);
  }
  return true;
}

bool Glob::Part::matches(std::string_view text) const {
  if (sets_.empty()) return text == literal_;
  return std::ranges::equal(sets_, text,
                            [](const ByteSet& set, char byte) { return set[index_of(byte)]; });
}

size_t Glob::Part::search(std::string_view text) const {
  if (text.size() < size()) return std::string_view::npos;
  if (sets_.empty()) {
    // glibc's memmem() is linear, and string_view::find() is not.
    const void* found = memmem(text.data(), text.size(), literal_.data(), literal_.size());
    if (found == nullptr) return std::string_view::npos;
    return static_cast<size_t>(static_cast<const char*>(found) - text.data()) + size();
  }
  // Shift-And (Baeza-Yates and Gonnet, 1992): bit i says that the text so far ends with a match of
  // the first i + 1 sets. A byte's mask is computed when the text first has that byte.
  using Places = std::bitset<kSearchedSetsMax>;
  std::array<Places, 256> masks;
  ByteSet seen;
  Places matched;
  for (size_t at = 0; at < text.size(); ++at) {
    const size_t byte = index_of(text[at]);
    if (!seen[byte]) {
      seen[byte] = true;
      for (size_t i = 0; i < sets_.size(); ++i) masks[byte][i] = sets_[i][byte];
    }
    matched <<= 1;
    matched[0] = true;
    matched &= masks[byte];
    if (matched[sets_.size() - 1]) return at + 1;
  }
  return std::string_view::npos;
}

}  // namespace raftkv::server
