// The reply to INFO: "# Section" titles and "field:value" lines.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::client {

class InfoText {
 public:
  InfoText() = default;
  explicit InfoText(std::string_view text) { add(text); }

  // Parses an INFO reply and adds its fields. A field replaces an earlier one of the same name.
  void add(std::string_view text);

  std::string_view text(std::string_view field) const;           // empty if absent
  std::optional<uint64_t> number(std::string_view field) const;  // nothing if absent or no number

  const std::map<std::string, std::string, std::less<>>& fields() const { return fields_; }

 private:
  std::map<std::string, std::string, std::less<>> fields_;
};

// The value of `key` in "id=2,addr=127.0.0.1:7002,lag=0"; empty if absent.
std::string_view info_part(std::string_view value, std::string_view key);

// Nothing unless the text has only digits and the number fits.
std::optional<uint64_t> info_number(std::string_view digits);

// The databases that have keys, by a reply to INFO.
std::vector<uint32_t> databases_in(const InfoText& info);
uint64_t key_count(const InfoText& info);

}  // namespace raftkv::client
