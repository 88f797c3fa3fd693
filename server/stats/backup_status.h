// What the cluster knows about its backups, for INFO and for findings.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace raftkv::server {

struct BackupStatus {
  std::string location;
  uint64_t max_age_s = 0;                    // 0: the backup may get old
  std::optional<uint64_t> age_s{};           // of the newest moment that can be restored, if any
  std::optional<uint64_t> verified_age_s{};  // since the last verification that has succeeded
  std::string problem{};                     // what the archiver has reported last; may be empty
  std::string failure{};                     // why the last verification has failed, if it has

  bool is_late() const { return max_age_s != 0 && (!age_s || *age_s > max_age_s); }
  bool is_failing() const { return is_late() || !failure.empty(); }
};

struct BackupsStatus {
  int64_t first_unix_s = 0;         // when the first backup was set up; 0: never
  std::vector<BackupStatus> all{};  // by location

  // The smallest value of one of the ages, such as &BackupStatus::age_s.
  std::optional<uint64_t> newest(std::optional<uint64_t> BackupStatus::* age) const {
    std::optional<uint64_t> smallest;
    for (const BackupStatus& backup : all) {
      if (backup.*age && (!smallest || backup.*age < smallest)) smallest = backup.*age;
    }
    return smallest;
  }
};

}  // namespace raftkv::server
