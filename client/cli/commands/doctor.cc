// doctor: what is wrong with the cluster, and what to do.
#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "client/admin/diagnosis.h"
#include "client/admin/known_error.h"
#include "client/changes/stream_parts.h"
#include "client/cli/commands/commands.h"

namespace raftkv::client {
namespace {

using Json = nlohmann::json;

constexpr int kExitNoNodeAnswered = 2;

std::string no_answer_reason(const ClusterStatus& status) {
  std::string text;
  std::string advice;
  for (const NodeStatus& node : status.nodes) {
    text +=
        fmt::format("{}{}: {}", text.empty() ? "" : "; ", node.address.to_string(),
                    node.up() ? "the node's release does not support RAFT.FINDINGS" : node.error);
    const KnownError* known_error = node.known_error;
    if (known_error == nullptr || advice.find(known_error->advice) != std::string::npos) continue;
    advice += fmt::format("\n{}", known_error->advice);
  }
  return text + ")" + advice;
}

std::string json_of(const Diagnosis& diagnosis) {
  Json findings = Json::array();
  for (const Finding& finding : diagnosis.findings) {
    findings.push_back({{"severity", finding.severity},
                        {"rule", finding.name()},
                        {"node", finding.node},
                        {"what", finding.what},
                        {"advice", finding.advice}});
    if (!finding.shards.empty()) findings.back()["shards"] = finding.shards;
  }
  const Json object = {{"well", diagnosis.is_healthy()},
                       {"summary", diagnosis.summary},
                       {"findings", std::move(findings)}};
  return object.dump(2, ' ', false, Json::error_handler_t::replace) + "\n";
}

std::string diagnosis_text(const Diagnosis& diagnosis) {
  std::string text = diagnosis.summary.empty() ? "" : diagnosis.summary + "\n";
  for (const Finding& finding : diagnosis.findings) {
    text += fmt::format("{}{}: {}\n", text.empty() ? "" : "\n", finding.severity,
                        finding_text(finding));
    if (!finding.advice.empty()) text += finding.advice + "\n";
  }
  return text;
}

// No node knows the change stream rules of other shards. Reading them needs RAFT.SHARD STATE.
void add_missing_parts(const std::vector<ProbedShard>& shards, std::chrono::milliseconds timeout,
                       Diagnosis& diagnosis) {
  if (shards.size() < 2 || !std::ranges::all_of(shards, &ProbedShard::serves)) return;
  std::vector<Finding>& all = diagnosis.findings;
  auto cluster = ClusterAdmin::open(shards.front().nodes, timeout);
  if (!cluster) {
    all.push_back({"note", Rule::kChangeStream, 0,
                   "Change streams were not checked for missing parts: " + cluster.error().text,
                   ""});
    return;
  }
  for (const auto& [what, advice] :
       find_missing_parts(*cluster).value_or(std::vector<MissingParts>())) {
    all.insert(std::ranges::find(all, "note", &Finding::severity),
               {"warning", Rule::kChangeStream, 0, what, advice});
    diagnosis.summary.clear();
  }
}

class DoctorCommand : public CliCommand {
 public:
  void declare(Flags&) override {}
  bool takes_shard() const override { return true; }
  std::chrono::milliseconds default_timeout() const override { return 2 * kNodeTimeout; }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const auto timeout = common.timeout();
    const std::vector<ProbedShard> shards = ClusterProbe(nodes, common.shard).ask(timeout);
    if (shards.empty()) return report_error(console, common, no_such_shard(common.shard));
    const ClusterStatus& status = shards.front().status;
    const bool answered = std::ranges::any_of(shards, [](const ProbedShard& shard) {
      return best_informed_node(shard.status) != nullptr;
    });
    const bool names_shards =
        shards.size() > 1 || (shards.front().is_one_of_several && shards.front().has_not_joined());
    auto diagnosis =
        names_shards && answered ? std::optional(diagnose_shards(shards)) : diagnose(status);
    if (!diagnosis) {
      console.err(fmt::format("raftkv-cli doctor: could not query any node ({}\n",
                              no_answer_reason(status)));
      return kExitNoNodeAnswered;
    }
    add_missing_parts(shards, timeout, *diagnosis);
    console.out(common.json ? json_of(*diagnosis) : diagnosis_text(*diagnosis));
    return diagnosis->is_healthy() ? kExitOk : kExitFailed;
  }
};

}  // namespace

CliCommandSpecs doctor_commands() {
  return {
      {"doctor", "diagnose problems in the cluster and suggest fixes",
       "Queries every node. Exits with code 0 if the cluster is healthy (notes do not count as\n"
       "problems), 1 if there is a warning or an error, and 2 if no node could be queried.",
       make_command<DoctorCommand>},
  };
}

}  // namespace raftkv::client
