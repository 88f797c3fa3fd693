#include "server/recovery/start_decision.h"

namespace raftkv::server {
namespace {

StartDecision decide_import(const StartFacts& facts, bool from_aof) {
  using enum StartDecision::Action;
  if (from_aof && facts.aof_is_in_use) return {kRefuseRunningRedis, true};
  return {facts.content == StartFacts::Content::kUnusable ? kRefuseUnusable : kImport, from_aof};
}

StartDecision decide_first_start(const StartFacts& facts) {
  using enum StartDecision::Action;
  using enum StartFacts::File;
  const bool has_dump = facts.dump != kAbsent;
  const bool has_aof = facts.aof != kAbsent && facts.appendonly.value_or(!has_dump);
  if (!has_dump && !has_aof) return {kServe};
  // An interrupted import resumes with the file that the operator has chosen.
  if (facts.choice == StartFacts::Choice::kImport && facts.dump == kChanged &&
      (facts.aof == kKnown || facts.aof == kPlaceholder)) {
    return decide_import(facts, false);
  }
  if (facts.node == StartFacts::Node::kLost) return {kRefuseLostDirectory, has_aof};
  if (has_aof && !facts.appendonly) return {kRefuseUnknownAppendonly, true};
  if (has_aof && facts.aof == kPlaceholder) return {kRefusePlaceholder, true};
  return decide_import(facts, has_aof);
}

}  // namespace

StartDecision decide_start(const StartFacts& facts) {
  using enum StartDecision::Action;
  using enum StartFacts::File;
  using enum StartFacts::Node;
  if (facts.node == kNew || facts.node == kLost) return decide_first_start(facts);
  const bool has_aof = facts.appendonly.value_or(false) && facts.aof != kAbsent;
  const bool aof_differs = has_aof && (facts.aof == kChanged || facts.aof == kSkipped);
  // Somebody has restored a copy of a running node's files. Its data can come only from a new dump.
  const bool has_answer = facts.choice == StartFacts::Choice::kKeep ||
                          (facts.choice == StartFacts::Choice::kImport && facts.dump == kChanged);
  if (has_aof && facts.placeholder_is_foreign && facts.node == kSingle && !has_answer)
    return {kRefusePlaceholder, true};
  if (facts.choice == StartFacts::Choice::kImport && facts.node != kClustered &&
      (aof_differs || facts.dump != kAbsent)) {
    return decide_import(facts, aof_differs);
  }
  if (!aof_differs && facts.dump != kChanged) return {kServe};
  if (facts.node != kSingle || facts.choice == StartFacts::Choice::kKeep)
    return {kServeAndDisregard, aof_differs};
  // With append-only files, Redis would ignore a changed dump, so that dump may be outdated. So may
  // append-only files that this node has skipped.
  const bool may_be_outdated = has_aof && facts.aof != kChanged;
  if (facts.has_unsaved_writes || may_be_outdated || facts.content == StartFacts::Content::kEmpty)
    return {kRefuseConflict, aof_differs};
  return decide_import(facts, aof_differs);
}

}  // namespace raftkv::server
