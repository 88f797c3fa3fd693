// A batch of writes as bytes: the payload of a log entry of kind kCommands.
//
//   batch   := record*
//   record  := command | stamp | expiry | message | cutoff
//   command := varint head, [varint database], string per argument, [string pattern results]
//   head    := argc (>= 1), plus 2^32 if the database is not 0, plus 2^33 if there are results
//   string  := varint length, bytes
//   stamp   := 0, 0, 1, varint time_us, varint seed, varint writes
//   expiry  := 0, 0, 2, varint limit
//   message := 0, 0, 3, varint 1 for SPUBLISH or else 0, string channel, string text  (version 4)
//   cutoff  := 0, 0, 4, varint term, varint proxy, varint connection                  (version 4)
//
// Commands are stored as they were received, the name first. An entry is applied as a whole, so a
// transaction or a script is just a run of commands. Each record of the log has a checksum, so a
// payload that can't be parsed means a bug and aborts the process.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/core/command.h"

namespace raftkv::server {

// What a write depends on besides its arguments and the data. It holds for the commands after it.
// Its record in the log is called a stamp.
struct ReplayInputs {
  uint64_t time_us = 0;  // on the log's clock
  // The random numbers of a write follow from the seed, and from the count of logged writes.
  uint64_t seed = 0;
  uint64_t writes = 0;

  data::TimeMs time_ms() const { return static_cast<data::TimeMs>(time_us / 1000); }
};

// A message that was published through a sidecar proxy.
struct LoggedMessage {
  bool to_shard = false;
  std::string_view channel{};
  std::string_view text{};
};

// Forbids subscribers of sidecar proxies to resume from an earlier position.
struct SubscriberCutoff {
  uint64_t term = 0;
  // The proxy's key. If it is 0, connection 0 stands for the subscribers that have not had a link
  // in this term, and connection 1 for all subscribers.
  uint64_t proxy = 0;
  uint64_t connection = 0;
};

// `pattern_results`: see PatternResults.
void append_command(std::string& out, Args args, uint32_t database,
                    std::string_view pattern_results = {});
void append_replay_inputs(std::string& out, const ReplayInputs& replay_inputs);
// The record deletes up to `limit` keys and fields that have expired at the time of the last stamp.
void append_expiry(std::string& out, uint64_t limit);
void append_message(std::string& out, const LoggedMessage& message);
void append_cutoff(std::string& out, const SubscriberCutoff& cutoff);

// Returns an upper bound for the bytes that append_command() adds, without pattern results.
size_t encoded_size(Args args);

class PayloadReader {
 public:
  explicit PayloadReader(std::string_view bytes) : rest_(bytes) {}

  // Begins to read other bytes. Its buffers are kept.
  void reset(std::string_view bytes) { rest_ = bytes; }
  bool done() const { return rest_.empty(); }

  enum class Record : uint8_t { kCommand, kReplayInputs, kExpiry, kMessage, kCutoff };
  // Reads a record. The functions below return its content, until the next call.
  Record next();

  // The arguments point into the payload.
  Args args() const { return args_; }
  uint32_t database() const { return database_; }
  std::string_view pattern_results() const { return pattern_results_; }
  const ReplayInputs& replay_inputs() const { return replay_inputs_; }
  uint64_t expiry_limit() const { return expiry_limit_; }
  LoggedMessage message() const { return {to_shard_, args_[0], args_[1]}; }
  const SubscriberCutoff& cutoff() const { return cutoff_; }

  // Reads a record that must be a command.
  Args next_command();

 private:
  uint64_t varint();
  std::string_view string();
  void read_command(uint64_t head);

  std::string_view rest_;
  uint32_t database_ = 0;
  bool to_shard_ = false;
  std::vector<std::string_view> args_;
  std::string_view pattern_results_;
  ReplayInputs replay_inputs_;
  uint64_t expiry_limit_ = 0;
  SubscriberCutoff cutoff_;
};

// Calls visit(spec, args, database) for each command that this release knows.
template <typename Visit>
void for_each_command(std::string_view payload, Visit visit) {
  PayloadReader reader(payload);
  while (!reader.done()) {
    if (reader.next() != PayloadReader::Record::kCommand) continue;
    const CommandSpec* spec = CommandTable::instance().resolve(reader.args());
    if (spec != nullptr) visit(*spec, reader.args(), reader.database());
  }
}

}  // namespace raftkv::server
