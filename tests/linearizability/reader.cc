#include "tests/linearizability/reader.h"

#include <absl/container/flat_hash_map.h>
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>

#include "base/parse_number.h"

namespace raftkv::linearizability {
namespace {

using Json = nlohmann::json;

struct MalformedLineError {
  std::string what;
};

[[noreturn]] void throw_malformed(std::string what) {
  throw MalformedLineError{std::move(what)};
}

const Json* find(const Json& object, const char* name) {
  const auto found = object.find(name);
  return found == object.end() ? nullptr : &*found;
}

const Json& required_field(const Json& object, const char* name) {
  const Json* field = find(object, name);
  if (field == nullptr) throw_malformed(fmt::format("the field \"{}\" is missing", name));
  return *field;
}

int64_t integer_of(const Json& field, const char* name) {
  if (!field.is_number_integer()) {
    throw_malformed(
        fmt::format("\"{}\" must be an integer, not {}", name, field.dump().substr(0, 60)));
  }
  if (field.is_number_unsigned() && field.get<uint64_t>() > INT64_MAX) {
    throw_malformed(fmt::format("\"{}\" is beyond 64 bits with a sign: {}", name, field.dump()));
  }
  return field.get<int64_t>();
}

// The field "result": an integer, or with `as_bool` a boolean. Nothing if it is null.
std::optional<int64_t> result_of(const Json& object, bool as_bool) {
  const Json& field = required_field(object, "result");
  if (field.is_null()) return std::nullopt;
  if (as_bool) {
    if (!field.is_boolean()) throw_malformed("\"result\" of a cas must be true, false or null");
    return field.get<bool>() ? 1 : 0;
  }
  return integer_of(field, "result");
}

// Parses a sorted set's score. It may be a string, as Redis replies: JSON has no number for "inf".
double score_of(const Json& field) {
  if (field.is_number()) return field.get<double>();
  double score = 0;
  if (!field.is_string() || !parse_number(field.get<std::string>(), score) || std::isnan(score)) {
    throw_malformed(fmt::format("a score must be a number, not {}", field.dump().substr(0, 60)));
  }
  return score;
}

std::optional<ActionKind> kind_of(std::string_view op) {
  for (int i = 0; i <= static_cast<int>(ActionKind::kZrange); ++i) {
    if (op == name_of(static_cast<ActionKind>(i))) return static_cast<ActionKind>(i);
  }
  return std::nullopt;
}

class HistoryReader {
 public:
  explicit HistoryReader(History& history) : history_(history) {}

  void line(std::string_view text, uint32_t number) {
    Json object;
    try {
      object = Json::parse(text);
    } catch (const Json::parse_error& fault) {
      throw_malformed(fmt::format("no JSON: {}", fault.what()));
    }
    if (!object.is_object())
      throw_malformed("a line must be a JSON object: {\"client\":..., \"op\":...}");
    const std::string op = text_of(required_field(object, "op"), "op");
    if (op == "init") return init(object);
    read_operation(object, op, number);
  }

 private:
  static const std::string& text_of(const Json& field, const char* name) {
    if (!field.is_string()) throw_malformed(fmt::format("\"{}\" must be a string", name));
    return field.get_ref<const std::string&>();
  }

  uint32_t key_of(const Json& object) {
    const std::string& name = text_of(required_field(object, "key"), "key");
    const auto [position, is_new] =
        key_numbers_.try_emplace(name, static_cast<uint32_t>(history_.keys.size()));
    if (is_new) {
      history_.keys.push_back(name);
      history_.initial.push_back(kAbsent);
    }
    return position->second;
  }

