// import: writes the data of an RDB file or of a running Redis to the cluster.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "client/cli/commands.h"
#include "client/cli/fastest_first.h"
#include "client/cli/info_text.h"
#include "client/cli/migrate/import.h"
#include "client/cli/password.h"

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

// A cluster that is a cache accepts all keys, and evicts some of them if they do not fit.
ImportOutcome minding_evictions(const ImportPlan& plan, const auto& import) {
  ClusterClient client(plan.nodes, plan.client);
  const auto evicted = [&client] {
    const Result info = client.command({"INFO", "stats"}, Retry::kRead);
    return info ? InfoText(info->text).number("evicted_keys") : std::nullopt;
  };
  const auto before = evicted();
  ImportOutcome outcome = import();
  if (!before || !outcome.error.empty()) return outcome;
  if (const auto after = evicted(); after > before) {
    outcome.error = fmt::format("the cluster has evicted {} keys meanwhile: raise --maxmemory",
                                *after - *before);
  }
  return outcome;
}

class ImportCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.optional_argument("file", &file_,
                            "the RDB file: a dump of Redis or Valkey, or a snapshot");
    flags.text(
        "from", &from_,
        "host:port or rediss://host:port of a running Redis (2.8 or later) or Valkey, instead\n"
        "      of a file");
    flags.text("from_user", &source_.user, "the ACL user for that Redis");
    flags.text("from_password_file", &from_password_file_,
               "a file whose first line is the password of that Redis. Without it the environment\n"
               "      variable RAFTKV_FROM_PASSWORD counts");
    from_tls_.declare(flags);
    flags.toggle("one_shard", &source_.one_shard,
                 "that Redis is one master of a Redis Cluster: import the keys that it has");
    flags.toggle("replace", &plan_.replace, "overwrite keys that the cluster has already");
    flags.toggle(
        "skip-unsupported", &plan_.skip_unsupported,
        "leave out keys that RaftKV can't hold, and functions that can't be read or loaded");
    flags.number("pipeline", &plan_.pipeline, 1, 100'000, "keys sent without waiting in between");
    flags.number("patience_s", &patience_s_, 1, 3600,
                 "stop when nothing has succeeded for so many seconds");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    if (const std::string problem = read_source_flags(); !problem.empty()) {
      console.err(fmt::format("raftkv-cli import: {}\nSee: raftkv-cli help import\n", problem));
      return kExitUsage;
    }
    plan_.nodes = fastest_first(nodes, std::chrono::milliseconds(common.timeout_ms));
    plan_.client.command_timeout = std::chrono::milliseconds(common.timeout_ms);
    plan_.patience = std::chrono::seconds(patience_s_);
    source_.patience = plan_.patience;
    return from_.empty() ? from_file(console, common.json) : from_redis(console, common.json);
  }

 private:
  // Returns what is wrong with the flags, or an empty text.
  std::string read_source_flags() {
    if (file_.empty() == from_.empty()) return "give either an RDB file or --from HOST:PORT";
    if (file_.contains("://")) return "give a URL with --from";
    const auto url = from_tls_.read_urls(from_);
    if (!url) return "--from: " + url.error();
    from_ = url->addresses;
    if (from_.empty()) return "";
    const auto address = parse_address(from_);
    if (!address) return "--from: " + address.error();
    const auto password = find_password(from_password_file_, {"RAFTKV_FROM_PASSWORD"});
    if (!password) {
      return fmt::format("--from_password_file {}: {}", from_password_file_, password.error());
    }
    auto tls = from_tls_.options();
    if (!tls) return tls.error();
    source_.tls = std::move(*tls);
    source_.address = *address;
    if (!url->user.empty()) source_.user = url->user;
    source_.password = url->password.empty() ? *password : url->password;
    return "";
  }

  int from_file(const Console& console, bool json) const {
    const auto check = check_import(file_);
    if (!check) return refuse(console, json, check.error());
    if (!check->unsupported.empty() && !plan_.skip_unsupported) {
      return refuse(
          console, json,
          fmt::format("{} has data that RaftKV can't hold: {}. --skip-unsupported leaves it out",
                      file_, check->unsupported));
    }
    if (!check->unsupported.empty() && !json) {
      console.err(fmt::format("raftkv-cli import: left out: {}\n", check->unsupported));
    }
    const ImportOutcome outcome = minding_evictions(
        plan_, [&] { return import_file(file_, plan_, progress_line(console, check->keys)); });
    clear_progress_line(console);
    return conclude(console, json, outcome, "importing the file again is safe");
  }

  int from_redis(const Console& console, bool json) const {
    auto source = RedisSource::open(source_);
    if (!source) return refuse(console, json, source.error());
    uint64_t all = 0;
    for (const auto& [database, keys] : source->databases()) all += keys;
    const ImportOutcome outcome = minding_evictions(
        plan_, [&] { return import_live(*source, plan_, progress_line(console, all)); });
    clear_progress_line(console);
    if (!outcome.libraries_unread.empty()) {
      console.err(
          fmt::format("raftkv-cli import: left out: functions: {}\n", outcome.libraries_unread));
    }
    if (const std::string keys = outcome.unsupported.text(); !keys.empty()) {
      console.err(fmt::format("raftkv-cli import: left out: {}\n", keys));
    }
    return conclude(console, json, outcome, "importing again is safe");
  }

  int refuse(const Console& console, bool json, std::string error) const {
    ImportOutcome nothing;
    nothing.error = std::move(error);
    return conclude(console, json, nothing, "nothing was sent");
  }

  int conclude(const Console& console, bool json, const ImportOutcome& outcome,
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
          outcome.doubt ? "the last keys sent may or may not be there; " : "", advice));
      return outcome.doubt ? kExitUnknown : kExitFailed;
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

  std::string file_;
  std::string from_;
  std::string from_password_file_;
  TlsFlags from_tls_{"from_"};
  RedisSource::Options source_;
  ImportPlan plan_;
  int64_t patience_s_ = 30;
};

}  // namespace

std::unique_ptr<CliCommand> make_import_command() {
  return std::make_unique<ImportCommand>();
}

}  // namespace raftkv::client
