// Turns the replication stream of one shard into batches, and advances the shard's position.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "client/cli/migrate/live/migration.h"
#include "resp/request_parser.h"

namespace raftkv::client {

class StreamApplier {
 public:
  // `position` belongs to the migration's progress. `of_several`: there are other shards.
  StreamApplier(Migration& migration, Progress::Position& position, bool of_several)
      : migration_(migration), position_(position), is_one_of_several_shards_(of_several) {}

  // Takes the next bytes of the stream. A transaction is applied when it is complete.
  OrError<> apply_bytes(std::string_view bytes);
  // The name of a command that can't be applied alongside the streams of other shards, so that a
  // new full copy is needed; empty if there was none.
  const std::string& unsupported_command() const { return unsupported_command_; }

 private:
  OrError<> apply_atomic_unit();

  Migration& migration_;
  Progress::Position& position_;
  const bool is_one_of_several_shards_;
  resp::RequestParser parser_;
  std::string input_;
  // A single command or a transaction, as far as it has arrived.
  std::vector<std::vector<std::string>> atomic_unit_;
  size_t unit_bytes_ = 0;
  std::string unsupported_command_;
};

}  // namespace raftkv::client
