// The I/O that precedes plan_redis_start().

#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "base/descriptor.h"
#include "base/text/settings_text.h"
#include "server/recovery/redis_files.h"
#include "server/settings/config.h"
#include "server/settings/redis_start.h"
#include "storage/log/identity.h"

namespace raftkv::server {
namespace {

namespace fs = std::filesystem;

RedisSurroundings::Directory survey_directory(const std::string& path) {
  std::error_code unused;
  const auto identity = storage::peek_identity(path).value_or(std::nullopt);
  RedisSurroundings::Directory directory{
      .is_empty = fs::is_empty(path, unused),
      .has_identity = identity.has_value(),
      .was_imported = identity && !identity->import_digest.empty(),
      .has_file_record = may_exist(path + kRedisFileRecord)};
  if (may_exist(path + kRedisStyleMarker))
    directory.owner = settings_text::read(path + kRedisStyleMarker).value_or("");
  directory.is_confined = directory.has_file_record && !directory.owner;
  if (directory.is_confined) directory.owner = RedisOptions().instance_name();
  return directory;
}

// A container's root file system is deleted with the container, unlike a volume.
bool is_on_root_file_system(const fs::path& path) {
  struct stat root{};
  struct stat file{};
  return ::stat("/", &root) == 0 && ::stat(path.c_str(), &file) == 0 && file.st_dev == root.st_dev;
}

bool can_keep_data_in_working_directory(const Config& config) {
  return ::access(".", W_OK) == 0 &&
         (!is_on_root_file_system(".") ||
          is_on_root_file_system(fs::path(config.data_dir).parent_path()));
}

bool has_any_import_marker(const RedisOptions& redis) {
  std::error_code error;
  for (fs::directory_iterator it(redis.in_dir("."), error), end; !error && it != end;
       it.increment(error)) {
    if (it->path().extension() == kImportMarkerSuffix) return true;
  }
  return false;
}

bool has_files_to_import(const RedisOptions& redis) {
  const std::string manifest = redis.appenddirname + "/" + redis.appendfilename + ".manifest";
  return (!redis.dbfilename.empty() && may_exist(redis.in_dir(redis.dbfilename))) ||
         (redis.appendonly.value_or(false) &&
          (may_exist(redis.in_dir(manifest)) || may_exist(redis.in_dir(redis.appendfilename))));
}

bool is_busy(const std::string& host_and_port) {
  const auto parsed = parse_address(host_and_port);
  if (!parsed) return false;
  const auto address =
      listen_address({.host = parsed->host, .port = parsed->port, .purpose = "", .flag = ""});
  if (!address) return false;
  const Descriptor probe(::socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int on = 1;
  ::setsockopt(probe.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  return ::bind(probe.get(), reinterpret_cast<const sockaddr*>(&*address), sizeof *address) != 0 &&
         errno == EADDRINUSE;
}

// Probes nothing that the node would not bind, because a probe briefly occupies the port.
bool own_port_is_busy(const Config& config) {
  const RedisOptions& redis = config.given.redis();
  for (const char* name : {"listen", "peer_listen", "standalone_listen", "cluster_secret_file"}) {
    if (config.given.has(name)) return false;
  }
  const UnparsedSettings& texts = config.unparsed;
  return redis.used && !redis.port && redis.bind.empty() && redis.tls_port == 0 &&
         (is_busy(texts.listen.empty() ? "127.0.0.1:7001" : texts.listen) ||
          is_busy(texts.peer_listen.empty() ? "127.0.0.1:17001" : texts.peer_listen));
}

}  // namespace

RedisSurroundings survey_redis_surroundings(const Config& config) {
  const RedisOptions& redis = config.given.redis();
  std::error_code unused;
  const fs::path working = fs::current_path(unused);
  RedisSurroundings found{
      .writable_working_directory = can_keep_data_in_working_directory(config) ? working : "",
      .has_files_to_import = has_files_to_import(redis),
      .has_import_marker = may_exist(redis.in_dir(redis.dbfilename) + kImportMarkerSuffix),
      .has_any_import_marker = !config.given.has("data_dir") && has_any_import_marker(redis),
      .own_port_is_busy = own_port_is_busy(config)};
  const std::string local = working / fs::path(config.data_dir).filename();
  for (const std::string& usual : {config.data_dir, local}) {
    for (const std::string& path : {usual, usual + "-" + redis.instance_name()}) {
      if (may_exist(path)) found.directories[path] = survey_directory(path);
    }
  }
  std::vector<std::string> optional_hosts = {"::"};
  for (const std::string& address : redis.bind) {
    if (address.starts_with('-')) optional_hosts.push_back(address.substr(1));
  }
  for (const std::string& host : optional_hosts) {
    if (const auto numeric = numeric_address(host, 0); numeric && !is_local(*numeric))
      found.absent_hosts.insert(host);
  }
  return found;
}

}  // namespace raftkv::server
