// Parses, checks and prints the values of settings.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <charconv>
#include <vector>

#include "base/error.h"
#include "base/parse_number.h"
#include "base/text/split.h"
#include "server/command/core/local_text.h"
#include "server/command/inspection/latency_text.h"
#include "server/settings/config.h"
#include "server/settings/machine_memory.h"
#include "server/settings/setting_table.h"

namespace raftkv::server {
namespace {

using Kind = SettingSpec::Kind;

std::optional<uint64_t> parse_unsigned(std::string_view text) {
  uint64_t value = 0;
  if (!parse_number(text, value)) return std::nullopt;
  return value;
}

std::optional<uint64_t> parse_octal(std::string_view text) {
  uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), value, 8);
  if (error != std::errc() || end != text.end()) return std::nullopt;
  return value;
}

std::optional<uint64_t> parse_switch(std::string_view text) {
  for (const std::string_view yes : {"true", "yes", "on", "1"}) {
    if (same_word(text, yes)) return 1;
  }
  for (const std::string_view no : {"false", "no", "off", "0"}) {
    if (same_word(text, no)) return 0;
  }
  return std::nullopt;
}

// A percentage refers to the memory that this process may use.
std::optional<uint64_t> parse_memory(std::string_view text) {
  if (!text.ends_with('%')) return parse_bytes(text);
  const auto percent = parse_unsigned(text.substr(0, text.size() - 1));
  if (!percent || *percent < 1 || *percent > 100) return std::nullopt;
  return usable_memory() / 100 * *percent;
}

std::optional<uint64_t> parse_choice(std::string_view choices, std::string_view text) {
  const std::vector<std::string_view> words = split_words(choices, " ");
  for (size_t place = 0; place < words.size(); ++place) {
    if (same_word(words[place], text)) return place;
  }
  return std::nullopt;
}

std::optional<uint64_t> parse_number_value(const SettingSpec& spec, std::string_view text) {
  switch (spec.kind) {
    case Kind::kNumber:
      if (spec.or_minus_one && text == "-1") return UINT64_MAX;
      return parse_unsigned(text);
    case Kind::kOctal:
      return parse_octal(text);
    case Kind::kBytes:
      return parse_bytes(text);
    case Kind::kMemory:
      return parse_memory(text);
    case Kind::kSwitch:
      return parse_switch(text);
    case Kind::kChoice:
      return parse_choice(spec.choices, text);
    case Kind::kText:
    case Kind::kPercentiles:
    case Kind::kOutputLimits:
    case Kind::kSecret:
      break;
  }
  return std::nullopt;
}

std::string allowed_values_text(const SettingSpec& spec) {
  switch (spec.kind) {
    case Kind::kNumber:
      return "expected an integer " + limits_text(spec);
    case Kind::kOctal:
      return "expected octal digits, such as 770";
    case Kind::kBytes:
      return "expected a size in bytes, such as 1000000 or 64MiB";
    case Kind::kMemory:
      return "expected a size (512mb, 4gb), a percentage (1% to 100%), or 0";
    case Kind::kSwitch:
      return "expected true or false";
    case Kind::kChoice:
      return "expected one of: " + choices_text(spec);
    case Kind::kPercentiles:
      return fmt::format("expected up to {} numbers from 0 to 100, such as 50 99 99.9",
                         kPercentilesMax);
    case Kind::kText:
    case Kind::kOutputLimits:
    case Kind::kSecret:
      break;
  }
  return "expected a string";
}

std::string with_unit(const SettingSpec& spec, uint64_t value) {
  if (spec.kind == Kind::kOctal) return fmt::format("{:o}", value);
  if (spec.kind != Kind::kBytes) return std::to_string(value);
  constexpr std::string_view kUnits[] = {"", "KiB", "MiB", "GiB"};
  size_t unit = 0;
  for (; value != 0 && value % 1024 == 0 && unit + 1 < std::size(kUnits); ++unit) value /= 1024;
  return fmt::format("{}{}", value, kUnits[unit]);
}

}  // namespace

Result<SettingValue> parse_setting(const SettingSpec& spec, std::string_view text) {
  if (spec.kind == Kind::kText || spec.kind == Kind::kSecret) return std::string(text);
  if (spec.kind == Kind::kOutputLimits) {
    const auto limits = RAFTKV_TRY(OutputLimits::parse(text));
    return limits.text();
  }
  if (spec.kind == Kind::kPercentiles) {
    if (const auto all = parse_percentiles(text)) return fmt::format("{}", fmt::join(*all, " "));
  }
  const std::optional<uint64_t> value = parse_number_value(spec, text);
  if (!value) return std::unexpected(allowed_values_text(spec));
  return *value;
}

bool within_limits(const SettingSpec& spec, const SettingValue& value) {
  const uint64_t* const number = std::get_if<uint64_t>(&value);
  if (number == nullptr || (spec.or_zero && *number == 0)) return true;
  if (spec.or_minus_one && *number == UINT64_MAX) return true;
  return *number >= spec.min && *number <= spec.max;
}

std::string limits_text(const SettingSpec& spec) {
  std::string text = fmt::format("from {}", with_unit(spec, spec.min));
  if (spec.max != UINT64_MAX) text += fmt::format(" to {}", with_unit(spec, spec.max));
  if (spec.or_zero) text += ", or 0";
  if (spec.or_minus_one) text += ", or -1";
  return text;
}

std::string choices_text(const SettingSpec& spec) {
  return fmt::format("{}", fmt::join(split_words(spec.choices, " "), ", "));
}

SettingValue current_value(const SettingSpec& spec, const Config& config) {
  SettingValue value = spec.field.get(config);
  if (auto* const number = std::get_if<uint64_t>(&value)) *number /= spec.scale;
  return value;
}

void set_setting(const SettingSpec& spec, const SettingValue& value, Config& config) {
  const uint64_t* const number = std::get_if<uint64_t>(&value);
  spec.field.set(config, number != nullptr ? SettingValue(*number * spec.scale) : value);
}

std::string setting_text(const SettingSpec& spec, const SettingValue& value) {
  if (spec.kind == Kind::kSecret) return std::get<std::string>(value).empty() ? "" : "(not shown)";
  if (const auto* const text = std::get_if<std::string>(&value)) return *text;
  const uint64_t number = std::get<uint64_t>(value);
  if (spec.or_minus_one && number == UINT64_MAX) return "-1";
  if (spec.kind == Kind::kOctal) return with_unit(spec, number);
  if (spec.kind == Kind::kSwitch) return number != 0 ? "yes" : "no";
  if (spec.kind == Kind::kChoice) return std::string(split_words(spec.choices, " ")[number]);
  return std::to_string(number);
}

}  // namespace raftkv::server
