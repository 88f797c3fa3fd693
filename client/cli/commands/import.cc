// import: writes the data of RDB files to the cluster.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "base/plural.h"
#include "client/admin/fastest_first.h"
#include "client/cli/commands/commands.h"
#include "client/cli/output/json_text.h"
#include "client/import/import.h"

namespace raftkv::client {
namespace {

std::string join(const std::vector<std::string>& names, uint64_t of) {
  std::string text;
  for (const std::string& name : names) text += (text.empty() ? "" : ", ") + name;
  return names.size() < of ? text + ", ..." : text;
}

ImportProgress progress_line(const Console& console, uint64_t all) {
  if (!console.err_is_terminal) return {};
  return [&console, all](uint64_t done) { console.err(fmt::format("\r{} of {} keys", done, all)); };
}

void clear_progress_line(const Console& console) {
  if (console.err_is_terminal) console.err("\r                                        \r");
}

class ImportCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.arguments("file", &files_,
                    "an RDB file: a dump of Redis or Valkey, a snapshot, or that of a shard");
    flags.toggle("replace", &plan_.replace, "overwrite keys that the cluster has already");
    flags.toggle("dry_run", &plan_.dry_run,
                 "show what --replace would overwrite, and change nothing");
    flags.toggle("skip_unsupported", &plan_.skip_unsupported,
                 "leave out keys that RaftKV can't hold, and functions that can't be loaded");
    flags.number("pipeline", &plan_.pipeline, 1, 100'000, "keys sent without waiting in between");
    flags.number("patience_s", &stall_timeout_s_, 1, 3600,
                 "stop when nothing has succeeded for this many seconds");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    plan_.nodes = fastest_first(nodes, common.timeout());
    plan_.client.command_timeout = common.timeout();
    plan_.stall_timeout = std::chrono::seconds(stall_timeout_s_);
    return from_files(console, common);
  }

 private:
  int from_files(const Console& console, const CommonFlags& common) const {
    const bool json = common.json;
    const auto check = check_import(files_);
    if (!check) return refuse(console, json, check.error().text);
    for (const ImportFile& file : check->files) {
      if (file.is_aof_base) {
        console.err(
            fmt::format("raftkv-cli import: warning: {} is the base of an append-only file, and "
                        "lacks the writes in the .incr.aof files beside it. To import those too, "
                        "start Redis on that directory, run SAVE, and import dump.rdb\n",
                        file.path));
      }
      if (file.unsupported.empty()) continue;
      if (!plan_.skip_unsupported) {
        return refuse(
            console, json,
            fmt::format("{} has data that RaftKV can't hold: {}. --skip_unsupported leaves it out",
                        file.path, file.unsupported));
      }
      if (!json) console.err(fmt::format("raftkv-cli import: left out: {}\n", file.unsupported));
    }
    if (check->missing_slots != 0) {
      console.err(
          fmt::format("raftkv-cli import: the keys of {} slots are in the files of other shards, "
                      "which are not given\n",
                      check->missing_slots));
    }
    const auto shards = find_shards(plan_.nodes, common.shard, common.timeout());
    if (!shards) return refuse(console, json, shards.error().text);
    const ImportOutcome outcome =
        import_files(check->files, *shards, plan_, progress_line(console, check->keys));
    clear_progress_line(console);
    if (!plan_.dry_run)
      return report_outcome(console, json, outcome, "importing the file again is safe");
    return outcome.error.empty() ? preview(console, json, outcome)
                                 : refuse(console, json, outcome.error);
  }

  int preview(const Console& console, bool json, const ImportOutcome& outcome) const {
    const auto& libraries = outcome.libraries_existing;
    if (json) {
      console.out(dump({{"ok", true},
                        {"dry_run", true},
                        {"keys", outcome.keys},
                        {"expired", outcome.expired},
                        {"existing", outcome.existing},
                        {"some_existing", outcome.some_existing},
                        {"libraries_existing", libraries},
                        {"may_evict", outcome.may_evict}}));
      return kExitOk;
    }
    const char* const fate = plan_.replace ? "overwritten" : "left alone";
    std::string text =
        fmt::format("Of {}, {} would be {}", plural(outcome.keys, "key"), outcome.existing, fate);
    if (outcome.existing != 0) text += ": " + join(outcome.some_existing, outcome.existing);
    if (!libraries.empty())
      text += fmt::format(".\nThese libraries would be {}: {}", fate,
                          join(libraries, libraries.size()));
    if (outcome.may_evict)
      text += ".\nIf the keys do not fit into maxmemory, the maxmemory-policy would evict others";
    console.out(text + ".\nNothing was changed.\n");
    return kExitOk;
  }

  int refuse(const Console& console, bool json, std::string error) const {
    ImportOutcome nothing;
    nothing.error = std::move(error);
    return report_outcome(console, json, nothing, "nothing was sent");
  }

  int report_outcome(const Console& console, bool json, const ImportOutcome& outcome,
                     std::string_view advice) const {
    for (const std::string& refused : outcome.libraries_refused) {
      console.err(fmt::format("raftkv-cli import: left out: {}\n", refused));
    }
    const bool conflicts = outcome.existing != 0 || !outcome.libraries_existing.empty();
    if (json) {
      const nlohmann::json object = {{"ok", outcome.error.empty() && !conflicts},
                                     {"keys", outcome.keys},
                                     {"imported", outcome.imported},
                                     {"expired", outcome.expired},
                                     {"existing", outcome.existing},
                                     {"libraries", outcome.libraries},
                                     {"bytes", outcome.bytes},
                                     {"elapsed_s", outcome.elapsed.count()},
                                     {"error", outcome.error}};
      console.out(object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n");
    } else if (outcome.error.empty()) {
      const std::string libraries =
          outcome.libraries == 0 ? "" : fmt::format(" libraries={}", outcome.libraries);
      console.out(fmt::format("keys={} imported={} expired={} existing={}{} elapsed={:.2f}s\n",
                              outcome.keys, outcome.imported, outcome.expired, outcome.existing,
                              libraries, outcome.elapsed.count()));
    }
    if (!outcome.error.empty()) {
      console.err(fmt::format(
          "raftkv-cli import: {}; {} keys were imported; {}{}\n", outcome.error, outcome.imported,
          outcome.outcome_unknown ? "the last keys sent may or may not be there; " : "", advice));
      return outcome.outcome_unknown ? kExitUnknown : kExitFailed;
    }
    if (outcome.existing != 0) {
      console.err(fmt::format(
          "raftkv-cli import: {} keys are there with another value and were left alone ({}); "
          "--replace overwrites them\n",
          outcome.existing, join(outcome.some_existing, outcome.existing)));
    }
    if (const auto& names = outcome.libraries_existing; !names.empty()) {
      console.err(fmt::format(
          "raftkv-cli import: {} libraries are there with other code and were left alone ({}); "
          "--replace overwrites them\n",
          names.size(), join(names, names.size())));
    }
    return conflicts ? kExitFailed : kExitOk;
  }

  std::vector<std::string> files_;
  ImportPlan plan_;
  int64_t stall_timeout_s_ = 30;
};

}  // namespace

CliCommandSpecs import_commands() {
  return {
      {"import", "import the keys of RDB files",
       "Checks the whole file first. If the cluster can't hold part of it, nothing is sent.\n"
       "Existing keys are left alone and counted, unless --replace is given.",
       make_command<ImportCommand>},
  };
}

}  // namespace raftkv::client
