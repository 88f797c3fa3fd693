// The operations of one chaos client. Keys are used for one epoch of some seconds, so that the
// history of each key is short enough to be judged. The name of a key says what is done with it:
//
//   reg:E:K  set, get, del       ctr:E:K  incr, get       app:E:K  append, get
//   cas:E:K  SET NX, WATCH and MULTI, get, del            {bank:E}:A  transfers, sums
//   lock:E:K  SET NX PX          fence:E:K  incr, by the client that holds the lock
//   list:E:K  rpush, lrange      set:E:K  sadd, srem, smembers      zset:E:K  zadd, zrem, zrange
//   hash:E:K, stream:E:K  are not in the history; the members must agree on them at the end
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "base/error.h"
#include "client/cluster_client.h"
#include "client/connection.h"
#include "tests/chaos/chaos_history.h"

namespace raftkv::chaos {

struct LoadPlan {
  std::vector<Address> nodes;
  int64_t start_ns = 0;  // when the first epoch begins, the same for all processes
  int64_t epoch_ns = 0;
  int64_t keys = 1;  // of each kind, in each epoch
  client::ClientOptions client;
};

// The balance of an account that has not been written yet.
inline constexpr int64_t kOpeningBalance = 100;
inline constexpr int kAccounts = 5;

// One connection to the leader, for operations that need several commands on the same connection.
// Repeats nothing.
class LeaderSession {
 public:
  explicit LeaderSession(const LoadPlan& plan, uint64_t seed);

  // Connects if needed. False: no node could be reached, and nothing was sent.
  bool connect();
  // Returns the reply. An error means that the connection is lost, and the outcome is unknown. If
  // the server's reply names another leader, the next connect() goes there.
  Result<client::Reply> ask(std::vector<std::string> args);
  void drop() { connection_.reset(); }

 private:
  const LoadPlan& plan_;
  std::optional<Address> target_;
  std::optional<client::Connection> connection_;
  size_t next_;
};

class Load {
 public:
  Load(const LoadPlan& plan, History& history, int64_t id, uint64_t seed);

  // Does one random operation, or a short sequence of them. It takes a limited time.
  void step();

 private:
  struct Named {
    std::string key;
    int64_t epoch;
  };

  void registers();
  void counters();
  void appends();
  void lists();
  void sets();
  void sorted_sets();
  void other_types();
  void swaps();
  void watched_swap(const std::string& key);
  void transfer();
  void audit();
  void lock();
  void release(const std::string& key, const std::string& token);

  void get(const std::string& key);
  // Reads a whole container, and records that as `op`. Returns the elements; none after an error.
  nlohmann::json read_elements(const std::string& op, const std::vector<std::string>& args);
  // Sends a write with the bundled client, and records it.
  std::optional<client::Reply> write(nlohmann::json fields, std::vector<std::string> args);
  // Sends WATCH, then a read. Neither changes anything. Without a result the caller must give up;
  // the session has been dropped if that was needed.
  std::optional<client::Reply> watch_and_read(const std::vector<std::string>& keys,
                                              std::vector<std::string> read);
  struct Executed {
    Outcome outcome;
    std::string error;
    client::Reply reply;
    int64_t call;
  };
  Executed execute(std::vector<std::vector<std::string>> commands);

  int64_t draw(int64_t from, int64_t to);
  int64_t epoch() const;
  std::string key(const char* kind);
  std::string unique();

  const LoadPlan& plan_;
  History& history_;
  int64_t id_;
  int64_t serial_ = 0;
  std::mt19937_64 random_;
  client::ClusterClient client_;
  LeaderSession session_;
};

}  // namespace raftkv::chaos
