// Translates the command line and the configuration files of redis-server into RaftKV's flags.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>
#include "server/command/config/save_points.h"

namespace raftkv::server {

// The directives that are honoured, but have no entry in the settings table.
struct RedisOptions {
  bool used = false;  // there is a redis.conf, or a directive that is not a flag of RaftKV
  std::string file;   // the redis.conf; empty: none
  // Like `used`, but counts only the directives about data, addresses or access.
  bool implies_replacement = false;
  bool read_from_pipe = false;       // so a restarted process cannot read the configuration again
  bool secret_in_arguments = false;  // the command line may contain a password
  std::optional<uint16_t> port;
  uint16_t tls_port = 0;
  std::vector<std::string> bind;  // as written, such as "-::1"
  std::string dir;                // empty: the working directory
  std::string dbfilename = "dump.rdb";
  std::optional<bool> appendonly;
  std::string appenddirname = "appendonlydir";
  std::string appendfilename = "appendonly.aof";
  bool aof_load_truncated = true;
  std::optional<std::vector<SavePoint>> save_points;
  std::vector<std::string> disabled_commands;
  std::string users;  // the `user` directives, as the text of an ACL file
  std::string logfile;
  std::string pidfile;
  bool daemonize = false;
  bool supervised = false;
  std::set<std::string> ignored;  // names of directives

  // Resolves a path as Redis does, relative to `dir`. An empty path stays empty. RaftKV does not
  // change its working directory, because a process that restarts itself reads its arguments again.
  std::string in_dir(const std::string& path) const;
  // Distinguishes instances that share `dir`, by the names of their files. It is a valid file name.
  std::string instance_name() const;
};

struct TranslatedArguments {
  struct Argument {
    std::string text;
    std::string location = {};  // "redis.conf:7: "; empty on the command line
    bool translated = false;    // false: passed on as it was given
  };

  std::vector<Argument> arguments;  // a later one overrides an earlier one
  RedisOptions redis;
  std::vector<std::string> errors;  // one line each, with its location and without passwords
};

// `arguments`: [redis.conf] [--name value ...] [-], mixed with RaftKV's own flags.
TranslatedArguments translate_redis_arguments(std::span<const std::string> arguments);

}  // namespace raftkv::server
