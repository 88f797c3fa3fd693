// The scripts that EVALSHA finds: replicated state other than keys. The scripts of SCRIPT LOAD stay
// until SCRIPT FLUSH. Of the scripts that came with EVAL, only the last ones are kept.
//
// Its content depends only on the earlier calls, so all replicas agree.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "storage/data/keyspace.h"
#include "storage/data/undo_log.h"
#include "storage/snapshot/snapshot_part.h"

namespace raftkv::server {

class ScriptTable final : public storage::SnapshotPart {
 public:
  // How many scripts that came with EVAL are kept.
  static constexpr size_t kEvaluatedMax = 500;
  using Source = std::shared_ptr<const std::string>;

  ScriptTable() = default;
  ScriptTable(ScriptTable&&) = default;
  ScriptTable& operator=(ScriptTable&&) = default;

  // While `undo` is recording, each change adds a record to it, which refers to this object.
  void set_undo_log(data::UndoLog* undo) { undo_ = undo; }

  // Finds a script by its SHA-1 in lower case; null if it is not known.
  Source find(std::string_view sha) const;
  // Returns the SHA-1. `kept`: the script stays until clear(). Otherwise the last kEvaluatedMax
  // stay.
  std::string add(std::string_view source, bool kept);
  void clear();

  size_t count() const { return scripts_.size(); }
  size_t bytes() const { return bytes_; }
  // Grows when add() removes the oldest script. For statistics: it is not replicated state.
  uint64_t evictions() const { return evictions_; }

  static constexpr std::string_view kName = "scripts";
  std::string_view name() const override { return kName; }
  void begin_scan(Take take) override;
  bool advance_scan(size_t steps) override;
  void abandon_scan() override;

  // The error says what is wrong with the bytes.
  static Result<ScriptTable> decode(std::string_view bytes);
  // Equal on two replicas if their tables are.
  data::Keyspace::Digest digest() const;

 private:
  struct Script {
    Source source;
    uint64_t order = 0;  // counts the scripts that came with EVAL; 0: it stays until clear()
  };
  using Scripts = std::map<std::string, Script, std::less<>>;

  // put() and remove() leave no record in the undo log.
  void put(std::string sha, Script script);
  Script remove(std::string_view sha);
  void forget(std::string sha);

  Scripts scripts_;  // by SHA-1
  std::map<uint64_t, std::string> evaluated_;
  uint64_t last_order_ = 0;
  size_t bytes_ = 0;
  uint64_t evictions_ = 0;
  data::UndoLog* undo_ = nullptr;

  // What the snapshot scan still has to write.
  Take scan_sink_;
  std::vector<Script> unscanned_;
};

}  // namespace raftkv::server
