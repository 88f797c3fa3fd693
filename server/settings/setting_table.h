// The table of settings. Each setting has one entry, which defines its flag, its line in the file
// that --config names, its limits, and its name in CONFIG GET and SET. The texts of --help and
// docs/reference/settings.md also come from there.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "base/error.h"

namespace raftkv::server {

struct Config;

inline constexpr uint64_t kKiB = 1024;
inline constexpr uint64_t kMiB = 1024 * kKiB;
inline constexpr uint64_t kGiB = 1024 * kMiB;

// A switch is 0 or 1. A choice is the index of its word in SettingSpec::choices.
using SettingValue = std::variant<uint64_t, std::string>;

struct SettingSpec {
  enum class Kind : uint8_t {
    kNumber,
    kOctal,   // the permissions of a file
    kBytes,   // also with units, such as 64MiB
    kMemory,  // bytes, or a part of the machine's memory in percent
    kSwitch,  // true or false
    kChoice,  // one of the words in `choices`
    kText,
    kPercentiles,   // a text of numbers from 0 to 100
    kOutputLimits,  // a text for OutputLimits::parse()
    kSecret,        // a text that is never shown
  };
  // When a new value takes effect.
  enum class Change : uint8_t {
    kAtStart,
    kAtOnce,  // after CONFIG SET, or after a change of the file and SIGHUP
  };
  // Where the configuration keeps the value.
  struct Field {
    SettingValue (*get)(const Config&);
    void (*set)(Config&, const SettingValue&);
  };

  std::string_view name;
  Kind kind = Kind::kNumber;
  std::string_view default_value;  // the default
  bool scales_down = false;        // the default is divided by MemoryPlan::buffer_divisor
  std::string_view default_description = {};  // for docs and --help, if no default_value
  std::string_view unit = {};
  uint64_t min = 0;
  uint64_t max = UINT64_MAX;
  bool or_zero = false;           // 0 is allowed too, with a meaning of its own
  bool or_minus_one = false;      // "-1" is allowed too and means "none", stored as UINT64_MAX
  uint64_t scale = 1;             // the field holds the value times this: 1000 for ms kept as µs
  std::string_view choices = {};  // separated by blanks, in the order of the enumeration
  Change change = Change::kAtStart;
  std::string_view redis_name = {};   // the name in CONFIG, if that is not `name`
  std::string_view redis_alias = {};  // an older name in Redis, for CONFIG only
  Field field;
  std::string_view meaning;

  std::string_view config_name() const { return redis_name.empty() ? name : redis_name; }
};

// Wraps the text of a settings error.
inline std::unexpected<Error> wrong(std::string text) {
  return std::unexpected<Error>(std::move(text));
}

std::span<const SettingSpec> setting_table();
// Finds a setting by its name. Null if there is none.
const SettingSpec* find_setting(std::string_view name);

// Parses `text`. The error says what is allowed: "expected true or false".
Result<SettingValue> parse_setting(const SettingSpec& spec, std::string_view text);
bool within_limits(const SettingSpec& spec, const SettingValue& value);
std::string limits_text(const SettingSpec& spec);   // "from 1 to 10, or 0"
std::string choices_text(const SettingSpec& spec);  // "no, local, yes"

SettingValue current_value(const SettingSpec& spec, const Config& config);
void set_setting(const SettingSpec& spec, const SettingValue& value, Config& config);
// Formats the value as CONFIG GET does: bytes as a number, a switch as yes or no.
std::string setting_text(const SettingSpec& spec, const SettingValue& value);

// The text of docs/reference/settings.md.
std::string settings_markdown();

}  // namespace raftkv::server
