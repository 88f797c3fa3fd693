#include "server/net/output_limits.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <sstream>
#include <vector>

#include "base/parse_number.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

struct ClientClass {
  std::string_view name;
  std::optional<OutputLimit> OutputLimits::* limit;
};
// As CONFIG GET shows them.
constexpr ClientClass kClientClasses[] = {{"normal", &OutputLimits::normal},
                                          {"slave", &OutputLimits::replica},
                                          {"pubsub", &OutputLimits::pubsub}};

}  // namespace

Result<OutputLimits> OutputLimits::parse(std::string_view text) {
  std::istringstream stream{lower_word(text)};
  OutputLimits limits;
  for (std::string name, hard_text, soft_text, seconds_text; stream >> name;) {
    if (!(stream >> hard_text >> soft_text >> seconds_text)) {
      return std::unexpected("Wrong number of arguments in buffer limit configuration.");
    }
    if (name == "replica") name = "slave";
    const auto* const named = std::ranges::find(kClientClasses, name, &ClientClass::name);
    if (named == std::end(kClientClasses)) {
      return std::unexpected("Invalid client class specified in buffer limit configuration.");
    }
    const std::optional<uint64_t> hard = parse_bytes(hard_text);
    const std::optional<uint64_t> soft = parse_bytes(soft_text);
    const std::optional<int64_t> seconds = parse_integer(seconds_text);
    if (!hard || !soft || !seconds || *seconds < 0) {
      return std::unexpected(
          "Error in hard, soft or soft_seconds setting in buffer limit configuration.");
    }
    limits.*named->limit = OutputLimit{*hard, *soft, static_cast<uint64_t>(*seconds)};
  }
  return limits;
}

std::string OutputLimits::text() const {
  std::vector<std::string> parts;
  for (const auto& [name, member] : kClientClasses) {
    if (const std::optional<OutputLimit>& limit = this->*member) {
      parts.push_back(
          fmt::format("{} {} {} {}", name, limit->hard_bytes, limit->soft_bytes, limit->soft_s));
    }
  }
  return fmt::format("{}", fmt::join(parts, " "));
}

void OutputLimits::merge(const OutputLimits& changes) {
  for (const ClientClass& one : kClientClasses) {
    if (changes.*one.limit) this->*one.limit = changes.*one.limit;
  }
}

}  // namespace raftkv::server
