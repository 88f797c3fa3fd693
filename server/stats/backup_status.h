// What the cluster knows about its backups, for INFO and for findings.
#pragma once

#include <algorithm>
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
  uint64_t problem_age_s = 0;                // for how long it has reported problems
  std::optional<uint64_t> window_s{};        // the age of the oldest moment that can be restored
  std::optional<uint64_t> continuous_s{};    // the age of the moment after the newest gap
  uint64_t gaps = 0;
  // The age of the newest moment within the retention period that can no longer be restored.
  std::optional<uint64_t> lost_age_s{};

  bool has_lasting_problem() const { return max_age_s != 0 && problem_age_s > max_age_s; }
  bool is_late() const { return max_age_s != 0 && (!age_s || *age_s > max_age_s); }
  bool is_failing() const {
    return is_late() || !failure.empty() || lost_age_s || has_lasting_problem();
  }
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
  // The backup that reaches furthest back; null if there is none.
  const BackupStatus* longest() const {
    const auto found = std::ranges::max_element(all, {}, &BackupStatus::window_s);
    return found == all.end() || !found->window_s ? nullptr : &*found;
  }
};

}  // namespace raftkv::server
