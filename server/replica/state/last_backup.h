// The time up to which a backup has all writes. It is replicated state, so that every node knows
// it, also after a failover or a restart.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

#include "base/parse_number.h"
#include "storage/data/undo_log.h"
#include "storage/snapshot/snapshot_part.h"

namespace raftkv::server {

class LastBackup final : public storage::SnapshotPart {
 public:
  static constexpr std::string_view kName = "backup";
  std::string_view name() const override { return kName; }
  void begin_scan(Take take) override { take(time_us_ == 0 ? "" : std::to_string(time_us_)); }
  bool advance_scan(size_t) override { return false; }
  void abandon_scan() override {}
  // False if the bytes are not those of this part.
  [[nodiscard]] bool decode(std::string_view bytes) { return parse_number(bytes, time_us_); }

  // On the log's clock; 0: no backup was ever made.
  uint64_t time_us() const { return time_us_; }
  // Records a finished backup. The time never goes back, so of several backups the latest counts.
  void advance_to(uint64_t time_us, data::UndoLog& undo) {
    if (undo.needs_record()) undo.add([this, before = time_us_] { time_us_ = before; }, 0);
    time_us_ = std::max(time_us_, time_us);
  }

 private:
  uint64_t time_us_ = 0;
};

}  // namespace raftkv::server
