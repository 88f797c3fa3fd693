// raftkv-check: is a recorded history linearizable?
#include <fmt/format.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <nlohmann/json.hpp>
#include <optional>

#include "client/cli/flags/flags.h"
#include "client/cli/output/console.h"
#include "client/cli/output/json_text.h"
#include "tests/linearizability/checker.h"
#include "tests/linearizability/describe.h"
#include "tests/linearizability/reader.h"
#include "tests/linearizability/report.h"
#include "tests/linearizability/sessions.h"

namespace raftkv::client {
namespace {

using OrderedJson = nlohmann::ordered_json;

// The exit code of `check` for malformed input, an I/O error, or a search that reached a limit.
constexpr int kExitNoVerdict = 2;
constexpr size_t kKeysListedMax = 10;

std::string key_names_text(const linearizability::History& history,
                           const std::vector<uint32_t>& keys) {
  std::string text;
  for (size_t i = 0; i < std::min(keys.size(), kKeysListedMax); ++i) {
    text += (i == 0 ? "'" : ", '") + history.keys[keys[i]] + "'";
  }
  if (keys.size() > kKeysListedMax)
    text += fmt::format(" and {} more", keys.size() - kKeysListedMax);
  return text;
}

// The verdict in all forms of output: text, JSON, and the violation for the HTML page.
struct CheckOutput {
  int exit_code = kExitOk;
  std::string headline;
  OrderedJson json;
  std::optional<linearizability::Violation> violation;
};

constexpr char kUsage[] = R"(raftkv-check HISTORY: is a recorded history linearizable?
PASS exits with 0, FAIL with 1 and the smallest set of operations that contradict each other,
UNDECIDED (a limit was reached) and malformed input with 2.

)";

class CheckCommand {
 public:
  void declare(Flags& flags) {
    flags.argument("HISTORY", &path_,
                   "the file to check; docs/reference/history-format.md has its format");
    flags.toggle("stale", &stale_,
                 "reads may be stale: check only that the values they saw were written, and that "
                 "no client goes back in time (read your writes, monotonic reads)");
    flags.text("html", &html_, "also write a page with a timeline of the violation to this file");
    flags.number("limit_seconds", &limit_seconds_, 1, 86'400,
                 "give up after this long and say UNDECIDED");
    flags.number("limit_mib", &limit_mib_, 16, 1 << 20,
                 "give up when the search of one key needs more memory than this");
    flags.toggle("json", &json_, "print one JSON object instead of text");
  }

  int run() {
    const auto started = std::chrono::steady_clock::now();
    std::ifstream file(path_, std::ios::binary);
    // A directory can be opened, but not read.
    if (!file || (file.peek() == EOF && file.bad())) {
      fmt::print(stderr, "raftkv-check: can't read {}: {}\n", path_, std::strerror(errno));
      return kExitNoVerdict;
    }
    linearizability::ParsedHistory read = linearizability::read_history(file);
    // An empty file gets no PASS: the program that should have written it may have failed.
    if (read.error_count == 0 && read.history->operations.empty()) {
      read.errors.push_back({.line = 1, .what = "the file holds no operation"});
      read.error_count = 1;
    }
    if (read.error_count > 0) return report_input(read);
    CheckOutput output = stale_ ? run_session_check(*read.history)
                                : run_linearizability_check(*read.history, started);
    output.json["elapsed_s"] =
        std::chrono::duration<double>(std::chrono::steady_clock::now() - started).count();
    if (!html_.empty() && !write_page(output)) return kExitNoVerdict;
    std::string text = output.headline + "\n";
    if (output.violation) text += linearizability::violation_text(*output.violation);
    fmt::print("{}", json_ ? dump(output.json) : text);
    return output.exit_code;
  }

 private:
  int report_input(const linearizability::ParsedHistory& read) const {
    if (json_) {
      OrderedJson errors = OrderedJson::array();
      for (const linearizability::InputError& error : read.errors) {
        errors.push_back({{"line", error.line}, {"error", error.what}});
      }
      fmt::print("{}", dump<OrderedJson>({{"verdict", "BAD INPUT"},
                                          {"error_count", read.error_count},
                                          {"errors", std::move(errors)}}));
      return kExitNoVerdict;
    }
    std::string text;
    for (const linearizability::InputError& error : read.errors) {
      text += fmt::format("{}:{}: {}\n", path_, error.line, error.what);
    }
    if (read.error_count > read.errors.size()) {
      text += fmt::format("... and {} more lines\n", read.error_count - read.errors.size());
    }
    fmt::print(stderr, "{}",
               text + fmt::format("raftkv-check: {} malformed line(s), so no verdict; "
                                  "docs/reference/history-format.md has the format\n",
                                  read.error_count));
    return kExitNoVerdict;
  }

