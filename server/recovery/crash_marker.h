// Remembers which command a node was applying when its process ended. The file `applying` of the
// data directory is mapped into memory, so the kernel keeps its content however the process ends.
// It is written only while the node applies what its log held at the start, because a command that
// ends the process will end it there again.
#pragma once

#include <cstdint>
#include <expected>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "raft/log_reader.h"
#include "raft/node.h"
#include "server/replica/apply/command_position.h"

namespace raftkv::server {

class CrashMarker {
 public:
  static constexpr char kFile[] = "applying";

  // The error is one line for the operator.
  static std::expected<CrashMarker, std::string> open(const std::string& data_dir);
  ~CrashMarker();
  CrashMarker(CrashMarker&& other) noexcept;
  CrashMarker& operator=(CrashMarker&& other) noexcept;

  // The command during which the last process ended, and how many processes in a row ended there.
  struct Death {
    CommandPosition command;
    uint64_t times = 0;
    std::vector<CommandPosition> skipped{};  // what earlier starts were told to skip, oldest first
  };
  const std::optional<Death>& death() const { return death_; }
  // Whether `named` has a command of this entry within which a process ended last, or for which
  // accept_skipping() was called. So a mistyped number skips nothing. The other commands of the
  // entry count, too: other nodes may have ended there, and an entry is applied only as a whole.
  bool may_skip_in(raft::Index entry, const std::vector<CommandPosition>& named) const;
  void accept_skipping(const CommandPosition& command);
  // Valid as long as the record exists.
  ApplyProgress* progress() const;

 private:
  struct Page;
  CrashMarker(Page* page, std::optional<Death> death) : page_(page), death_(std::move(death)) {}

  Page* page_;
  std::optional<Death> death_;
};

// A message for the operator: which command it was, and what to do.
std::string describe(const CrashMarker::Death& death, const raft::LogReader& log,
                     const raft::RecoveredState& restored);

// Returns `wanted` if the log has such a command after the snapshot from which the node starts, and
// if the record allows it. Else returns nothing. `named`: all commands of the flag. `notice` says
// what the flag does.
std::optional<CommandPosition> command_to_skip(const CommandPosition& wanted,
                                            const std::vector<CommandPosition>& named,
                                            CrashMarker& record, const raft::LogReader& log,
                                            const raft::RecoveredState& restored,
                                            std::string& notice);

}  // namespace raftkv::server
