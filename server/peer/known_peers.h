// The members that this node has met, kept in its data directory. So the node notices a member
// whose directory was wiped, even after a restart.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/error.h"

namespace raftkv::server {

struct KnownPeer {
  uint64_t incarnation = 0;  // of its data directory
  std::string mark{};        // Member::mark: the same id with another mark is another node

  friend bool operator==(const KnownPeer&, const KnownPeer&) = default;
};

// The file is written under another name, synced and renamed, so it is always complete. Changes are
// rare: a member is met for the first time, or removed.
class KnownPeers {
 public:
  static constexpr char kFile[] = "peers";

  // Reads `<data_dir>/peers`; without that file no peers are known. The directory exists and is
  // locked by this process. The error is one line for the operator.
  static Result<KnownPeers> open(const std::string& data_dir);

  const std::map<uint64_t, KnownPeer>& all() const { return peers_; }  // by node id

  // Each of these functions writes the file before it returns. After an error (a full disk) the
  // change stays in memory, and is written with the next change. The error is one line for the
  // operator.
  Result<> learn(uint64_t id, const KnownPeer& peer);
  Result<> forget(uint64_t id);

 private:
  explicit KnownPeers(std::string data_dir) : data_dir_(std::move(data_dir)) {}
  Result<> write();

  std::string data_dir_;
  std::map<uint64_t, KnownPeer> peers_;
  bool unwritten_ = false;  // an earlier write failed
};

}  // namespace raftkv::server
