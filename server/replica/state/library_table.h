// The function libraries: replicated state other than keys.
//
// A snapshot has their code where Redis's own files have it, so a stock Redis loads them as well.
// The snapshot's part has what else is known of them.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/replica/state/library_set.h"
#include "storage/data/keyspace.h"
#include "storage/data/undo_log.h"
#include "storage/snapshot/snapshot_part.h"

namespace raftkv::server {

class LibraryTable final : public storage::SnapshotPart {
 public:
  LibraryTable() = default;
  explicit LibraryTable(LibrarySet libraries) : libraries_(std::move(libraries)) {}

  // While `undo` is recording, each change adds a record to it, which refers to this object.
  void set_undo_log(data::UndoLog* undo) { undo_ = undo; }

  const LibrarySet& libraries() const { return libraries_; }
  // As in LibrarySet.
  void put(const LibraryRef& library);
  bool remove(std::string_view name);
  void clear();

  static constexpr std::string_view kName = "functions";
  std::string_view name() const override { return kName; }
  void begin_scan(Take take) override;
  bool advance_scan(size_t steps) override;
  void abandon_scan() override;
  std::vector<Code> library_codes() const override;

  // `codes`: in any order. The error says what is wrong with the bytes.
  static Result<LibraryTable> decode(std::string_view bytes, const std::vector<std::string>& codes);
  // Equal on two replicas if their libraries are.
  data::Keyspace::Digest digest() const;

 private:
  LibrarySet libraries_;
  data::UndoLog* undo_ = nullptr;
  // What the snapshot scan still has to write.
  Take scan_sink_;
  std::vector<LibraryRef> unscanned_;
};

}  // namespace raftkv::server
