// Snapshots in files, read and written on libuv's thread pool.
#pragma once

#include <uv.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/peer/snapshot_io.h"

namespace raftkv::server {

// A file that is sent.
class FileSnapshotSource final : public SnapshotSource {
 public:
  struct File;
  using Opened = std::function<void(Result<std::shared_ptr<SnapshotSource>>)>;

  // Opens the file and reads it once, for its checksum. `done` is called once, later, from the
  // loop. The open file stays readable when its name is deleted or replaced, and must not be
  // changed.
  static void open(uv_loop_t* loop, const std::string& path, std::string meta, Opened done);

  FileSnapshotSource(uv_loop_t* loop, std::shared_ptr<const File> file, SnapshotOffer offer);
  const SnapshotOffer& offer() const override { return offer_; }
  void read(uint64_t offset, size_t bytes, Read done) override;

 private:
  uv_loop_t* loop_;
  std::shared_ptr<const File> file_;
  const SnapshotOffer offer_;
};

inline constexpr std::string_view kPartialPrefix = "incoming-";

// The file name of a snapshot that is not complete yet. Each snapshot gets a different name. A sink
// with such a name deletes the partial files of other snapshots in its directory.
std::string partial_snapshot_name(const SnapshotOffer& offer);

// A file that is received. If the file exists, its bytes are used as the beginning of the same
// snapshot (see partial_snapshot_name()). If they are wrong or damaged, the checksum shows that at
// the end.
class FileSnapshotSink final : public SnapshotSink {
 public:
  FileSnapshotSink(uv_loop_t* loop, std::string path, const SnapshotOffer& offer);
  ~FileSnapshotSink() override;

  void open(Opened done) override;
  void append(std::string_view bytes, Done done) override;
  // Afterwards the file is closed, whole and synced, and its name is synced in its directory. A
  // file that is not what was offered is deleted.
  void finish(Done done) override;
  // Without `keep` the file is deleted.
  void abort(bool keep, std::function<void()> done) override;

  const std::string& path() const;

 private:
  struct State;
  void run(std::function<void(State&)> work, std::function<void()> after);

  uv_loop_t* loop_;
  std::shared_ptr<State> state_;
};

}  // namespace raftkv::server