  // Interns a string value. A JSON integer is accepted, too: 5 means "5".
  CellId string_cell(const Json& field, const char* name) {
    if (field.is_number_integer()) return history_.cells.string(field.dump());
    return history_.cells.string(text_of(field, name));
  }
  CellId string_or_absent(const Json& field, const char* name) {
    if (!field.is_null() && !field.is_string() && !field.is_number_integer()) {
      throw_malformed(fmt::format("\"{}\" must be a string or null", name));
    }
    return field.is_null() ? kAbsent : string_cell(field, name);
  }
  std::vector<CellId> elements_of(const Json& field, const char* name) {
    if (!field.is_array()) throw_malformed(fmt::format("\"{}\" must be an array of strings", name));
    std::vector<CellId> elements;
    for (const Json& element : field) elements.push_back(string_cell(element, name));
    return elements;
  }
  std::vector<CellId> scored_elements_of(const Json& field) {
    const auto is_pair = [](const Json& pair) { return pair.is_array() && pair.size() == 2; };
    if (!field.is_array() || !std::all_of(field.begin(), field.end(), is_pair)) {
      throw_malformed("\"value\" must be an array of [member, score]");
    }
    std::vector<CellId> elements;
    for (const Json& pair : field) {
      const std::string_view member = history_.cells.bytes(string_cell(pair[0], "member"));
      elements.push_back(history_.cells.with_score({score_of(pair[1]), member}));
    }
    return elements;
  }
  CellId initial_sorted_set(const Json& field) {
    CellTable& cells = history_.cells;
    std::vector<CellId> elements = scored_elements_of(field);
    std::set<std::string_view> members;
    for (const CellId element : elements) members.insert(cells.scored(element).member);
    if (members.size() != elements.size()) throw_malformed("\"value\" has a member twice");
    std::ranges::sort(elements, {}, [&cells](CellId element) { return cells.scored(element); });
    return cells.sorted_set(elements);
  }
  CellId argument_elements(const Json& object, bool with_scores) {
    const Json& field = required_field(object, "value");
    std::vector<CellId> elements;
    if (with_scores) {
      elements = scored_elements_of(field);
    } else if (field.is_array()) {
      elements = elements_of(field, "value");
    } else {
      elements.push_back(string_cell(field, "value"));
    }
    if (elements.empty())
      throw_malformed("\"value\" is an empty array: nothing is added or removed");
    return history_.cells.list(elements);
  }
  // The elements that a read saw are in the field "value" or in "result".
  const Json& read_result_field(const Json& object) {
    const Json* value = find(object, "value");
    return value != nullptr ? *value : required_field(object, "result");
  }

  void init(const Json& object) {
    const uint32_t key = key_of(object);
    if (!initialised_.try_emplace(key, true).second) {
      throw_malformed(fmt::format("a second init of key \"{}\"", history_.keys[key]));
    }
    const Json& value = required_field(object, "value");
    if (!value.is_array()) {
      history_.initial[key] = string_or_absent(value, "value");
      return;
    }
    const Json* type = find(object, "type");
    if (type != nullptr && *type == "zset") {
      history_.initial[key] = initial_sorted_set(value);
      return;
    }
    const bool set = type != nullptr && *type == "set";
    std::vector<CellId> elements = elements_of(value, "value");
    history_.initial[key] =
        set ? history_.cells.set(std::move(elements)) : history_.cells.list(elements);
  }

  void read_operation(const Json& object, const std::string& op, uint32_t number) {
    Operation operation;
    operation.line = number;
    operation.client = integer_of(required_field(object, "client"), "client");
    operation.call = integer_of(required_field(object, "call"), "call");
    operation.outcome = outcome_of(object);
    if (operation.outcome != Outcome::kUnknown) {
      operation.returned = integer_of(required_field(object, "return"), "return");
      if (operation.returned < operation.call) {
        throw_malformed(
            fmt::format("\"return\" {} is before \"call\" {}", operation.returned, operation.call));
      }
    } else if (const Json* returned = find(object, "return");
               returned != nullptr && !returned->is_null() &&
               integer_of(*returned, "return") < operation.call) {
      throw_malformed(
          fmt::format("\"return\" {} is before \"call\" {}", returned->dump(), operation.call));
    }
    operation.first_action = static_cast<uint32_t>(history_.actions.size());
    try {
      if (op == "txn") {
        read_transaction(object, operation.outcome);
      } else {
        history_.actions.push_back(read_action(object, op, operation.outcome));
      }
    } catch (const MalformedLineError&) {
      history_.actions.resize(operation.first_action);
      throw;
    }
    operation.action_count =
        static_cast<uint32_t>(history_.actions.size()) - operation.first_action;
    history_.operations.push_back(operation);
  }

  static Outcome outcome_of(const Json& object) {
    const Json& ok = required_field(object, "ok");
    if (ok.is_boolean()) return ok.get<bool>() ? Outcome::kOk : Outcome::kFailed;
    if (ok.is_string() && ok == "unknown") return Outcome::kUnknown;
    throw_malformed("\"ok\" must be true, false or \"unknown\"");
  }

  void read_transaction(const Json& object, Outcome outcome) {
    const Json& ops = required_field(object, "ops");
    if (!ops.is_array() || ops.empty())
      throw_malformed("\"ops\" must be an array with at least one op");
    if (ops.size() > kActionsInTransactionMax) {
      throw_malformed(fmt::format("more than {} ops in one txn", kActionsInTransactionMax));
    }
    size_t position = 0;
    for (const Json& each : ops) {
      ++position;
      try {
        if (!each.is_object()) throw_malformed("must be an object");
        const Json* ok = find(each, "ok");
        if (ok != nullptr && !ok->is_boolean()) throw_malformed("\"ok\" must be true or false");
        const bool refused = ok != nullptr && !ok->get<bool>();  // only this command had an error
        const Action action = read_action(each, text_of(required_field(each, "op"), "op"),
                                          refused ? Outcome::kFailed : outcome);
        if (!refused) history_.actions.push_back(action);
      } catch (const MalformedLineError& fault) {
        throw_malformed(fmt::format("op {} of the txn: {}", position, fault.what));
      }
    }
  }