  CheckOutput run_linearizability_check(linearizability::History& history,
                                        std::chrono::steady_clock::time_point started) const {
    const linearizability::SearchLimits limits = {
        .deadline = started + std::chrono::seconds(limit_seconds_),
        .memory_bytes_max = static_cast<size_t>(limit_mib_) << 20};
    linearizability::CheckReport report = linearizability::check_linearizable(history, limits);
    CheckOutput output;
    const std::string checked = fmt::format("checked {} events", report.operations);
    output.json = {{"verdict", "PASS"},
                   {"mode", "linearizable"},
                   {"events", report.operations},
                   {"keys", report.keys},
                   {"parts", report.parts}};
    if (report.verdict == linearizability::Verdict::kLinearizable) {
      output.headline =
          "PASS: " + checked + "; linearizable; no stale reads after successful writes";
    } else if (report.verdict == linearizability::Verdict::kUndecided) {
      output.exit_code = kExitNoVerdict;
      output.headline = fmt::format(
          "UNDECIDED: {}; no violation found, but the {} limit ended the search of key {}: raise "
          "{}",
          checked, report.limit, key_names_text(history, report.undecided_keys),
          report.limit == "memory" ? "--limit_mib" : "--limit_seconds");
      output.json["verdict"] = "UNDECIDED";
    } else {
      output.exit_code = kExitFailed;
      output.headline = fmt::format("FAIL: {}; not linearizable: key {}", checked,
                                    key_names_text(history, report.violated_keys));
      output.json["verdict"] = "FAIL";
      output.violation = std::move(report.violations.front());
      output.json["violation"] =
          OrderedJson::parse(linearizability::violation_json(*output.violation));
    }
    output.json["violated_keys"] = names(history, report.violated_keys);
    output.json["undecided_keys"] = names(history, report.undecided_keys);
    if (!report.limit.empty()) output.json["limit"] = report.limit;
    return output;
  }

  static OrderedJson names(const linearizability::History& history,
                           const std::vector<uint32_t>& keys) {
    OrderedJson array = OrderedJson::array();
    for (const uint32_t key : keys) array.push_back(history.keys[key]);
    return array;
  }

  static CheckOutput run_session_check(const linearizability::History& history) {
    CheckOutput output;
    const std::string checked = fmt::format("checked {} events", history.operations.size());
    output.json = {{"verdict", "PASS"},
                   {"mode", "stale"},
                   {"events", history.operations.size()},
                   {"keys", history.keys.size()}};
    const auto found = linearizability::check_sessions(history);
    if (!found) {
      output.headline = "PASS: " + checked + "; what was read was written; no client went back";
      return output;
    }
    output.exit_code = kExitFailed;
    output.json["verdict"] = "FAIL";
    output.headline =
        fmt::format("FAIL: {}; key '{}': {}", checked, history.keys[found->key], found->reason);
    OrderedJson operations = OrderedJson::array();
    const int64_t origin = found->operations.front()->call;
    for (const linearizability::Operation* operation : found->operations) {
      operations.push_back({{"line", operation->line},
                            {"client", operation->client},
                            {"operation", linearizability::command_text(history, *operation, true)},
                            {"saw", linearizability::reply_text(history, *operation)}});
      output.headline +=
          fmt::format("\n  line {}, client {}, {} to {}: {}: {}", operation->line,
                      operation->client, linearizability::time_text(operation->call, origin),
                      linearizability::time_text(operation->returned, origin),
                      linearizability::command_text(history, *operation, false),
                      linearizability::reply_text(history, *operation));
    }
    output.json["violation"] = {{"keys", {history.keys[found->key]}},
                                {"reason", found->reason},
                                {"operations", std::move(operations)}};
    return output;
  }

  bool write_page(const CheckOutput& output) const {
    std::ofstream page(html_, std::ios::binary | std::ios::trunc);
    page << linearizability::html_page(output.headline,
                                       output.violation ? &*output.violation : nullptr);
    page.close();
    if (page) return true;
    fmt::print(stderr, "raftkv-check: can't write {}: {}\n", html_, std::strerror(errno));
    return false;
  }

  std::string path_;
  std::string html_;
  bool stale_ = false;
  bool json_ = false;
  int64_t limit_seconds_ = 300;
  int64_t limit_mib_ = 2048;
};

}  // namespace
}  // namespace raftkv::client

int main(int argc, char** argv) {
  using namespace raftkv::client;
  const std::vector<std::string> args(argv + 1, argv + argc);
  CheckCommand command;
  Flags flags;
  command.declare(flags);
  if (std::ranges::count(args, "--help") != 0) {
    fmt::print("{}{}", kUsage, flags.help());
    return kExitOk;
  }
  if (const auto parsed = flags.parse(args); !parsed) {
    fmt::print(stderr, "raftkv-check: {}; see --help\n", parsed.error().text);
    return kExitUsage;
  }
  return command.run();
}
