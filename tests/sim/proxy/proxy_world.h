// Clients of a sidecar proxy in a simulated cluster. Their links break at random bytes, and the
// nodes go on executing the input of abandoned links. Each client knows every reply in advance, so
// no error, duplicate, lost pop or reordering is tolerated. A subscriber may be disconnected, but
// until then it must get each message once, in order, and be counted by its publisher. If it stays
// connected, it must receive everything in the end. A client without a proxy runs slow scripts that
// change the watched key.
#pragma once

#include <list>

#include "client/proxy/core/proxied_connection.h"
#include "tests/sim/sim_cluster.h"
#include "tests/support/byte_session.h"

namespace raftkv::sim {

class ProxyWorld {
 public:
  ProxyWorld(uint64_t seed, const Profile& profile);

  // Returns what went wrong; empty if nothing did.
  std::string run();
  SimCluster::Totals totals() const;
  void set_verbose() { cluster_.set_verbose(); }

 private:
  struct Link {
    SimNode* node = nullptr;
    std::unique_ptr<test::ByteSession> session{};  // null before the first input, and once closed
    std::string to_node{};
    std::string to_proxy{};
    bool closed = false;  // by the node
    bool abandoned = false;
  };
  // Returns false if the reply is wrong.
  using Check = std::function<bool(const Reply&)>;
  // Messages are numbered from 1.
  struct Subscription {
    int64_t due_from = INT64_MAX;  // the first message that was sent after the confirmation
    int64_t last_received = 0;
    int64_t first_uncounted = INT64_MAX;  // PUBLISH has returned 0 for this due message
  };
  struct Client {
    Client(client::proxy::ProxyContext& context, uint64_t its_id)
        : id(its_id), connection(context, id) {}

    const uint64_t id;
    client::proxy::ProxiedConnection connection;
    std::shared_ptr<Link> link;
    std::deque<std::pair<std::string, Check>> expected;
    uint64_t database = 0;
    int64_t counters[2] = {};  // by database
    Subscription subscription;
  };

  void tick();
  void find_leader();
  void open_session();
  void announce_resumption();
  std::shared_ptr<Link> connect();
  void carry(const std::shared_ptr<Link>& link);
  void after_turn(const SimNode& node);
  std::string take_some(std::string& bytes);
  void serve(Client& client);
  void check_replies(Client& client);
  void issue(Client& client);
  void issue_on_own_keys(Client& client);
  void issue_watched_update(Client& client);
  void issue_message(Client& client);
  void add_subscriber();
  static void check_message(Subscription& subscription, int64_t number);
  void run_direct_script();
  std::string slow_script(const std::string& call);
  static void send(Client& client, const std::string& command, Check check);
  static void send(Client& client, const std::string& command, const std::string& reply);
  void run_until(const std::function<bool()>& done, const char* what);

  World world_;
  SimCluster cluster_;
  const double cut_chance_;
  client::proxy::ProxyContext context_;
  SimNode* leader_ = nullptr;
  std::list<std::shared_ptr<Link>> links_;
  std::shared_ptr<Link> control_;
  uint64_t opened_session_ = 0;
  std::list<Client> clients_;
  bool stopping_ = false;
  int64_t pushed_ = 0;
  int64_t popped_ = 0;
  int64_t updates_ = 0;
  int64_t published_ = 0;
  std::shared_ptr<Link> direct_;  // of the client without a proxy
  uint64_t last_id_ = 0;
  uint64_t announced_term_ = 0;
};

}  // namespace raftkv::sim
