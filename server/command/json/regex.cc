#include "server/command/json/regex.h"

#include <re2/re2.h>

#include <string>

#include "base/memory_ceiling.h"

namespace raftkv::server::json {
namespace {

constexpr int64_t kRegexMemoryMax = int64_t{1} << 20;
// RE2 limits the memory of the program, but not that of the syntax tree.
constexpr size_t kPatternBytesMax = 8192;
// In that tree, a Unicode class or a counted repetition of a few bytes takes up to this much.
constexpr size_t kExpansionBytesMax = size_t{128} << 10;

// In RFC 9485 a dot does not match a carriage return either.
std::string in_syntax_of_re2(std::string_view pattern) {
  std::string translated;
  bool in_class = false;
  for (size_t at = 0; at < pattern.size(); ++at) {
    const char c = pattern[at];
    if (c == '[' || c == ']') in_class = c == '[';
    if (c == '.' && !in_class) {
      translated += "[^\\n\\r]";
    } else {
      translated += c;
      if (c == '\\' && at + 1 < pattern.size()) translated += pattern[++at];
    }
  }
  return translated;
}

// The memory that compiling may need, even if it then fails.
size_t bytes_to_compile(std::string_view pattern) {
  size_t bytes = kRegexMemoryMax;
  for (std::string_view rest = pattern; !rest.empty(); rest.remove_prefix(1)) {
    if (rest.starts_with('{') || rest.starts_with("\\p") || rest.starts_with("\\P"))
      bytes += kExpansionBytesMax;
  }
  return bytes;
}

}  // namespace

// RE2 is not exception safe, so the ceiling must not stop it.
Regex::Regex(std::string_view pattern, Syntax syntax) {
  if (pattern.size() > kPatternBytesMax) return;
  const MemoryCeiling::UninterruptibleScope uninterruptible(bytes_to_compile(pattern));
  RE2::Options options(RE2::Quiet);
  options.set_max_mem(kRegexMemoryMax);
  options.set_never_capture(true);
  compiled_ = std::make_unique<RE2>(
      syntax == Syntax::kRedis ? std::string(pattern) : in_syntax_of_re2(pattern), options);
}

Regex::~Regex() {
  const MemoryCeiling::UninterruptibleScope uninterruptible;
  compiled_.reset();
}

uint64_t Regex::size() const {
  return compiled_ && compiled_->ok() ? static_cast<uint64_t>(compiled_->ProgramSize()) : 0;
}

bool Regex::is_oversized() const {
  return compiled_ && compiled_->error_code() == RE2::ErrorPatternTooLarge;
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
