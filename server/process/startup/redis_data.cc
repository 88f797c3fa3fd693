#include "server/process/startup/redis_data.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <filesystem>

#include "storage/disk/replace_file.h"
#include "storage/log/identity.h"

namespace raftkv::server {
namespace {

constexpr char kImportRecordSuffix[] = ".imported";

// A file that cannot be examined, or a dangling link, must not be taken for an absent file.
bool may_exist(const std::string& path) {
  std::error_code unused;
  return std::filesystem::symlink_status(path, unused).type() !=
         std::filesystem::file_type::not_found;
}

// The append-only directory of Redis 7 and later, or the single file of earlier versions, or "".
std::string find_append_only_data(const RedisOptions& redis) {
  for (const std::string& name : {redis.appenddirname, redis.appendfilename}) {
    std::string path = redis.in_dir(name);
    std::error_code unused;
    if (may_exist(path) && !std::filesystem::is_empty(path, unused)) return path;
  }
  return "";
}

}  // namespace

Result<std::string> find_redis_dump(const Config& config) {
  if (!config.redis.adopts_data) return "";
  const RedisOptions& redis = config.given.redis();
  const std::string dump = redis.in_dir(redis.dbfilename);
  const auto identity = RAFTKV_TRY(storage::peek_identity(config.data_dir));
  if (identity && identity->has_cluster()) return identity->import_pending ? dump : "";
  const bool has_dump = may_exist(dump);
  if (has_dump && may_exist(dump + kImportRecordSuffix)) {
    return wrong(fmt::format(
        "{0} was already imported, but the data directory {1} is now missing or empty. Restore "
        "that directory, which has all later writes. Otherwise, delete {0}{2} to import the file "
        "again, or move {0} elsewhere to start without data",
        dump, config.data_dir, kImportRecordSuffix));
  }
  if (const std::string aof = find_append_only_data(redis); !aof.empty()) {
    if (redis.appendonly.value_or(!has_dump)) {
      return wrong(fmt::format(
          "{0} contains Redis data in the append-only format, which RaftKV cannot import. To "
          "convert it: (1) start Redis again, with 'appendonly yes'; (2) stop your applications; "
          "(3) run 'redis-cli SAVE', which writes {1}; (4) stop Redis; (5) run 'mv {0} {0}.old'; "
          "(6) start RaftKV again",
          aof, dump));
    }
    LOG(WARNING) << aof << " is not loaded, as in Redis, because appendonly is not enabled";
  }
  return has_dump ? dump : "";
}

Result<> mark_redis_style(const Config& config) {
  if (!config.redis.adopts_data && !config.given.redis().used) return {};
  const auto identity = RAFTKV_TRY(storage::peek_identity(config.data_dir));
  if (identity) return {};
  std::error_code error;
  std::filesystem::create_directories(config.data_dir, error);
  if (!error) return storage::replace_file(config.data_dir + kRedisStyleMarker, "");
  return make_error(code_of_errno(error.value()),
                    fmt::format("could not create the data directory {}: {}; make its parent "
                                "writable for this user, or specify a different --dir",
                                config.data_dir, error.message()));
}

Result<> record_redis_import(const Config& config) {
  const RedisOptions& redis = config.given.redis();
  const std::string dump = redis.in_dir(redis.dbfilename);
  const std::string record = dump + kImportRecordSuffix;
  if (!config.redis.adopts_data || !may_exist(dump)) return {};
  const auto identity = RAFTKV_TRY(storage::peek_identity(config.data_dir));
  const bool imported = identity && !identity->import_digest.empty();
  if (imported && !may_exist(record) && may_exist(config.data_dir + kRedisStyleMarker)) {
    return storage::replace_file(
        record, fmt::format("RaftKV created {} from an RDB file with {}.\n", config.data_dir,
                            identity->import_digest));
  }
  std::error_code unused;
  if (!imported || std::filesystem::last_write_time(dump, unused) >
                       std::filesystem::last_write_time(record, unused)) {
    LOG(WARNING) << "the current " << dump << " is not loaded, because this node already has a "
                 << "data directory. To replace the node's data with that file, stop the node and "
                 << "move " << config.data_dir << " elsewhere";
  }
  return {};
}

}  // namespace raftkv::server
