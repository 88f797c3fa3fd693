#include "client/shards/core/import_abort.h"

#include <utility>

#include "base/check.h"

namespace raftkv::client {

Result<MoverAction> ImportAbort::next(const MoverObservation& seen) {
  using enum State;
  const ShardRecord& target = seen.record(target_);
  switch (std::exchange(state_, kEnded)) {
    case kNew:
      if (target.importing.empty()) return MoverAction();
      slots_ = target.importing;
      epoch_ = target.import_epoch;
      source_ = target.topology.slots.at(slots_.ranges()[0].first).shard;
      return enter(kFindSource, {.kind = MoverAction::Kind::kFind, .shard = source_});
    case kFindSource:
      RAFTKV_TRY(seen.result);
      // A higher epoch may be that of a later move, which must go on.
      if (!seen.report(source_).has_epoch(slots_, epoch_)) return teach_target(seen);
      return enter(kRaiseEpoch, call_shard(source_, {"FENCE", slots_.text()}));
    case kRaiseEpoch:
      raised_ = without_value(seen.reply_to(source_, "FENCE"));
      return enter(kReadEpoch, read_shard(source_));
    case kReadEpoch:
      RAFTKV_TRY(seen.result);
      // FENCE also fails if the handoff has overtaken it.
      if (seen.report(source_).has_epoch(slots_, epoch_)) RAFTKV_TRY(raised_);
      return teach_target(seen);
    case kTeachTarget:
      RAFTKV_TRY(seen.reply_to(target_, "LEARN"));
      waiting_since_ = seen.now;
      return enter(kAwaitEnd, read_shard(target_));
    case kAwaitEnd: {
      RAFTKV_TRY(seen.result);
      if (target.import_epoch != epoch_ || target.importing != slots_) return MoverAction();
      const ShardWait wait{timeout_,
                           "has not been notified of a slot handoff; check that the shards can "
                           "reach each other's peer ports"};
      const MoverAction poll = RAFTKV_TRY(poll_shard(seen, target_, waiting_since_, wait));
      return enter(kAwaitEnd, poll);
    }
    case kEnded:
      break;
  }
  die("an import abort was advanced after it ended");
}

MoverAction ImportAbort::enter(State state, MoverAction action) {
  state_ = state;
  return action;
}

MoverAction ImportAbort::teach_target(const MoverObservation& seen) {
  return enter(State::kTeachTarget,
               call_shard(target_, {"LEARN", seen.record(source_).topology.encode()}));
}

}  // namespace raftkv::client
