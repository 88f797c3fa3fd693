// The crash marker: records which command a node was applying when it crashed, to find poison
// commands. The file `applying` of the data directory is mapped into memory, so the kernel keeps
// its content however the process exits. It is written only while the node applies what its log
// held at the start, because a poison command crashes the process again during that replay.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "raft/log_reader.h"
#include "raft/node.h"
#include "server/replica/format/command_position.h"

namespace raftkv::server {

class CrashMarker {
 public:
  static constexpr char kFile[] = "applying";

  // The error is one line for the operator.
  static Result<CrashMarker> open(const std::string& data_dir);
  ~CrashMarker();
  CrashMarker(CrashMarker&& other) noexcept;
  CrashMarker& operator=(CrashMarker&& other) noexcept;

  // The command in which the previous process crashed, and the number of consecutive crashes there.
  struct Crash {
    CommandPosition command;
    uint64_t times = 0;
    std::vector<CommandPosition> skipped_earlier{};  // by --skip_command, oldest first
  };
  const std::optional<Crash>& crash() const { return crash_; }
  // True if `named` has a command of `entry` in which the last crash happened, or for which
  // accept_skipping() was called. So a mistyped number skips nothing. The other commands of the
  // entry count, too: other nodes may have crashed there, and an entry is applied only as a whole.
  bool may_skip_in(raft::Index entry, const std::vector<CommandPosition>& named) const;
  void accept_skipping(const CommandPosition& command);
  // Where the replica notes the command that it is applying. Valid as long as this object exists.
  ApplyProgress* progress() const;

 private:
  struct Page;
  CrashMarker(Page* page, std::optional<Crash> crash) : page_(page), crash_(std::move(crash)) {}

  Page* page_;
  std::optional<Crash> crash_;
};

// A message for the operator: which command it was, and what to do.
std::string describe(const CrashMarker::Crash& crash, const raft::LogReader& log,
                     const raft::RecoveredState& recovered);

// Validates one command of --skip_command. Returns `wanted` if the log has it after the snapshot
// from which the node starts, and `record.may_skip_in()` allows it; else nullopt. `named`: all
// commands of the flag. `notice` gets a line for the operator about the outcome.
std::optional<CommandPosition> command_to_skip(const CommandPosition& wanted,
                                               const std::vector<CommandPosition>& named,
                                               CrashMarker& record, const raft::LogReader& log,
                                               const raft::RecoveredState& recovered,
                                               std::string& notice);

}  // namespace raftkv::server
