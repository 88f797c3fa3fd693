// Reads a change stream in order, across failovers and slot moves, and checks that no event is
// missing. It needs only XINFO STREAM and XREAD. If it may also run CLUSTER SLOTS, it can fail over
// to nodes that it was not given.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "client/cluster_client.h"

namespace raftkv::client {

struct ChangeId {
  uint64_t unix_ms = 0;
  uint64_t number = 0;

  // "1798602939004-2", or "0" for the position before the oldest event that the stream still has.
  static std::optional<ChangeId> parse(std::string_view text);
  std::string text() const;
  friend auto operator<=>(const ChangeId&, const ChangeId&) = default;
};

struct ChangeEvent {
  ChangeId id;
  std::vector<std::pair<std::string, std::string>> fields{};
};

class ChangeReader {
 public:
  ChangeReader(std::vector<Address> nodes, ClientOptions options, std::string stream);

  // Sets the position, by default to the end of the stream. False if the key does not exist.
  Result<bool> seek(std::optional<ChangeId> after);
  // Returns the next events, or none after a short wait. An error does not change the position.
  Result<std::vector<ChangeEvent>> read(int64_t count_max);
  // True once read() has found nothing after an `end` event.
  bool has_ended() const { return has_ended_; }

 private:
  void discover_nodes();
  std::string describe_jump(ChangeId next) const;

  const std::vector<Address> given_nodes_;
  ClientOptions options_;
  const std::string stream_;
  std::optional<ClusterClient> client_;
  std::optional<Address> leader_;  // as of the last discovery
  ChangeId position_;
  bool saw_end_ = false;
  bool has_ended_ = false;
};

}  // namespace raftkv::client
