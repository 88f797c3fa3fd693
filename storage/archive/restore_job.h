// What raftkv-cli restore, backup list and backup verify ask of raftkv-server, which has the state
// machine. raftkv-cli parses its flags into this struct, and the server receives the same struct.
// The encoding is internal, and may change in any release.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::storage {

struct RestoreJob {
  // The server's first argument, which the encoded fields follow.
  static constexpr std::string_view kFlag = "--restore";
  static constexpr std::string_view kNewest = "newest";
  static constexpr std::string_view kOtherRelease =
      "raftkv-cli and raftkv-server are of different releases; install both from the same release";

  // Whether the server's first argument announces a job, in the encoding of any release.
  static bool is_flag(std::string_view argument) {
    return argument.starts_with(kFlag) || argument.starts_with("--list_backup=");
  }
  // Returns the server's arguments: kFlag, and `name=value` for each field.
  std::vector<std::string> encode() const;
  // Omitted fields keep their defaults. Empty for the encoding of another release.
  static std::optional<RestoreJob> decode(std::span<const std::string> arguments);

  std::string from{};  // a backup location, one archive in it, or a data directory
  std::string out{};
  // At most one of these two may be given.
  std::string until{kNewest};  // or a time as the user wrote it
  int64_t before_index = 0;
  uint32_t shard = 0;   // the only one to restore; 0: all
  std::string slots{};  // with `shard`: the slots that it owns now; empty: those in its archive
  std::string cluster_id{};  // empty: the only one that the archives or the time allow
  bool only_plans = false;   // prints the plan for the whole cluster, and writes no file
  bool only_lists = false;   // prints what can be restored, and writes no file
  bool json = false;
};

}  // namespace raftkv::storage