  Action read_action(const Json& object, const std::string& op, Outcome outcome) {
    const auto kind = kind_of(op);
    if (!kind) {
      throw_malformed(
          fmt::format("unknown op \"{}\": it must be get, set, del, cas, incr, append, rpush, "
                      "lrange, sadd, srem, smembers, zadd, zrem, zrange, txn or init "
                      "(no txn or init in a txn)",
                      op.substr(0, 60)));
    }
    Action action;
    action.kind = *kind;
    action.key = key_of(object);
    read_arguments(object, action);
    if (outcome == Outcome::kOk) read_reply(object, action);
    return action;
  }

  void read_arguments(const Json& object, Action& action) {
    switch (action.kind) {
      case ActionKind::kSet:
      case ActionKind::kAppend:
        action.value = string_cell(required_field(object, "value"), "value");
        return;
      case ActionKind::kCas:
        action.value = string_cell(required_field(object, "value"), "value");
        action.expect = string_or_absent(required_field(object, "expect"), "expect");
        return;
      case ActionKind::kIncr: {
        const Json* amount = find(object, "value");
        action.amount = amount == nullptr || amount->is_null() ? 1 : amount_of(*amount);
        return;
      }
      case ActionKind::kRpush:
      case ActionKind::kSadd:
      case ActionKind::kSrem:
      case ActionKind::kZadd:
      case ActionKind::kZrem:
        action.value = argument_elements(object, action.kind == ActionKind::kZadd);
        return;
      default:
        return;
    }
  }

  int64_t amount_of(const Json& field) {
    if (!field.is_string()) return integer_of(field, "value");
    const auto number = history_.cells.integer(string_cell(field, "value"));
    if (!number) throw_malformed("\"value\" of an incr must be an integer");
    return *number;
  }

  void read_reply(const Json& object, Action& action) {
    switch (action.kind) {
      case ActionKind::kSet:
        return;
      case ActionKind::kGet:
        action.value = string_or_absent(required_field(object, "value"), "value");
        action.has_result = true;
        return;
      case ActionKind::kLrange:
        action.value = history_.cells.list(elements_of(read_result_field(object), "value"));
        action.has_result = true;
        return;
      case ActionKind::kSmembers:
        action.value = history_.cells.set(elements_of(read_result_field(object), "value"));
        action.has_result = true;
        return;
      case ActionKind::kZrange:
        action.value = history_.cells.sorted_set(scored_elements_of(read_result_field(object)));
        action.has_result = true;
        return;
      default: {
        const auto result = result_of(object, action.kind == ActionKind::kCas);
        action.has_result = result.has_value();
        action.result = result.value_or(0);
      }
    }
  }

  History& history_;
  absl::flat_hash_map<std::string, uint32_t> key_numbers_;
  absl::flat_hash_map<uint32_t, bool> initialised_;
};

enum class LineReadStatus { kLine, kTooLong, kEnd, kFailed };

// Reads the next line, without the newline. Skips the rest of a line that is too long.
LineReadStatus next_line(std::istream& in, std::string& line) try {
  line.clear();
  std::streambuf& bytes = *in.rdbuf();
  bool too_long = false;
  for (int byte = bytes.sbumpc();; byte = bytes.sbumpc()) {
    if (byte == std::char_traits<char>::eof()) {
      if (line.empty() && !too_long) return LineReadStatus::kEnd;
      break;
    }
    if (byte == '\n') break;
    if (line.size() == kLineBytesMax) {
      too_long = true;
    } else {
      line.push_back(static_cast<char>(byte));
    }
  }
  return too_long ? LineReadStatus::kTooLong : LineReadStatus::kLine;
} catch (const std::ios_base::failure&) {  // a file's buffer throws if read() fails
  return LineReadStatus::kFailed;
}

}  // namespace

ParsedHistory read_history(std::istream& in) {
  ParsedHistory result;
  result.history = std::make_unique<History>();
  HistoryReader reader(*result.history);
  std::string line;
  uint32_t number = 0;
  for (LineReadStatus got = next_line(in, line); got != LineReadStatus::kEnd;
       got = next_line(in, line)) {
    ++number;
    if (got == LineReadStatus::kFailed) {
      ++result.error_count;
      result.errors.push_back({number, "the file can't be read from here on"});
      break;
    }
    std::string what;
    if (got == LineReadStatus::kTooLong) {
      what = fmt::format("longer than {} MiB", kLineBytesMax >> 20);
    } else if (line.find_first_not_of(" \t\r") == std::string::npos) {
      continue;
    } else {
      try {
        reader.line(line, number);
        continue;
      } catch (MalformedLineError& fault) {
        what = std::move(fault.what);
      }
    }
    if (++result.error_count <= kInputErrorsShown) result.errors.push_back({number, what});
  }
  return result;
}

}  // namespace raftkv::linearizability
