// The regular expressions of filters, on RE2, whose time is linear in the subject.
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>

namespace re2 {
class RE2;
}

namespace raftkv::server::json {

class Regex {
 public:
  enum class Syntax : uint8_t {
    kRedis,          // \d, \s and \w are Unicode classes
    kRedisForAscii,  // the same for a subject in ASCII, with a much smaller program
    kInteroperable,  // that of RFC 9485, for match() and search()
  };

  // An invalid pattern matches nothing, as in the RFC and in Redis.
  Regex(std::string_view pattern, Syntax syntax);
  ~Regex();

  // The number of its instructions. At worst, each byte of a subject takes so many steps.
  uint64_t size() const;
  // True if the pattern is too long or too complex to compile.
  bool is_oversized() const;
  bool matches_all_of(std::string_view subject) const;
  bool matches_part_of(std::string_view subject) const;

 private:
  std::unique_ptr<re2::RE2> compiled_;
};

}  // namespace raftkv::server::json
