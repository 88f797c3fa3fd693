#include "client/shards/mover_loop.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <thread>
#include <utility>

#include "base/check.h"
#include "base/parse_number.h"
#include "base/plural.h"
#include "client/shards/core/mover.h"
#include "client/shards/slot_copier.h"

namespace raftkv::client {
namespace {

static_assert(kMoverSilence >= 3 * kHeartbeatInterval);

Result<size_t> max_entry_bytes(ShardAdmin& shard) {
  const std::string text = RAFTKV_TRY(shard.setting("max_entry_bytes"));
  if (size_t bytes = 0; parse_number(text, bytes)) return bytes;
  return shard.error("returned an invalid value for max_entry_bytes");
}

class MoverLoop {
 public:
  MoverLoop(ClusterAdmin& cluster, const MoverOptions& options, Reporter& reporter)
      : cluster_(cluster), options_(options), reporter_(reporter) {
    take_reports();
  }

  const MoverObservation& observe() {
    if (copier_) {
      seen_.link.behind_bytes = link_->writes().unread();
      seen_.link.replication_id = link_->replication_id();
      seen_.link.offset = copier_->offset();
    }
    seen_.now = monotonic_ms();
    return seen_;
  }

  void perform(const MoverAction& action) {
    // The interval of a poll, or the backoff before another attempt: the machine has no clock.
    std::this_thread::sleep_for(action.delay);
    if (!action.progress.empty()) reporter_.progress(action.progress);
    if (!action.warning.empty()) reporter_.warn(action.warning);
    seen_.began_at = monotonic_ms();
    seen_.result = execute(action);
    // Only after reads, because the copies would lengthen a pause.
    using enum MoverAction::Kind;
    if (action.kind == kRead || action.kind == kFind || action.kind == kReadAll) take_reports();
  }

 private:
  ShardAdmin& shard(uint32_t number) { return cluster_.shards().at(number).value(); }

  void take_reports() {
    for (const auto& [number, admin] : cluster_.shards()) {
      if (admin) seen_.reports.insert_or_assign(number, admin->report());
    }
  }

  Result<int64_t> execute(const MoverAction& action) {
    using enum MoverAction::Kind;
    switch (action.kind) {
      case kFind:
        RAFTKV_TRY(cluster_.serving(action.shard));
        [[fallthrough]];
      case kRead:
        RAFTKV_TRY(shard(action.shard).refresh());
        return 0;
      case kReadAll:
        RAFTKV_TRY(cluster_.refresh());
        return 0;
      case kCall:
        return call(action);
      case kCopySnapshot:
        RAFTKV_TRY(copy_snapshot(action.move, action.token));
        return 0;
      case kCatchUp:
        seen_.link.caught_up = RAFTKV_TRY(copier_.value().catch_up());
        return 0;
      case kCallLeader:
        return call_leader(action);
      case kFinalBatch:
        RAFTKV_TRY(copier_.value().finish_at(action.offset));
        return 0;
      case kCloseLink:
        close_link();
        return 0;
      case kDone:
        break;
    }
    die("an action was requested from a finished state machine");
  }

  Result<> copy_snapshot(const SlotMove& move, const std::string& token) {
    RAFTKV_CHECK(!writer_, "the mover already has a link");
    const ShardAdmin& source = shard(move.from);
    const Address leader = source.nodes().front();
    writer_.emplace(shard(move.to).nodes(), std::chrono::seconds(options_.patience_s), token);
    const size_t entry_bytes = RAFTKV_TRY(max_entry_bytes(shard(move.to)));
    RAFTKV_TRY(link_.emplace().start(leader, move.slots, options_.spool_dir));
    copier_.emplace(*link_, *writer_, entry_bytes);
    const uint64_t expected = static_cast<uint64_t>(source.report().keys) * move.slots.size() /
                              std::max<size_t>(source.record().owned().size(), 1);
    const std::string label = move_text(move);
    reporter_.progress(label + "  waiting for a snapshot");
    seen_.link.keys = RAFTKV_TRY(copier_->copy_snapshot([&](uint64_t copied) {
      reporter_.progress(fmt::format("{}  copying {}%, {}", label,
                                     copied * 100 / std::max(expected, copied + 1),
                                     plural(copied, "key")));
    }));
    RAFTKV_TRY(writer_->drain());
    auto connection = Connection::connect(leader, Clock::now() + source.timeout());
    if (!connection) return source.error("is unreachable: " + connection.error().text);
    leader_.emplace(*std::move(connection));
    return {};
  }

  Result<int64_t> call(const MoverAction& action) {
    const Reply reply =
        RAFTKV_TRY(shard(action.shard).client().command(action.command, Retry::kSafe));
    return reply.integer;
  }

  Result<int64_t> call_leader(const MoverAction& action) {
    leader_.value().append(action.command);
    const auto reply =
        leader_->receive(Clock::now() + action.pause + shard(action.shard).timeout());
    if (!reply) return make_error(ErrorCode::kOutcomeUnknown, reply.error().text);
    if (reply->is_error()) return make_error(ErrorCode::kErrorReply, reply->text);
    return reply->integer;
  }

  void close_link() {
    leader_.reset();
    copier_.reset();
    link_.reset();
    seen_.link = {.out_of_room = writer_.value().is_out_of_room()};
    writer_.reset();
  }

  ClusterAdmin& cluster_;
  const MoverOptions& options_;
  Reporter& reporter_;
  MoverObservation seen_;
  // From kCopySnapshot to kCloseLink.
  std::optional<BatchWriter> writer_;
  std::optional<SlotLink> link_;
  std::optional<SlotCopier> copier_;
  std::optional<Connection> leader_;
};

}  // namespace

Result<> run_mover_loop(const std::function<Result<MoverAction>(const MoverObservation&)>& next,
                        ClusterAdmin& cluster, const MoverOptions& options, Reporter& reporter) {
  for (MoverLoop loop(cluster, options, reporter);;) {
    const MoverAction action = RAFTKV_TRY(next(loop.observe()));
    if (action.kind == MoverAction::Kind::kDone) return {};
    loop.perform(action);
  }
}

}  // namespace raftkv::client
