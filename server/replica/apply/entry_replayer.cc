#include "server/replica/apply/entry_replayer.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <variant>

#include "server/command/core/pattern_results.h"
#include "server/replica/format/flush.h"

namespace raftkv::server {
namespace {

std::string_view payload_of(const raft::Entry& entry) {
  return entry.payload ? std::string_view(*entry.payload) : "";
}

}  // namespace

Result<> EntryReplayer::replay_commands(const raft::Entry& entry) {
  reader_.reset(payload_of(entry));
  prefetcher_.begin(payload_of(entry));
  state_.set_replay_inputs({.time_us = entry.time_us, .seed = entry.index});  // until a stamp
  for (CommandPosition position{.index = entry.index}; !reader_.done();) {
    KeyListener* listener = observer_.begin_record();
    switch (reader_.next()) {
      case PayloadReader::Record::kReplayInputs:
        state_.set_replay_inputs(reader_.replay_inputs());
        break;
      case PayloadReader::Record::kExpiry:
        state_.expire(reader_.expiry_limit(), listener);
        break;
      case PayloadReader::Record::kCommand:
        ++position.ordinal;
        RAFTKV_TRY(replay_command(position, listener));
        break;
      case PayloadReader::Record::kMessage:
        observer_.on_message(reader_.message());
        break;
      case PayloadReader::Record::kCutoff:
        observer_.on_cutoff(reader_.cutoff());
        break;
    }
    observer_.end_record();
  }
  return {};
}

Result<> EntryReplayer::replay_command(CommandPosition position, KeyListener* listener) {
  prefetcher_.next();
  if (!observer_.begin_command(position)) [[unlikely]] {
    state_.skip_write();
    return {};
  }
  const CommandSpec* spec = CommandTable::instance().resolve(reader_.args());
  if (spec == nullptr || !spec->is_data()) [[unlikely]] {
    return std::unexpected("the log contains the command '" + std::string(reader_.args()[0]) +
                           "', which this release does not support");
  }
  if (spec->is_write()) replay_write(*spec, listener);
  return {};
}

void EntryReplayer::replay_write(const CommandSpec& spec, KeyListener* listener) {
  // As in Item::run_write(), a migration's flush does not count.
  const CommandSpec* flushes =
      state_.in_import_mode() ? nullptr : find_flush_command(spec, reader_.args());
  const size_t keys = flushes != nullptr ? state_.databases().size() : 0;
  resp::ReplyWriter reply(discarded_reply_);
  PatternResults logged(reader_.pattern_results());
  state_.run_write(spec, reader_.args(), reader_.database(), logged, reply, {.listener = listener});
  discarded_reply_.clear();
  if (flushes != nullptr && state_.databases().size() != keys)
    observer_.on_flush(*flushes, keys - state_.databases().size());
}

InternalEntry EntryReplayer::replay_internal(const raft::Entry& entry) {
  static_assert(std::variant_size_v<InternalEntry> == 5, "does the new kind change the state?");
  const InternalEntry what = decode_internal_entry(payload_of(entry));
  if (const auto* reset = std::get_if<ClockReset>(&what)) {
    state_.databases().set_unix_epoch(reset->unix_epoch);
  } else if (const auto* upgrade = std::get_if<Upgrade>(&what)) {
    state_.databases().set_cluster_version(std::max(state_.cluster_version(), upgrade->version));
  }
  return what;
}

}  // namespace raftkv::server
