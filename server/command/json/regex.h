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
  // kInteroperable: that of RFC 9485, for match() and search().
  enum class Syntax : uint8_t { kRedis, kInteroperable };

  // A pattern that is invalid or too large matches nothing, as in the RFC and in Redis.
  Regex(std::string_view pattern, Syntax syntax);
  ~Regex();

  // The number of its instructions. Compiling takes about so many steps, and so may each byte of a
  // subject.
  uint64_t size() const;
  // True if compiling has failed at the memory limit.
  bool is_oversized() const;
  bool matches_all_of(std::string_view subject) const;
  bool matches_part_of(std::string_view subject) const;

 private:
  std::unique_ptr<re2::RE2> compiled_;
};

}  // namespace raftkv::server::json
