// Applies the replication stream of one shard to the cluster, and advances the shard's position.
//
// A write is replayed if that gives the same result as at the source. Otherwise its keys become
// stale, and so do those of each later write that uses a stale or skipped key. A stale key is
// dumped at the source together with the replication offset. Its value is written when the stream
// has been applied up to exactly this offset, so no write is lost or applied twice.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "client/migrate/migration.h"
#include "client/migrate/replay_rule.h"
#include "client/migrate/source/key_reader.h"
#include "resp/request_parser.h"

namespace raftkv::client {

class StreamApplier {
 public:
  // `of_several`: there are other shards.
  StreamApplier(LiveMigration& migration, Shard& shard, bool of_several);

  // True if receive() should be called before apply_some().
  bool wants_bytes() const;
  // Takes the next bytes of the stream.
  Result<> receive(std::string_view bytes);
  // Commits a batch of writes or of values. False if there was nothing to do.
  Result<bool> apply_some();
  // Why this stream can't be applied alongside those of other shards, so that a new full copy is
  // needed; empty if it can.
  const std::string& unreplayable() const { return unreplayable_; }

 private:
  using Action = ReplayRule::Action;

  struct Write {
    std::vector<std::string> words;
    ReplayRule rule{};
    uint32_t database = 0;
    uint64_t end_offset = 0;
    bool in_transaction = false;  // EXEC is yet to come
    bool by_value = false;        // it is not replayed
  };
  struct Value {
    DatabaseKey key;
    RedisSource::Dump dump;
  };

  void add_write(std::vector<std::string> words);
  size_t batch_size() const;
  Result<> commit_writes(size_t count);
  bool lighten_batch(size_t count);
  std::optional<size_t> add_to_batch(const Write& write);
  bool is_wanted(const Write& write);
  bool is_listed(const std::string& name) const;
  RecopyRule recopy_rule_of(const Write& write) const;
  void mark_stale(const Write& write, const std::vector<KeyReader::KeyArgument>& keys);
  void follow_database_command(const Write& write);
  void dump_stale_keys();
  Result<> commit_values();
  Progress::Position& position() const { return migration_.progress().positions[shard_name_]; }

  LiveMigration& migration_;
  const std::string shard_name_;
  const SlotSet slots_;  // of the source's shard
  const bool is_one_of_several_shards_;
  const SourceTraits traits_;
  KeyReader source_;
  std::string unreplayable_;

  resp::RequestParser parser_;
  std::string input_;
  Write last_parsed_;  // without its words
  std::deque<Write> writes_;
  // Adapts to the cost of the writes. A batch has at least one write or transaction.
  size_t batch_writes_max_ = 16;

  std::deque<Value> values_;  // by offset; they wait until the position has reached it
  Clock::time_point next_dump_at_;
};

}  // namespace raftkv::client
