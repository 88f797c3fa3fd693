#include "server/replica/format/summary_codec.h"

#include <algorithm>
#include <utility>

#include "base/wire.h"

namespace raftkv::server {
namespace {

constexpr uint64_t ShardSummary::* kSummaryNumbers[] = {
    &ShardSummary::spare_nodes,      &ShardSummary::keys,     &ShardSummary::memory_bytes,
    &ShardSummary::memory_max_bytes, &ShardSummary::commands, &ShardSummary::cluster_version,
    &ShardSummary::supported_version};
constexpr std::optional<uint64_t> ShardSummary::* kSummaryAges[] = {&ShardSummary::backup_age_s,
                                                                    &ShardSummary::backup_window_s};

}  // namespace

std::string encode_summary(const std::optional<ShardSummary>& summary) {
  std::string out;
  if (!summary) return out;
  put_byte(out, std::to_underlying(summary->severity));
  put_text(out, summary->problem.substr(0, ShardSummary::kTextBytesMax));
  for (const auto number : kSummaryNumbers) put_varint(out, *summary.*number);
  for (const auto age : kSummaryAges) put_varint(out, *summary.*age ? *(*summary.*age) + 1 : 0);
  put_byte(out, summary->refuses_imports ? 1 : 0);
  put_varint(out, summary->backup_locations.size());
  for (const std::string& location : summary->backup_locations)
    put_text(out, location.substr(0, ShardSummary::kTextBytesMax));
  put_varint(out, summary->unavailable.size());
  for (const auto& [id, health] : summary->unavailable) {
    put_varint(out, id);
    put_byte(out, std::to_underlying(health));
  }
  if (summary->has_slot_conflict) put_byte(out, 1);  // releases before 1.2 ignore it
  return out;
}

std::optional<ShardSummary> decode_summary(std::string_view bytes) {
  WireReader in(bytes);
  ShardSummary summary;
  summary.severity = std::min(static_cast<Severity>(in.byte("severity")), Severity::kError);
  summary.problem = in.text("problem");
  for (const auto number : kSummaryNumbers) summary.*number = in.varint("number");
  for (const auto age : kSummaryAges) {
    if (const uint64_t stored = in.varint("age")) summary.*age = stored - 1;
  }
  summary.refuses_imports = in.byte("flag") != 0;
  for (uint64_t count = in.varint("count"); count > 0 && !in.failed(); --count)
    summary.backup_locations.emplace_back(in.text("location"));
  for (uint64_t count = in.varint("count"); count > 0 && !in.failed(); --count) {
    NodeHealth& health = summary.unavailable[in.varint("id")];
    health = std::min(static_cast<NodeHealth>(in.byte("health")), NodeHealth::kUnknown);
  }
  summary.has_slot_conflict = !in.rest().empty() && in.byte("conflict flag") != 0;
  if (in.failed()) return std::nullopt;
  return summary;
}

}  // namespace raftkv::server
