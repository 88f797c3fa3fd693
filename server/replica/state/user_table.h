// The users as a part of snapshots and digests.
#pragma once

#include <cstddef>
#include <string_view>

#include "server/command/acl/users.h"
#include "storage/data/keyspace.h"
#include "storage/snapshot/snapshot_part.h"

namespace raftkv::server {

class UserTable final : public storage::SnapshotPart, public acl::Users {
 public:
  static constexpr std::string_view kName = "users";
  std::string_view name() const override { return kName; }
  void begin_scan(Take take) override { take(executed().encode()); }
  bool advance_scan(size_t) override { return false; }
  void abandon_scan() override {}

  // Equal on two replicas if their users are equal. Zero if the cluster has never had any.
  data::Keyspace::Digest digest() const;
};

}  // namespace raftkv::server
