#include "server/process/startup/redis_data.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "base/descriptor.h"
#include "base/settings_text.h"
#include "storage/disk/replace_file.h"
#include "storage/log/identity.h"

namespace raftkv::server {
namespace {

constexpr char kImportRecordSuffix[] = ".imported";
// Exists from a first start with a busy default port until a start that finds the port free. It
// contains the modification time that the RDB file had at first.
constexpr char kBusyPortRecord[] = "/.port-was-busy";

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

bool is_default_port_busy(const Config& config) {
  return std::ranges::any_of(config.redis.default_listeners, [](const ListenRequest& request) {
    const auto address = listen_address(request);
    if (!address) return false;
    const Descriptor probe(::socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const int on = 1;
    ::setsockopt(probe.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    return ::bind(probe.get(), reinterpret_cast<const sockaddr*>(&*address), sizeof *address) !=
               0 &&
           errno == EADDRINUSE;
  });
}

std::string dump_path(const Config& config) {
  return config.given.redis().in_dir(config.given.redis().dbfilename);
}

std::string modification_time(const std::string& path) {
  std::error_code unused;
  return std::to_string(std::filesystem::last_write_time(path, unused).time_since_epoch().count());
}

// A busy default port must not prevent a start, because any program may hold it. If that program
// was the Redis to be replaced, this node must not take over its clients with outdated data.
Result<> check_for_final_dump(const Config& config) {
  const std::string record = config.data_dir + kBusyPortRecord;
  if (!may_exist(record) || is_default_port_busy(config)) return {};
  const std::string dump = dump_path(config);
  if (may_exist(dump) && settings_text::read(record).value_or("") != modification_time(dump)) {
    return wrong(fmt::format(
        "{0} has data that this node lacks, because Redis was still running when the node first "
        "started. To import the file, run 'mv {1} {1}.old; rm -f {0}{2}'. To keep this node's data "
        "instead, run 'rm {3}'",
        dump, config.data_dir, kImportRecordSuffix, record));
  }
  ::unlink(record.c_str());
  return {};
}

// Explains why a single node, whose command line may have been meant for Redis, does not replace
// it.
void explain_native_start(const Config& config) {
  const GivenSettings& given = config.given;
  if (given.has("cluster") || config.may_join() || config.replica.shard != 1) return;
  const bool own_directory = given.has("data_dir");
  if (own_directory && !given.redis().used) return;
  LOG_IF(INFO, !own_directory && !given.has("standalone_listen"))
      << "port 6379 is not opened by default, because the command line has RaftKV's own flags; to "
         "open it, add '--port 6379'";
  const std::string dump = dump_path(config);
  const auto identity = storage::peek_identity(config.data_dir).value_or(std::nullopt);
  if (!may_exist(dump) || (identity && !identity->import_digest.empty())) return;
  LOG(WARNING) << fmt::format(
      "{0} is not loaded, because the node was started with {1}. To replace the node's data with "
      "that file, stop the node, move {2} elsewhere, and add --import_rdb={0}",
      dump, own_directory ? "--data_dir" : "RaftKV's own flags", config.data_dir);
}

}  // namespace

bool has_redis_style_directory(const Config& config) {
  return may_exist(config.data_dir + kRedisStyleMarker);
}

Result<std::string> find_redis_dump(const Config& config) {
  if (!config.redis.adopts_data) {
    explain_native_start(config);
    return "";
  }
  const RedisOptions& redis = config.given.redis();
  const std::string dump = dump_path(config);
  const auto identity = RAFTKV_TRY(storage::peek_identity(config.data_dir));
  if (identity && identity->has_cluster()) return identity->import_pending ? dump : "";
  const bool has_dump = may_exist(dump);
  if (has_dump && may_exist(dump + kImportRecordSuffix)) {
    return wrong(fmt::format(
        "{0} was already imported, but the data directory {1} is missing or incomplete. Restore "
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
  if (error) {
    return make_error(code_of_errno(error.value()),
                      fmt::format("could not create the data directory {}: {}; make its parent "
                                  "writable for this user, or specify a different --dir",
                                  config.data_dir, error.message()));
  }
  const std::string record = config.data_dir + kBusyPortRecord;
  ::unlink(record.c_str());  // from a start that has failed
  if (config.redis.adopts_data && is_default_port_busy(config)) {
    RAFTKV_TRY(storage::replace_file(record, modification_time(dump_path(config))));
  }
  return storage::replace_file(config.data_dir + kRedisStyleMarker, "");
}

Result<> record_redis_import(const Config& config) {
  if (!config.redis.adopts_data) return {};
  RAFTKV_TRY(check_for_final_dump(config));
  const std::string dump = dump_path(config);
  const std::string record = dump + kImportRecordSuffix;
  if (!may_exist(dump)) return {};
  const auto identity = RAFTKV_TRY(storage::peek_identity(config.data_dir));
  const bool imported = identity && !identity->import_digest.empty();
  if (imported && !may_exist(record) && has_redis_style_directory(config)) {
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
