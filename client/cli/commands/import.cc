// import: writes the data of RDB files to the cluster.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "base/plural.h"
#include "client/admin/fastest_first.h"
#include "client/changes/stream_parts.h"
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
    flags.arguments(
        "file", &files_,
        "an RDB file: a Redis or Valkey dump, a RaftKV snapshot, or a file exported from a shard");
    flags.texts(
        "match", &patterns_,
        "import only the keys that match this pattern, as in SCAN, and no function libraries");
    flags.number("database", &database_, 0, INT32_MAX,
                 "import only the keys of this database, and no function libraries");
    flags.toggle("replace", &plan_.replace, "overwrite keys that already exist in the cluster");
    flags.toggle("dry_run", &plan_.dry_run,
                 "show what --replace would overwrite, without changing anything");
    flags.toggle("skip_unsupported", &plan_.skip_unsupported,
                 "skip keys that RaftKV does not support, and functions that cannot be loaded");
    flags.number("pipeline", &plan_.pipeline, 1, 100'000, "number of keys to send per pipeline");
    flags.number("patience_s", &stall_timeout_s_, 1, 3600,
                 "stop if no write succeeds for this many seconds");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    for (const std::string& pattern : patterns_) {
      const auto glob = Glob::compile(pattern);
      if (!glob) return report_usage_error(console, common, "--match: " + glob.error().text);
      plan_.filter.patterns.push_back(*glob);
    }
    if (database_ >= 0) plan_.filter.database = database_;
    plan_.nodes = fastest_first(nodes, common.timeout());
    plan_.client.command_timeout = common.timeout();
    plan_.stall_timeout = std::chrono::seconds(stall_timeout_s_);
    return from_files(console, common);
  }

 private:
  int from_files(const Console& console, const CommonFlags& common) {
    const bool json = common.json;
    const auto check = check_import(files_, plan_.filter);
    if (!check) return refuse(console, json, check.error().text);
    if (check->keys == 0 && !plan_.filter.selects_all())
      return refuse(console, json, "--match and --database select none of the keys in these files");
    for (const ImportFile& file : check->files) {
      if (file.is_aof_base) {
        console.err(fmt::format(
            "raftkv-cli import: warning: {} is the base file of an AOF, and does not include the "
            "writes in the .incr.aof files next to it. To import those writes too, load the AOF "
            "into Redis, run SAVE, and import the resulting dump.rdb\n",
            file.path));
      }
      if (file.has_change_rules) spare_change_streams(console, file);
      if (!file.warning.empty())
        console.err(fmt::format("raftkv-cli import: warning: {}: {}\n", file.path, file.warning));
      if (file.unsupported.empty()) continue;
      if (!plan_.skip_unsupported) {
        return refuse(console, json,
                      fmt::format("{} contains data that RaftKV does not support: {}. Use "
                                  "--skip_unsupported to skip it",
                                  file.path, file.unsupported));
      }
      if (!json) console.err(fmt::format("raftkv-cli import: skipped: {}\n", file.unsupported));
    }
    if (check->missing_slots != 0) {
      console.err(
          fmt::format("raftkv-cli import: the specified files do not cover {}, whose keys are in "
                      "the files of other shards\n",
                      plural(check->missing_slots, "slot")));
    }
    const auto shards =
        find_shards(plan_.nodes, common.shard, std::chrono::seconds(stall_timeout_s_));
    if (!shards) return refuse(console, json, shards.error().text);
    const ImportOutcome outcome =
        import_files(check->files, *shards, plan_, progress_line(console, check->keys));
    clear_progress_line(console);
    if (!plan_.dry_run)
      return report_outcome(console, json, outcome, "It is safe to run the import again.");
    return outcome.error.empty() ? preview(console, json, outcome)
                                 : refuse(console, json, outcome.error);
  }

  // If the rules cannot be read, the cluster itself refuses to overwrite its streams.
  void spare_change_streams(const Console& console, const ImportFile& file) {
    if (auto cluster = ClusterAdmin::open(plan_.nodes, plan_.client.command_timeout))
      plan_.active_rules = read_rule_map(*cluster).value_or(RuleMap()).rules;
    console.err(fmt::format(
        "raftkv-cli import: warning: {} contains change streams. Those that are active in the "
        "cluster are skipped. Any others are imported without their rules; to resume them, run "
        "'raftkv-cli changes create' with the same names after the import\n",
        file.path));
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
    const char* const fate = plan_.replace ? "overwritten" : "left unchanged";
    std::string text = fmt::format("Of {} to import, {} would be {}", plural(outcome.keys, "key"),
                                   outcome.existing, fate);
    if (outcome.existing != 0) text += ": " + join(outcome.some_existing, outcome.existing);
    if (!libraries.empty())
      text += fmt::format(".\nThese function libraries would be {}: {}", fate,
                          join(libraries, libraries.size()));
    if (outcome.may_evict)
      text +=
          ".\n"
          "If the keys do not fit within maxmemory, other keys would be evicted according to "
          "maxmemory-policy";
    console.out(text + ".\nNothing was changed.\n");
    return kExitOk;
  }

  int refuse(const Console& console, bool json, std::string error) const {
    ImportOutcome nothing;
    nothing.error = std::move(error);
    return report_outcome(console, json, nothing, "Nothing was sent to the cluster.");
  }

  int report_outcome(const Console& console, bool json, const ImportOutcome& outcome,
                     std::string_view advice) const {
    for (const std::string& refused : outcome.libraries_refused) {
      console.err(fmt::format("raftkv-cli import: skipped: {}\n", refused));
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
          "raftkv-cli import: {}\n"
          "{} imported. {}{}\n",
          outcome.error, plural(outcome.imported, "key"),
          outcome.outcome_unknown ? "The last keys sent may or may not have been written. " : "",
          advice));
      return outcome.outcome_unknown ? kExitUnknown : kExitFailed;
    }
    if (outcome.existing != 0) {
      console.err(fmt::format(
          "raftkv-cli import: skipped {} already in the cluster with a different value ({}); use "
          "--replace to overwrite\n",
          plural(outcome.existing, "key"), join(outcome.some_existing, outcome.existing)));
    }
    if (const auto& names = outcome.libraries_existing; !names.empty()) {
      console.err(fmt::format(
          "raftkv-cli import: skipped {} function {} already in the cluster with different code "
          "({}); use --replace to overwrite\n",
          names.size(), names.size() == 1 ? "library" : "libraries", join(names, names.size())));
    }
    return conflicts ? kExitFailed : kExitOk;
  }

  std::vector<std::string> files_;
  std::vector<std::string> patterns_;
  int64_t database_ = -1;  // -1: all
  ImportPlan plan_;
  int64_t stall_timeout_s_ = 30;
};

}  // namespace

CliCommandSpecs import_commands() {
  return {
      {"import", "import keys from RDB files",
       "Checks the whole file first, and sends nothing if it contains unsupported data. Keys\n"
       "that already exist with another value or TTL are reported and left unchanged, unless you\n"
       "specify --replace. Identical keys count as imported.",
       make_command<ImportCommand>},
  };
}

}  // namespace raftkv::client
