// One connection to the Redis or Valkey that a migration reads from.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "client/admin/info_text.h"
#include "client/connection.h"
#include "client/transfer/same_value.h"

namespace raftkv::client {

// Each error names the source. The object stays usable only after the error reply to a call().
class RedisSource {
 public:
  struct Options {
    Address address;
    TlsOptions tls{};
    Login login;
    std::chrono::milliseconds timeout{0};  // for each reply
  };
  struct Page {
    std::string cursor;  // of the next page; "0" after the last one
    std::vector<std::string> keys;
  };
  struct Dump : KeyDump {
    // Only from dump_some() `with_offsets`: the value is the result of exactly the writes up to
    // this position of the replication stream. The id is empty if a write came in between.
    std::string replication_id{};
    uint64_t offset = 0;
    bool is_from_peer = false;  // the server has redirected the request
  };
  using Keys = std::span<const std::string>;

  // Connects, logs in and reads INFO. Fails if the server is still loading its data.
  static Result<RedisSource> open(Options options);

  // Connects to another node of the same Redis Cluster.
  Result<RedisSource> open_peer(Address address) const;

  const Options& options() const { return options_; }
  // Returns the reply to INFO that open() has read.
  const InfoText& info() const { return info_; }
  bool is_at_least(uint64_t major, uint64_t minor) const;
  // How much two readings of the same expire time may differ.
  int64_t expiry_slack_ms() const { return is_at_least(7, 0) ? 0 : 1000; }

  // Sends a command and returns its reply. An error reply is returned as an error.
  Result<Reply> call(const std::vector<std::string>& args);
  // Sends the commands without waiting in between. Error replies are returned as replies.
  Result<std::vector<Reply>> pipeline(std::span<const std::vector<std::string>> commands);
  // Like pipeline(), for `prefix` with each key.
  Result<std::vector<Reply>> call_for_each(std::vector<std::string> prefix, Keys keys);
  // Sends SELECT, unless `database` is selected already.
  Result<> select(uint32_t database);
  // Returns one page of SCAN in `database`. The first cursor is "0".
  Result<Page> scan(uint32_t database, const std::string& cursor);
  // Dumps a prefix of `keys`: at least one key, and at most a few megabytes. Only `with_offsets`
  // are the value and the expire time of a key read atomically. Otherwise MOVED and ASK are
  // followed, so the values are those that a cluster client gets.
  Result<std::vector<Dump>> dump_some(Keys keys, bool with_offsets = false);

  // For unsolicited data: Pub/Sub messages and the replication stream.
  Connection& connection() { return connection_; }
  std::unexpected<Error> error(std::string_view predicate) const;

 private:
  using Position = std::pair<std::string, uint64_t>;  // replication id and offset

  RedisSource(Options options, Connection connection);

  Result<> log_in();
  Result<> read_info();
  void queue_dump(const std::string& key, bool asking);
  Result<std::vector<Reply>> receive_dump(bool asking);
  Result<Dump> dump_from(std::vector<Reply> replies) const;
  Result<Dump> follow_redirects(const std::string& key, std::vector<Reply> replies);
  Result<Position> receive_position();
  void queue(const std::vector<std::string>& args) { connection_.append(args); }
  Result<Reply> receive();
  Result<std::vector<Reply>> receive(size_t count);
  Result<Reply> reply_to(std::string_view command);
  std::unexpected<Error> refusal(std::string_view command, std::string_view reply) const;
  const char* expiry_command() const { return is_at_least(7, 0) ? "PEXPIRETIME" : "PTTL"; }

  Options options_;
  Connection connection_;
  InfoText info_;
  std::pair<uint64_t, uint64_t> version_;
  uint32_t selected_ = 0;
  std::vector<RedisSource> peers_;  // to which it has redirected
};

// A value for --from, without the login.
std::string source_name(const RedisSource::Options& options);

}  // namespace raftkv::client
