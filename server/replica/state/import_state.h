// Import mode (RAFT.IMPORT) as replicated state: who may write keys, and that writer's progress. So
// a failover neither loses nor repeats a batch.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/command/admin/import_command.h"
#include "storage/data/keyspace.h"
#include "storage/snapshot/snapshot_part.h"

namespace raftkv::server {

class ImportState final : public storage::SnapshotPart {
 public:
  static constexpr std::string_view kName = "import";
  std::string_view name() const override { return kName; }
  void begin_scan(Take take) override { take(encode()); }
  bool advance_scan(size_t) override { return false; }
  void abandon_scan() override {}

  bool active() const { return !values_.token.empty(); }
  const std::string& source() const { return values_.source; }  // empty unless active()
  const std::string& token() const { return values_.token; }
  const std::string& progress() const { return values_.progress; }
  // The time since the last batch, by the log's clock; 0 unless active().
  data::TimeMs idle_ms(data::TimeMs now) const {
    return active() ? std::max<data::TimeMs>(now - values_.changed_ms, 0) : 0;
  }

  // Executes a RAFT.IMPORT subcommand. Ignores the commands inside APPLY: they follow in the log,
  // if the batch was accepted. `empty`: the cluster has no key and no library.
  void run(StateOperation operation, DataContext& context, bool empty);
  // An import of another shard's slots begins and ends by ShardState.
  void begin_for_slots(DataContext& context, std::string_view token, std::string source);
  void end_for_slots(DataContext& context) { change(context, {}); }

  // The error says what is wrong with the bytes.
  static Result<ImportState> decode(std::string_view bytes);
  // Equal on two replicas if their states are equal. Zero unless active().
  data::Keyspace::Digest digest() const;

 private:
  struct Values {
    std::string token{};  // identifies the importing client (the "writer")
    std::string source{};
    uint64_t sequence = 0;  // of the writer's last batch
    data::TimeMs changed_ms = 0;
    std::string progress{};  // has a meaning only for the writer
  };

  void begin(DataContext& context, bool empty);
  void apply(DataContext& context);
  void end(DataContext& context);
  void reply_status(DataContext& context) const;
  bool is_writer_or_reply(DataContext& context, std::string_view token) const;
  void change(DataContext& context, Values values);
  std::string encode() const;

  Values values_;
};

}  // namespace raftkv::server
