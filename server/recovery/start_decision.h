// Decides whose data a node that replaces Redis starts with. It does no I/O. The rules are in
// docs/internals/redis-files.md.
#pragma once

#include <cstdint>
#include <optional>

namespace raftkv::server {

struct StartFacts {
  enum class Node : uint8_t {
    kNew,        // it has no data yet, or its import was interrupted
    kLost,       // it has had a data directory, which is missing now
    kUntracked,  // it has data, but no record of Redis's files, as after release 1.2
    kSingle,
    kClustered,  // it has or has had other members or shards
  };
  enum class File : uint8_t {
    kAbsent,
    kKnown,        // this node has written or imported it, or was told to disregard it
    kChanged,      // another program has written it
    kSkipped,      // append-only files that an earlier start left alone, because appendonly was off
    kPlaceholder,  // append-only files that a running or crashed node has invalidated
  };
  enum class Choice : uint8_t { kNone, kImport, kKeep };
  enum class Content : uint8_t { kUsable, kEmpty, kUnusable };

  Node node = Node::kNew;
  std::optional<bool> appendonly{};  // the directive, if it is given
  File dump = File::kAbsent;
  File aof = File::kAbsent;
  bool has_unsaved_writes = false;  // that are in no file which this node has written or imported
  bool aof_is_in_use = false;
  bool placeholder_is_foreign = false;  // it has replaced the files of this node's last stop
  Choice choice = Choice::kNone;        // the operator's answer to an earlier refusal
  // Of the file to import. Reading it is slow, so decide with kUsable first, and again afterwards.
  Content content = Content::kUsable;
};

struct StartDecision {
  enum class Action : uint8_t {
    kServe,
    kServeAndDisregard,  // the changed file, with a warning
    kImport,
    // All from here on refuse the start.
    kRefuseLostDirectory,
    kRefusePlaceholder,
    kRefuseUnknownAppendonly,
    kRefuseRunningRedis,
    kRefuseUnusable,
    kRefuseConflict,  // the operator must choose between the file and the node's own data
  };

  Action action = Action::kServe;
  bool concerns_aof = false;  // otherwise the dump

  bool refuses() const { return action >= Action::kRefuseLostDirectory; }
};

StartDecision decide_start(const StartFacts& facts);

}  // namespace raftkv::server
