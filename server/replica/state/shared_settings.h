// Settings that apply to the whole cluster. They are replicated state other than keys, so they stay
// the same when another node leads, restarts or joins.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/command/config/shared_setting.h"
#include "storage/data/access_meter.h"
#include "storage/data/keyspace.h"
#include "storage/data/undo_log.h"
#include "storage/snapshot/snapshot_part.h"

namespace raftkv::server {

class SharedSettings final : public storage::SnapshotPart, public SharedSettingValues {
 public:
  static constexpr std::string_view kName = "settings";
  std::string_view name() const override { return kName; }
  void begin_scan(Take take) override { take(encode()); }
  bool advance_scan(size_t) override { return false; }
  void abandon_scan() override {}

  // Call this before a change. A rollback restores the values, and lets `meter` follow them.
  void record_change(data::UndoLog& undo, data::AccessMeter& meter);

  // The error says what is wrong with the bytes.
  static Result<SharedSettings> decode(std::string_view bytes);
  // Equal on two replicas if their settings are equal. Zero if all settings have their defaults.
  data::Keyspace::Digest digest() const;

 private:
  std::string encode() const;
};

}  // namespace raftkv::server
