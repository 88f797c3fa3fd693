// compare: the type, value and TTL of every key, in a Redis and in the cluster.
#include <nlohmann/json.hpp>

#include "base/error.h"
#include "client/cli/commands.h"
#include "client/cli/migrate/live/comparer.h"
#include "client/cli/migrate/live/reporter.h"
#include "client/cli/migrate/source/source_flags.h"

namespace raftkv::client {
namespace {

class CompareCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    source_flags_.declare(flags, /*required=*/true);
    skip_.declare_for_keys(flags);
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    Reporter reporter(console, "compare");
    const auto source = source_flags_.options();
    if (!source) return reporter.fail(source.error().text, kExitUsage);
    const auto found = compare(nodes, *source, reporter);
    if (!found) return reporter.fail(found.error().text);
    if (common.json) {
      const nlohmann::json object = {{"equal", found->differences.empty()},
                                     {"keys", found->keys},
                                     {"changing", found->changing},
                                     {"late_ttls", found->late_ttls},
                                     {"lagging_groups", found->lagging_groups},
                                     {"skipped", found->skipped},
                                     {"differences", found->differences}};
      reporter.result(object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
    } else {
      reporter.result(found->text());
    }
    return found->differences.empty() ? kExitOk : kExitFailed;
  }

 private:
  Result<Verification> compare(const std::vector<Address>& nodes,
                               const RedisSource::Options& source, Reporter& reporter) {
    RAFTKV_TRY(open_shards(source));
    auto targets = RAFTKV_TRY(Target::open_all(nodes, source.timeout));
    Verification all;
    for (Target& target : targets) {
      auto shards = RAFTKV_TRY(target.own_sources(open_shards(source)));
      const auto import = target.import();
      if (!import) return std::unexpected(target.labeled(import.error().text));
      if (*import) skip_.merge((*import)->progress.skip);
      const auto found = verify(shards, target, skip_, reporter);
      if (!found) return std::unexpected(target.labeled(found.error().text));
      all.add(*found);
    }
    return all;
  }

  SourceFlags source_flags_;
  SkipRules skip_;
};

}  // namespace

std::unique_ptr<CliCommand> make_compare_command() {
  return std::make_unique<CompareCommand>();
}

}  // namespace raftkv::client
