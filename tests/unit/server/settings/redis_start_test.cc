#include "server/settings/redis_start.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <string>
#include <vector>

#include "base/text/split.h"
#include "server/settings/config.h"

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
};

// No result may depend on a flag for logging or tuning.
void check(const std::vector<Row>& rows) {
  for (const auto& [line, surroundings, expected] : rows) {
    for (const char* more : {"", " --log_format=json", " --read_mode=lease"})
      EXPECT_EQ(plan(line + more, surroundings), expected) << line << more;
  }
}

RedisSurroundings with(const std::string& path, const Directory& directory) {
  return {.directories = {{path, directory}}, .has_import_marker = directory.owner.has_value()};
}

const Directory kNative{.has_identity = true};
const Directory kAdopted{.owner = "dump.rdb", .has_identity = true, .has_file_record = true};
const std::string kLikeRedis = "raftkv-data imports 0.0.0.0:6379 127.0.0.1:7001";
const std::string kLikeRaftKv = "raftkv-data 127.0.0.1:7001";
const std::string kCluster = "--cluster=1@127.0.0.1:7001@127.0.0.1:17001";

TEST(RedisStart, ANewNodeReplacesRedisUnlessItsDirectoryOrClusterIsNamed) {
  check({
      {"", {}, kLikeRedis},
      {"--maxmemory 100mb", {}, kLikeRedis},
      {"--http_listen=off", {}, kLikeRedis},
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
  const auto native = with("raftkv-data", kNative);
  const auto adopted = with("raftkv-data", kAdopted);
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

TEST(RedisStart, ACommandLineThatMeantLoopbackAdmitsNoRemoteClientWithoutAPassword) {
  check({
      {"--protected_mode=false", {}, kLikeRaftKv},
      {"--protected-mode=no", {}, kLikeRaftKv},
      {"--protected-mode no --log_format=json", {}, "refused"},
      {"--aclfile users --log_format=json", {.acl_file_has_nopass = true}, "refused"},
      {"--protected-mode no --requirepass_file=", {}, "refused"},
      {"--protected-mode no --listen=", {}, "refused"},
      {"--protected-mode no --listen=127.0.0.2:7001",
       {},
       "raftkv-data imports 127.0.0.2:6379 127.0.0.2:7001"},
      {"--aclfile users", {}, kLikeRedis},
      {"--protected-mode no --requirepass_file=password", {}, kLikeRedis},
      {"--protected-mode no --port 6379", {}, "raftkv-data imports 0.0.0.0:6379"},
  });
  EXPECT_EQ(plan("--protected-mode no", {}), kLikeRedis);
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
      {kCluster, in_volume(with("/volume/raftkv", kAdopted)), "/volume/raftkv 127.0.0.1:7001"},
  });
  ::unsetenv("RAFTKV_IMAGE_FLAGS");
}

}  // namespace
}  // namespace raftkv::server
