#include "server/settings/redis_start.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <set>
#include <string>
#include <vector>

#include "base/text/split.h"
#include "server/settings/config.h"
#include "server/settings/redis_directives.h"

namespace raftkv::server {
namespace {

using Directory = RedisSurroundings::Directory;

// The data directory, what the node does with Redis's files, and where it accepts clients.
std::string plan(const std::string& line, RedisSurroundings surroundings) {
  const auto words = split_words(line, " ");
  surroundings.absent_hosts = {"::"};
  const auto given = GivenSettings::read({words.begin(), words.end()});
  if (!given) return given.error().text;
  const auto config = make_config(*given, &surroundings);
  if (!config) return "refused";
  std::string text = config->data_dir;
  if (config->redis.keeps_files) text += config->redis.adopts_data ? " imports" : " saves";
  for (const auto* listeners : {&config->redis.listeners, &config->redis.default_listeners}) {
    for (const ListenRequest& each : *listeners)
      text += fmt::format(" {}:{}", each.host, each.port);
  }
  if (config->redis.only_standalone) return text;
  return text + fmt::format(" {}:{}", config->listen_host, config->listen_port);
}

struct Row {
  std::string line;
  RedisSurroundings surroundings;
  std::string expected;
  std::string with_own_flags{};
};

// No result may depend on a flag for logging, tuning or daemons. The exception is a new node, on
// which RaftKV's own flags may give `with_own_flags`.
void check(const std::vector<Row>& rows) {
  for (const auto& [line, surroundings, expected, with_own_flags] : rows) {
    for (const char* more : {"", " --logfile log", " --pidfile pid", " --daemonize no",
                             " --supervised no", " --hz 10", " --cluster-enabled no"})
      EXPECT_EQ(plan(line + more, surroundings), expected) << line << more;
    for (const char* more : {" --log_format=json", " --read_mode=lease --logfile log"}) {
      EXPECT_EQ(plan(line + more, surroundings), with_own_flags.empty() ? expected : with_own_flags)
          << line << more;
    }
  }
}

RedisSurroundings with(const std::string& path, const Directory& directory) {
  return {.directories = {{path, directory}}, .has_import_marker = directory.owner.has_value()};
}

const Directory kNative{.has_identity = true};
const Directory kAdopted{.owner = "dump.rdb", .has_identity = true, .has_file_record = true};
const std::string kLikeRedis = "raftkv-data imports 0.0.0.0:6379 127.0.0.1:7001";
const std::string kConfined = "raftkv-data imports 127.0.0.1:6379 127.0.0.1:7001";
const std::string kLikeRaftKv = "raftkv-data 127.0.0.1:7001";
const std::string kCluster = "--cluster=1@127.0.0.1:7001@127.0.0.1:17001";

TEST(RedisStart, ANewNodeReplacesRedisUnlessItsDirectoryOrClusterIsNamed) {
  check({
      {"", {}, kLikeRedis, kConfined},
      {"--maxmemory 100mb", {}, kLikeRedis, kConfined},
      {"--http_listen=off", {}, kConfined},
      {"--listen=127.0.0.1:7002", {}, "raftkv-data imports 127.0.0.1:6379 127.0.0.1:7002"},
      {"--standalone_listen=127.0.0.1:6380", {}, "raftkv-data imports 127.0.0.1:7001"},
      {"--port 6380", {}, "raftkv-data imports 0.0.0.0:6380"},
      {"--bind 127.0.0.2 -::*", {}, "raftkv-data imports 127.0.0.2:6379"},
      {"--save 1 1", {.own_port_is_busy = true}, "raftkv-data imports 0.0.0.0:6379"},
      {"--port 0", {}, "refused"},
      {"--data_dir=own", {}, "own 127.0.0.1:7001"},
      {"--data_dir=own --save 1 1", {}, "own 0.0.0.0:6379 127.0.0.1:7001"},
      {kCluster, {}, kLikeRaftKv},
      {"--shard=2", {}, kLikeRaftKv},
  });
}

TEST(RedisStart, AnExistingDirectoryKeepsItsModeAndItsPorts) {
  // Release 1.3 has marked this directory, and has opened port 6379, only because of the log file.
  EXPECT_EQ(plan("--data_dir=own --logfile log",
                 with("own", {.owner = "dump.rdb", .has_identity = true})),
            "own 0.0.0.0:6379 127.0.0.1:7001");
  const auto native = with("raftkv-data", kNative);
  const auto adopted = with("raftkv-data", kAdopted);
  EXPECT_EQ(plan("--data_dir=raftkv-data", adopted), "raftkv-data saves 127.0.0.1:7001");
  check({
      {"", native, kLikeRaftKv},
      {"--protected-mode no", native, kLikeRaftKv},
      {"--save 1 1", native, kLikeRaftKv},
      {"--port 6379", native, "raftkv-data 0.0.0.0:6379 127.0.0.1:7001"},
      {"", adopted, kLikeRedis},
      {"--protected_mode=false", adopted, kLikeRedis},
      {"--protected-mode no", adopted, kLikeRedis},
      {kCluster + " --save 1 1", adopted, "raftkv-data saves 0.0.0.0:6379 127.0.0.1:7001"},
  });
}

TEST(RedisStart, ACommandLineThatMeantLoopbackStaysThere) {
  Directory directory = kAdopted;
  directory.is_confined = true;
  const auto confined = with("raftkv-data", directory);
  check({
      {"--protected_mode=false", {}, kConfined},
      {"--protected-mode=no", {}, kConfined},
      {"--protected-mode no", {}, kLikeRedis, kConfined},
      {"--aclfile users", {}, kLikeRedis, kConfined},
      {"--protected-mode no --requirepass_file=password", {}, kConfined},
      {"--protected-mode no --listen=", {}, kConfined},
      {"--protected-mode no --port 6379", {}, "raftkv-data imports 0.0.0.0:6379"},
      {"--protected-mode no", confined, kConfined},
      {"--protected-mode no --save 1 1", confined, kConfined},
      {"--port 6379", confined, "raftkv-data imports 0.0.0.0:6379"},
      {"--bind 127.0.0.2", confined, "raftkv-data imports 127.0.0.2:6379"},
  });
}

TEST(RedisStart, OnlyDirectivesAboutDataAddressesOrAccessImplyAReplacement) {
  std::set<std::string> implying;
  const std::string reference = directives_markdown();  // has each directive between backticks
  for (const std::string_view name : split_words(reference, "`")) {
    if (!find_directive(name)) continue;
    const std::vector<std::string> words = {fmt::format("--{}", name), "no"};
    if (translate_redis_arguments(words).redis.implies_replacement) implying.emplace(name);
  }
  EXPECT_EQ(implying,
            (std::set<std::string>{"aof-load-truncated", "appenddirname", "appendfilename",
                                   "appendonly", "bind", "dbfilename", "dir", "include", "port",
                                   "rename-command", "save", "tls-port", "user"}));
  check({{"--requirepass secret", {}, kLikeRedis}});
}

TEST(RedisStart, EachInstanceHasItsOwnDirectory) {
  const std::string shop = "--port 1 --dbfilename shop.rdb";
  const std::string shared = "raftkv-data imports 0.0.0.0:1";
  const std::string own = "raftkv-data-shop.rdb imports 0.0.0.0:1";
  const Directory of_release_1_2{.owner = "", .has_identity = true, .was_imported = true};
  const std::map<std::string, Directory> old = {{"raftkv-data", of_release_1_2}};
  check({
      {shop, {}, own},
      {shop, with("raftkv-data", kAdopted), own},
      {shop, with("raftkv-data", of_release_1_2), shared},
      {shop, {.directories = old, .has_any_import_marker = true}, shared},
      {shop, {.directories = old, .has_files_to_import = true, .has_any_import_marker = true}, own},
      {"--port 1 --dir /", {}, "/raftkv-data imports 0.0.0.0:1"},
  });
}

TEST(RedisStart, InTheImageANewNodeUsesTheWorkingDirectory) {
  ::setenv("RAFTKV_IMAGE_FLAGS", "--data_dir=/data/raftkv --protected_mode=false", 1);
  const auto in_volume = [](RedisSurroundings surroundings) {
    surroundings.writable_working_directory = "/volume";
    return surroundings;
  };
  check({
      {"--port 1", in_volume({}), "/volume/raftkv imports 0.0.0.0:1"},
      {"--port 1", {}, "/data/raftkv imports 0.0.0.0:1"},
      {"--port 1 --dir /", in_volume({}), "/raftkv imports 0.0.0.0:1"},
      {"--port 1", in_volume(with("/data/raftkv", kAdopted)), "/data/raftkv imports 0.0.0.0:1"},
      {kCluster, in_volume({}), "/data/raftkv 127.0.0.1:7001"},
  });
  EXPECT_EQ(plan(kCluster, in_volume(with("/volume/raftkv", kAdopted))),
            "/volume/raftkv saves 127.0.0.1:7001");
  ::unsetenv("RAFTKV_IMAGE_FLAGS");
}

}  // namespace
}  // namespace raftkv::server
