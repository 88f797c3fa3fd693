// The settings of snapshots: when they are taken, how fast, and how much of the log stays.
#include "server/settings/setting_field.h"

namespace raftkv::server {
namespace {

using Kind = SettingSpec::Kind;
using Change = SettingSpec::Change;

constexpr SettingSpec kSnapshotSettings[] = {
    {.name = "snapshot_log_bytes",
     .kind = Kind::kBytes,
     .default_value = "1GiB",
     .unit = "bytes",
     .min = 64 * kKiB,
     .max = 1024 * kGiB,
     .or_zero = true,
     .field = FIELD(replica.snapshots.limits.log_bytes),
     .meaning =
         "Once entries of this size were applied since the last snapshot, the node takes the next "
         "one and compacts the log. The first snapshot of a new node comes earlier, and at another "
         "time on each node, so that they don't write at once. 0: the size does not matter."},
    {.name = "snapshot_entries",
     .default_value = "0",
     .unit = "entries",
     .max = 1'000'000'000'000,
     .field = FIELD(replica.snapshots.limits.log_entries),
     .meaning =
         "Once this number of entries was applied since the last snapshot, the node takes the "
         "next one. 0: only their size matters."},
    {.name = "snapshot_apply_s",
     .default_value = "30",
     .unit = "s",
     .max = 86'400,
     .scale = 1'000'000,
     .field = FIELD(replica.snapshots.limits.apply_us),
     .meaning = "Once the entries since the last snapshot have taken this long to apply, the node "
                "takes the next one. This bounds the replay at a start. 0, or both settings above "
                "0: the time does not matter."},
    {.name = "flush_keep_s",
     .default_value = "86400",
     .unit = "s",
     .max = 365 * 86'400,
     .scale = 1'000'000,
     .change = Change::kAtOnce,
     .field = FIELD(flush_keep_us),
     .meaning =
         "For how long the node keeps the data from before a `FLUSHALL` or `FLUSHDB` on its "
         "disk, so that a mistake can be undone. 0: it keeps none, and removes what it has."},
    {.name = "log_tail_entries",
     .default_value = "100000",
     .unit = "entries",
     .max = 1'000'000'000,
     .field = FIELD(replica.snapshots.limits.tail_entries),
     .meaning = "How many entries before a snapshot stay in the log, for followers that are a "
                "little behind."},
    {.name = "log_tail_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .unit = "bytes",
     .max = 64 * kGiB,
     .field = FIELD(replica.snapshots.limits.tail_bytes),
     .meaning = "Largest size of the entries that stay in the log before a snapshot."},
    {.name = "snapshot_rate_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .unit = "bytes/s",
     .min = 64 * kKiB,
     .max = 1024 * kGiB,
     .or_zero = true,
     .field = FIELD(snapshot_rate_bytes),
     .meaning = "Speed at which snapshots are sent to other nodes. 0: no limit."},
    {.name = "snapshot_write_bytes",
     .kind = Kind::kBytes,
     .default_value = "64MiB",
     .unit = "bytes/s",
     .min = 64 * kKiB,
     .max = 1024 * kGiB,
     .or_zero = true,
     .field = FIELD(replica.snapshots.job.writer.bytes_per_second_max),
     .meaning = "Highest speed at which a snapshot is written, counted before compression, so that "
                "neither clients nor the log's syncs wait for it. A dataset that would be written "
                "within a minute at this speed is written more slowly: in a minute, or at 16 "
                "MiB/s. Parts that writes to the dataset have to wait for are written faster. 0: "
                "as fast as the disk allows."},
};

}  // namespace

std::span<const SettingSpec> snapshot_settings() {
  return kSnapshotSettings;
}

}  // namespace raftkv::server
