// A part of the replicated state that is not a key, such as the sessions of RAFT.ONCE. Snapshots
// contain it as well. It is written in small pieces, like the keys, and the file has it as it was
// when the snapshot began.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::storage {

class SnapshotPart {
 public:
  using Take = std::function<void(std::string_view bytes)>;

  virtual ~SnapshotPart() = default;

  virtual std::string_view name() const = 0;  // no other part of the snapshot has it
  // Begins to write the current state. `take` is called with the next bytes of it, in pieces of any
  // size: by advance_scan(), and just before a change to something that is not written yet.
  virtual void begin_scan(Take take) = 0;
  // Writes about `steps` more small records. False when everything is written.
  virtual bool advance_scan(size_t steps) = 0;
  // Stops writing. Does nothing if no scan was begun.
  virtual void abandon_scan() = 0;
  // The code of function libraries. It is not among the bytes of the part, because the file has it
  // where a stock Redis expects it.
  using Code = std::shared_ptr<const std::string>;
  virtual std::vector<Code> library_codes() const { return {}; }
};

// The bytes of each part in a file, by the part's name.
using SnapshotParts = std::map<std::string, std::string, std::less<>>;

}  // namespace raftkv::storage
