#include "client/cli/migrate/live/stream_applier.h"

#include <algorithm>
#include <initializer_list>

#include "client/cli/migrate/live/slices.h"

namespace raftkv::client {
namespace {

// A replicated command or MULTI above this size is split over several batches, so that each fits
// into a log entry. It is then not applied atomically.
constexpr size_t kAtomicUnitBytesMax = size_t{4} << 20;

bool is_any_of(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::any_of(names, [name](std::string_view one) { return is_word(name, one); });
}

// True for replicated commands that are skipped. FUNCTION is one: copy_functions() copies those.
bool changes_no_key(std::string_view name) {
  return is_any_of(
      name, {"MULTI", "EXEC", "PING", "REPLCONF", "PUBLISH", "SPUBLISH", "SCRIPT", "FUNCTION"});
}

// True for commands that can't be replayed from one shard of several. A flush would delete the
// other shards' keys. A slot migration deletes a key in one replication stream and creates it in
// another, in unknown order.
bool concerns_other_shards(std::string_view name) {
  return is_any_of(name, {"FLUSHALL", "FLUSHDB", "RESTORE-ASKING", "TRIMSLOTS", "CLUSTER"});
}

}  // namespace

OrError<> StreamApplier::apply_bytes(std::string_view bytes) {
  input_ += bytes;
  std::string_view rest = input_;
  while (unsupported_command_.empty()) {
    const resp::ParseStatus status = parser_.parse(rest);
    if (status == resp::ParseStatus::kNeedMore) break;
    if (status == resp::ParseStatus::kError) {
      return std::unexpected("the replication stream can't be read: " + parser_.error());
    }
    rest.remove_prefix(parser_.consumed());
    unit_bytes_ += parser_.consumed();
    if (status == resp::ParseStatus::kRequest) {
      const std::vector<std::string_view>& args = parser_.args();
      atomic_unit_.emplace_back(args.begin(), args.end());
      if (is_one_of_several_shards_ && concerns_other_shards(args[0]))
        unsupported_command_ = args[0];
    }
    const bool open = !atomic_unit_.empty() && is_word(atomic_unit_.front()[0], "MULTI") &&
                      !is_word(atomic_unit_.back()[0], "EXEC");
    if (open || !unsupported_command_.empty()) continue;
    if (auto applied = apply_atomic_unit(); !applied) return applied;
  }
  input_.erase(0, input_.size() - rest.size());
  return {};
}

OrError<> StreamApplier::apply_atomic_unit() {
  uint32_t database = position_.database;
  uint64_t emitted = 0;
  const Emit emit = [&](Words command) {
    if (++emitted <= position_.commands_done) return;  // by an earlier run
    position_.commands_done = emitted;
    migration_.add(database, command);
    if (unit_bytes_ > kAtomicUnitBytesMax && migration_.writer().is_full()) migration_.send();
  };
  for (const std::vector<std::string>& command : atomic_unit_) {
    if (is_word(command[0], "SELECT")) {
      database = static_cast<uint32_t>(info_number(command.back()).value_or(UINT32_MAX));
    } else if (!changes_no_key(command[0])) {
      const std::vector<std::string_view> words(command.begin(), command.end());
      if (auto done = emit_write(words, emit); !done) return done;
      migration_.count_writes(1);
    }
  }
  position_.offset += unit_bytes_;
  position_.database = database;
  position_.commands_done = 0;
  atomic_unit_.clear();
  unit_bytes_ = 0;
  if (migration_.writer().is_full()) migration_.send();
  return {};
}

}  // namespace raftkv::client
