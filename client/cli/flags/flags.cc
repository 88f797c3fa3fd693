#include "client/cli/flags/flags.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/parse_number.h"
#include "base/text/closest_word.h"

namespace raftkv::client {
namespace {

template <typename Number>
bool read_number(const std::string& text, Number min, Number max, Number* value) {
  Number parsed{};
  // The condition also refuses NaN, for which each comparison is false.
  if (!parse_number(text, parsed) || !(parsed >= min && parsed <= max)) return false;
  *value = parsed;
  return true;
}

bool read_bool(const std::string& text, bool* value) {
  if (text != "true" && text != "false") return false;
  *value = text == "true";
  return true;
}

// Parses "90s", "15m", "6h", "7d". A bare number is refused: "--keep 7", taken for seconds, would
// remove nearly all backups.
std::optional<std::chrono::seconds> parse_duration(std::string_view text) {
  constexpr std::string_view kUnits = "smhd";
  constexpr uint64_t kSeconds[] = {1, 60, 3600, 86'400};
  constexpr uint64_t kCountMax = 100'000;
  const size_t unit = text.empty() ? std::string_view::npos : kUnits.find(text.back());
  if (unit == std::string_view::npos) return std::nullopt;
  uint64_t count = 0;
  if (!read_number(std::string(text.substr(0, text.size() - 1)), uint64_t{1}, kCountMax, &count))
    return std::nullopt;
  return std::chrono::seconds(count * kSeconds[unit]);
}

// Breaks `text` into indented lines.
std::string wrapped(std::string_view text) {
  constexpr size_t kColumns = 94;
  std::string lines;
  while (!text.empty()) {
    const size_t end =
        std::min(text.size() <= kColumns ? text.size() : text.rfind(' ', kColumns), text.size());
    lines += fmt::format("      {}\n", text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return lines;
}

std::string with_underscores(std::string_view name) {
  std::string spelled(name);
  std::ranges::replace(spelled, '-', '_');
  return spelled;
}

}  // namespace

Flags::Flag& Flags::add(std::string_view name, std::string_view help, std::string_view kind) {
  Flag& flag = flags_.emplace_back();
  flag.name = with_underscores(name);
  flag.help = help;
  flag.kind = kind;
  return flag;
}

void Flags::text(std::string_view name, std::string* value, std::string_view help) {
  Flag& flag = add(name, help, "TEXT");
  if (!value->empty()) flag.help += fmt::format(" (default: {})", *value);
  flag.set = [value](const std::string& text) {
    *value = text;
    return true;
  };
}

void Flags::texts(std::string_view name, std::vector<std::string>* values, std::string_view help) {
  Flag& flag = add(name, help, "TEXT");
  flag.help += " (can be repeated)";
  flag.repeatable = true;
  flag.set = [values](const std::string& text) {
    values->push_back(text);
    return true;
  };
}

void Flags::required_text(std::string_view name, std::string* value, std::string_view help) {
  text(name, value, help);
  flags_.back().required = true;
  flags_.back().help += " (required)";
}

void Flags::argument(std::string_view name, std::string* value, std::string_view help) {
  required_text(name, value, help);

  flags_.back().positional = true;
  flags_.back().help += "; can also be passed as a positional argument";
}

void Flags::arguments(std::string_view name, std::vector<std::string>* values,
                      std::string_view help) {
  texts(name, values, help);
  flags_.back().required = flags_.back().positional = true;
  flags_.back().help += "; can also be passed as a positional argument";
}

void Flags::number(std::string_view name, int64_t* value, int64_t min, int64_t max,
                   std::string_view help) {
  Flag& flag = add_number(name, value, min, max, help);
  // A value outside the range stands for a flag that was not given.
  if (*value >= min && *value <= max) flag.help += fmt::format(" (default: {})", *value);
}

void Flags::required_number(std::string_view name, int64_t* value, int64_t min, int64_t max,
                            std::string_view help) {
  Flag& flag = add_number(name, value, min, max, help);
  flag.required = true;
  flag.help += " (required)";
}

Flags::Flag& Flags::add_number(std::string_view name, int64_t* value, int64_t min, int64_t max,
                               std::string_view help) {
  Flag& flag = add(name, help, "N");
  flag.allowed = fmt::format("a number from {} to {}", min, max);
  flag.set = [=](const std::string& text) { return read_number(text, min, max, value); };
  return flag;
}

void Flags::node_id(std::string_view name, int64_t* id, std::string_view help) {
  Flag& flag = add(name, help, "ID");
  flag.allowed = "a node ID such as 2 or n2";
  flag.set = [=](const std::string& text) {
    return read_number(text.starts_with('n') ? text.substr(1) : text, int64_t{1}, INT64_MAX, id);
  };
}

void Flags::required_node_id(std::string_view name, int64_t* id, std::string_view help) {
  node_id(name, id, help);
  flags_.back().required = true;
  flags_.back().help += " (required)";
}

void Flags::decimal(std::string_view name, double* value, double min, double max,
                    std::string_view help) {
  Flag& flag = add(name, help, "X");
  flag.help += fmt::format(" (default: {:.1f})", *value);
  flag.allowed = fmt::format("a number from {:.1f} to {:.1f}", min, max);
  flag.set = [=](const std::string& text) { return read_number(text, min, max, value); };
}

void Flags::duration(std::string_view name, std::optional<std::chrono::seconds>* value,
                     std::string_view help, std::string_view zero_word) {
  Flag& flag = add(name, help, "TIME");
  flag.allowed = "a duration such as 30m, 6h or 7d";
  flag.set = [=](const std::string& text) {
    *value = !text.empty() && text == zero_word ? std::chrono::seconds(0) : parse_duration(text);
    return value->has_value();
  };
}

void Flags::toggle(std::string_view name, bool* value, std::string_view help) {
  Flag& flag = add(name, help, "");
  flag.allowed = "true or false";
  flag.set = [=](const std::string& text) { return read_bool(text, value); };
}

bool Flags::has(std::string_view name) const {
  return std::ranges::contains(flags_, name, &Flag::name);
}

Flags::Flag* Flags::find(std::string_view name) {
  const auto found = std::find_if(flags_.begin(), flags_.end(),
                                  [name](const Flag& flag) { return flag.name == name; });
  return found == flags_.end() ? nullptr : &*found;
}

Flags::Flag* Flags::next_positional() {
  const auto found = std::find_if(flags_.begin(), flags_.end(), [](const Flag& flag) {
    return flag.positional && (!flag.given || flag.repeatable);
  });
  return found == flags_.end() ? nullptr : &*found;
}

// Returns the error for an unknown flag, with a hint for typos and for redis-cli's host and port.
std::string Flags::unknown(std::string_view name) const {
  if (name == "p" || name == "port" || name == "host") {
    return "specify the nodes with --nodes HOST:PORT";
  }
  std::vector<std::string> names;
  for (const Flag& flag : flags_) names.push_back(flag.name);
  const std::string closest = closest_word(name, names);
  return fmt::format("unknown flag --{}{}", name,
                     closest.empty() ? "" : fmt::format("; did you mean --{}?", closest));
}

Result<> Flags::parse(std::span<const std::string> args) {
  for (size_t i = 0; i < args.size(); ++i) {
    const std::string_view arg = args[i];
    if (arg == "-h" || arg == "-p") return std::unexpected(unknown("p"));
    if (!arg.starts_with("--")) {
      if (Flag* positional = next_positional(); positional != nullptr) {
        positional->given = positional->set(args[i]);
        continue;
      }
      return std::unexpected(fmt::format("unexpected argument '{}'; flags start with --", arg));
    }
    const size_t equals = arg.find('=');
    const std::string_view name = arg.substr(2, equals == arg.npos ? equals : equals - 2);
    Flag* flag = find(with_underscores(name));
    if (flag == nullptr) return std::unexpected(unknown(name));
    if (flag->given && !flag->repeatable)
      return std::unexpected(fmt::format("--{} was specified more than once", name));
    std::string value = "true";
    if (equals != arg.npos) {
      value = arg.substr(equals + 1);
    } else if (!flag->kind.empty()) {
      if (++i == args.size()) return std::unexpected(fmt::format("--{} requires a value", name));
      value = args[i];
    }
    if (!flag->set(value)) {
      return std::unexpected(fmt::format("--{} must be {}, not '{}'", name, flag->allowed, value));
    }
    flag->given = true;
  }
  for (const Flag& flag : flags_) {
    if (flag.required && !flag.given) {
      return std::unexpected(fmt::format("--{} is required", flag.name));
    }
  }
  return {};
}

std::string Flags::help() const {
  std::string out;
  for (const Flag& flag : flags_) {
    out += fmt::format("  --{}{}{}\n", flag.name, flag.kind.empty() ? "" : " ", flag.kind);
    out += wrapped(flag.help);
  }
  return out;
}

}  // namespace raftkv::client
