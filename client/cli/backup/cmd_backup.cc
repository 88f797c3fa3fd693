// backup: adds to an archive, once or all the time.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "client/cli/backup/archiver.h"
#include "client/cli/commands.h"
#include "client/cli/info_text.h"
#include "client/cli/json_text.h"
#include "client/cli/progress_line.h"

namespace raftkv::client {
namespace {

// Parses "90s", "15m", "6h", "7d". A bare number is refused: "--keep 7", taken for seconds, would
// remove nearly all backups.
std::optional<std::chrono::seconds> parse_age(std::string_view text) {
  constexpr std::string_view kUnits = "smhd";
  constexpr uint64_t kSeconds[] = {1, 60, 3600, 86'400};
  constexpr uint64_t kCountMax = 100'000;
  const size_t unit = text.empty() ? std::string_view::npos : kUnits.find(text.back());
  if (unit == std::string_view::npos) return std::nullopt;
  const auto count = info_number(text.substr(0, text.size() - 1));
  if (!count || *count == 0 || *count > kCountMax) return std::nullopt;
  return std::chrono::seconds(*count * kSeconds[unit]);
}

class BackupCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.required_text("to", &directory_,
                        "the archive: a directory, which is made if it is missing");
    flags.toggle("follow", &follow_,
                 "keep archiving committed writes until the process is stopped");
    flags.text("keep", &keep_,
               "remove what is not needed to restore this much of the past, such as 36h or 7d;\n"
               "      default: remove nothing");
    flags.text("snapshot_every", &snapshot_every_, "with --follow: the time between two snapshots");
    flags.number("deadline", &deadline_s_, 1, 86'400,
                 "seconds in which a snapshot must be downloaded");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const auto keep = parse_age(keep_);
    const auto every = parse_age(snapshot_every_);
    if (!every || (!keep && !keep_.empty())) {
      console.err(
          fmt::format("raftkv-cli: backup: --{} takes a time such as 30m, 6h or 7d, not '{}'\n",
                      every ? "keep" : "snapshot_every", every ? keep_ : snapshot_every_));
      return kExitUsage;
    }
    const auto outcome =
        execute(console, {.nodes = nodes,
                          .directory = directory_,
                          .follow = follow_,
                          .snapshot_every = *every,
                          .keep = keep,
                          .retry_timeout = std::chrono::milliseconds(common.timeout_ms),
                          .snapshot_time_max = std::chrono::seconds(deadline_s_),
                          .progress = {},
                          .notify = {}});
    if (outcome) {
      print(console, common.json, *outcome);
    } else if (common.json) {
      console.out(dump({{"ok", false}, {"error", outcome.error()}}));
    } else {
      console.err(fmt::format("raftkv-cli backup: {}\n", outcome.error()));
    }
    return outcome ? kExitOk : kExitFailed;
  }

 private:
  static std::expected<BackupOutcome, std::string> execute(const Console& console,
                                                           BackupPlan plan) {
    ProgressLine line(console);
    if (!plan.follow)
      plan.progress = {line.of("keys saved by the node"), line.of("bytes downloaded")};
    plan.notify = [&console](const std::string& text) { console.err(text + "\n"); };
    return run_backup(plan);
  }

  void print(const Console& console, bool json, const BackupOutcome& outcome) const {
    if (json) {
      return console.out(dump({{"ok", true},
                               {"keys", outcome.keys},
                               {"snapshot_index", outcome.snapshot_index},
                               {"index", outcome.index},
                               {"removed_files", outcome.removed_files}}));
    }
    console.out(fmt::format("{}: keys={} snapshot_index={} index={} removed_files={}\n", directory_,
                            outcome.keys, outcome.snapshot_index, outcome.index,
                            outcome.removed_files));
  }

  std::string directory_;
  bool follow_ = false;
  std::string keep_;
  int64_t deadline_s_ = 3600;
  std::string snapshot_every_ = "6h";
};

}  // namespace

std::unique_ptr<CliCommand> make_backup_command() {
  return std::make_unique<BackupCommand>();
}

}  // namespace raftkv::client
