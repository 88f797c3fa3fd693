// The outcome of each configuration directive of Redis and Valkey.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace raftkv::server {

struct DirectiveRule {
  enum class Outcome : uint8_t {
    kSetting,   // the same as a per-node or cluster-wide setting
    kProcess,   // has a field in RedisOptions, or is `include`
    kIgnored,   // only tunes something that RaftKV does in another way
    kRejected,  // unless it has the value `harmless`, with which it is ignored
  };

  Outcome outcome;
  std::string_view names;  // separated by spaces; for kSetting, the name of that setting
  std::string_view harmless = {};
  std::string_view advice = {};
};

// Nothing if neither Redis nor Valkey has this directive. `name` is in lower case.
std::optional<DirectiveRule> find_directive(std::string_view name);

// The section on directives in docs/reference/settings.md.
std::string directives_markdown();

}  // namespace raftkv::server
