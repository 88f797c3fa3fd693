// Collects the names of the keys that change at one server, from its keyspace notifications. A
// thread reads them, because the server disconnects a subscriber that falls behind.
#pragma once

#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <thread>

#include "base/error.h"
#include "client/migrate/source/redis_source.h"

namespace raftkv::client {

class ChangedKeys {
 public:
  using ByDatabase = std::map<uint32_t, std::set<std::string>>;

  // Subscribes. Changes after its return are collected.
  Result<> start(const RedisSource::Options& source);
  // The keys since the last call. After an error, changes have been missed.
  Result<ByDatabase> take_changed_keys();

 private:
  Result<> listen(RedisSource& server, const std::stop_token& stop);

  std::mutex mutex_;
  ByDatabase keys_;
  size_t bytes_ = 0;  // of keys_
  std::string error_;
  std::jthread thread_;
};

}  // namespace raftkv::client
