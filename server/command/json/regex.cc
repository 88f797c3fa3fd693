#include "server/command/json/regex.h"

#include <re2/re2.h>

#include <string>

#include "base/memory_ceiling.h"

namespace raftkv::server::json {
namespace {

// Enough for \w{128} in Unicode.
constexpr int64_t kRegexMemoryMax = int64_t{4} << 20;
// RE2 limits the memory of the program, but not that of the syntax tree.
constexpr size_t kPatternBytesMax = 8192;
// In that tree, a Unicode class or a counted repetition of a few bytes takes up to this much.
constexpr size_t kExpansionBytesMax = size_t{128} << 10;
// Parsing one may take half a millisecond, and nothing can stop a compilation.
constexpr size_t kExpansionsMax = 500;

// What Redis means by a class that is only ASCII in RE2. Each ends so that a '-' after it begins
// no range.
struct PerlClass {
  char letter;
  std::string_view members;
  std::string_view others;  // for its negation within brackets
};
constexpr PerlClass kPerlClasses[] = {
    {'d', R"(\p{Nd})", R"(\P{Nd})"},
    {'s', R"(\t-\r\x85\pZ)",
     R"(\x00-\x08\x0e-\x1f!-\x84\x86-\x9f\xa1-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027})"
     R"(\x{202a}-\x{202e}\x{2030}-\x{205e}\x{2060}-\x{2fff}\x{3001}-\x{10ffff})"},
    {'w', R"(\pL\pM\p{Nd}\p{Nl}\p{Pc})", R"(\pC\pS\pZ\p{No}\p{Pd}\p{Pe}\p{Pf}\p{Pi}\p{Po}\p{Ps})"}};

std::string escape_with_unicode(char escaped, bool in_class) {
  for (const auto& [letter, members, others] : kPerlClasses) {
    const bool negated = escaped == letter - 'a' + 'A';
    if (escaped != letter && !negated) continue;
    if (in_class) return std::string(negated ? others : members);
    return std::string(negated ? "[^" : "[").append(members) + ']';
  }
  return {'\\', escaped};
}

std::string in_syntax_of_re2(std::string_view pattern, Regex::Syntax syntax) {
  std::string translated;
  size_t first_member = pattern.npos;  // of the open class
  for (size_t at = 0; at < pattern.size(); ++at) {
    const char c = pattern[at];
    const bool in_class = first_member != pattern.npos;
    if (c == '[' && !in_class) first_member = at + (pattern.substr(at).starts_with("[^") ? 2 : 1);
    // The ']' of "[]" or of "[:alpha:]" does not end a class.
    if (c == ']' && in_class && at != first_member &&
        !(pattern[at - 1] == ':' && pattern.substr(first_member, at - first_member).contains("[:")))
      first_member = pattern.npos;
    if (c == '\\' && at + 1 < pattern.size()) {
      const char escaped = pattern[++at];
      translated += syntax == Regex::Syntax::kRedis ? escape_with_unicode(escaped, in_class)
                                                    : std::string{c, escaped};
    } else if (c == '.' && !in_class && syntax == Regex::Syntax::kInteroperable) {
      translated += "[^\\n\\r]";  // in RFC 9485 a dot does not match a carriage return either
    } else {
      translated += c;
    }
  }
  return translated;
}

size_t count_expansions(std::string_view pattern) {
  size_t count = 0;
  for (std::string_view rest = pattern; !rest.empty(); rest.remove_prefix(1))
    count += rest.starts_with('{') || rest.starts_with("\\p") || rest.starts_with("\\P");
  return count;
}

}  // namespace

// RE2 is not exception safe, so the ceiling must not stop it.
Regex::Regex(std::string_view pattern, Syntax syntax) {
  if (pattern.size() > kPatternBytesMax) return;
  const std::string translated = in_syntax_of_re2(pattern, syntax);
  const size_t expansions = count_expansions(translated);
  if (expansions > kExpansionsMax) return;
  // Compiling may need this memory even if it then fails.
  const MemoryCeiling::UninterruptibleScope uninterruptible(kRegexMemoryMax +
                                                            expansions * kExpansionBytesMax);
  RE2::Options options(RE2::Quiet);
  options.set_max_mem(kRegexMemoryMax);
  options.set_never_capture(true);
  compiled_ = std::make_unique<RE2>(translated, options);
}

Regex::~Regex() {
  const MemoryCeiling::UninterruptibleScope uninterruptible;
  compiled_.reset();
}

uint64_t Regex::size() const {
  return compiled_ && compiled_->ok() ? static_cast<uint64_t>(compiled_->ProgramSize()) : 0;
}

bool Regex::is_oversized() const {
  return !compiled_ || compiled_->error_code() == RE2::ErrorPatternTooLarge;
}

bool Regex::matches_all_of(std::string_view subject) const {
  const MemoryCeiling::UninterruptibleScope uninterruptible;
  return compiled_ && RE2::FullMatch({subject.data(), subject.size()}, *compiled_);
}

bool Regex::matches_part_of(std::string_view subject) const {
  const MemoryCeiling::UninterruptibleScope uninterruptible;
  return compiled_ && RE2::PartialMatch({subject.data(), subject.size()}, *compiled_);
}

}  // namespace raftkv::server::json
