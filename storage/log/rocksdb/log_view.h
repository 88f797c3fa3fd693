// Reads the log of a node from another process, without changing anything, even while the node
// runs. It shows the log as it was when it was opened.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/error.h"
#include "raft/types.h"

namespace raftkv::storage {

class RocksDatabase;

class LogView {
 public:
  // `path`: as for RocksLogStore. Errors are one line.
  static Result<std::unique_ptr<LogView>> open(const std::string& path);
  ~LogView();

  raft::Index first() const { return first_; }
  raft::Index last() const { return last_; }
  // Returns the stored commit index. It may lag, because a node stores it only with its next write.
  raft::Index committed() const { return committed_; }

  // Visits the entries from `from` to last(), until `visit` returns false.
  [[nodiscard]] Result<> read(raft::Index from,
                              const std::function<bool(const raft::Entry&)>& visit) const;

 private:
  LogView() = default;

  std::string path_;
  std::unique_ptr<RocksDatabase> database_;
  raft::Index first_ = 1;
  raft::Index last_ = 0;
  raft::Index committed_ = 0;
};

}  // namespace raftkv::storage
