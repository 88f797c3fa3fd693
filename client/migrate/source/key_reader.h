// Asks one server which keys a write has, and for their values. The server itself is asked, because
// it may have commands that RaftKV has never heard of.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "client/migrate/source/redis_source.h"

namespace raftkv::client {

// Connects when it is first used, and again after an error.
class KeyReader {
 public:
  struct KeyArgument {
    std::string name;
    bool read_only = false;  // false also if the server does not tell
  };

  explicit KeyReader(RedisSource::Options options) : options_(std::move(options)) {}

  // Empty if the command has no keys, or if the server does not tell them. An error is one of the
  // connection.
  Result<std::vector<KeyArgument>> keys_of(const std::vector<std::string>& command);
  // Reads the key positions of all commands from `server`, a connection to the same server.
  void load_ranges(RedisSource& server);
  // The first of keys_of(). After load_ranges(), most commands need no connection for that.
  Result<std::optional<std::string>> first_key_of(const std::vector<std::string>& command);
  // The usual name of a command that keys_of() has got: rename-command may have given it another.
  std::string_view usual_name(const std::string& name) const;
  // For such a command: whether the server documents an argument of it that names a database.
  bool may_name_database(const std::string& name) const;
  // RedisSource::dump_some(), with offsets.
  Result<std::vector<RedisSource::Dump>> dump_some(uint32_t database, RedisSource::Keys keys);

 private:
  // The indexes of a command's keys. A negative `last` counts from the end.
  struct KeyRange {
    int64_t first = 0;
    int64_t last = 0;
    int64_t step = 0;
  };

  struct Command {
    std::string usual_name;
    bool may_name_database = false;
  };

  Result<> describe(const std::string& name);
  Result<> connect();
  Result<Reply> ask(const std::vector<std::string>& command);
  void add_ranges(const Reply& commands);

  const RedisSource::Options options_;
  std::optional<RedisSource> server_;
  bool has_ranges_ = false;
  // By "set" or "xgroup|create". Most writes are here, and so need no round trip.
  std::map<std::string, KeyRange> ranges_;
  std::map<std::string, Command> commands_;  // by the name in lower case
};

}  // namespace raftkv::client
