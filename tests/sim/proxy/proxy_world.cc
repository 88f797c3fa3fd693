#include "tests/sim/proxy/proxy_world.h"

#include <algorithm>
#include <stdexcept>

namespace raftkv::sim {

namespace {

constexpr uint64_t kProxyTickUs = 4000;
constexpr uint64_t kProxyFaultsUs = 4'000'000;
constexpr uint64_t kProxyPatienceUs = 120'000'000;

constexpr size_t kProxySubscribers = 3;
// A direct script adds this to the watched key, whose remainder counts the transactions.
constexpr int64_t kScriptIncrement = 1'000'000;

enum ProxyRole : uint8_t {
  kProducer,
  kConsumer,
  kWatcher,
  kOtherWatcher,
  kPipeliner,
  kPublisher,
  kRoleCount
};

// Keeps the faults, except those for which a client rightly gets an error.
Profile for_proxy(Profile profile, Random& random) {
  profile.clients = 0;
  profile.applications.reset();
  profile.tracking = profile.users = profile.caches = profile.only_cache = false;
  profile.disk_full = profile.upgrades = profile.node.memory_stops = 0;
  server::ReplicaOptions& options = profile.node.options;
  options.maxmemory = options.busy_reply_ms = 0;
  // A script that is slowed down by the faults would be aborted.
  options.main_busy_us = kProxyPatienceUs;
  if (random.chance(0.7)) options.script_slice_us = random.between(10, 100);
  options.once.ttl_s = server::kSessionTtlMaxS;
  if (random.chance(0.5)) options.once.reply_bytes_max = random.between(1, 1000);
  return profile;
}

}  // namespace

ProxyWorld::ProxyWorld(uint64_t seed, const Profile& profile)
    : world_(seed),
      cluster_(world_, for_proxy(profile, world_.random())),
      cut_chance_(0.02 * static_cast<double>(world_.random().below(4))),
      context_{.secret = std::string(resp::sidecar::kSecretBytes, 's'),
               .outcome_timeout_ms = UINT64_MAX} {
  for (uint64_t role = 0; role < kRoleCount; ++role)
    clients_.emplace_back(context_, last_id_ = role);
  send(clients_.back(), "RAFT.SETTING notify-keyspace-events E$", "OK");
  send(clients_.back(), "SELECT 5", "OK");
  cluster_.after_turn = [this](SimNode& node) { after_turn(node); };
  cluster_.before_end = [this](SimNode& node) {
    for (const auto& link : links_) {
      if (link->node != &node) continue;
      link->session.reset();
      link->closed = true;
    }
  };
}

std::string ProxyWorld::run() {
  const auto answered = [this] {
    return popped_ == pushed_ && std::ranges::all_of(clients_, [this](const Client& client) {
             const Subscription& subscription = client.subscription;
             return (client.id == kConsumer || client.expected.empty()) &&
                    (subscription.due_from > published_ ||
                     subscription.last_received == published_);
           });
  };
  std::string failure;
  try {
    cluster_.start();
    tick();
    world_.run_until(world_.now_us() + kProxyFaultsUs);
    cluster_.heal();
    stopping_ = true;
    run_until(answered, "commands stay unanswered");
    send(clients_.front(), "INCRBY watched 0",
         [this](const Reply& total) { return total.integer % kScriptIncrement == updates_; });
    // A subscription that has stalled after the last message would otherwise go unnoticed.
    issue_message(*std::next(clients_.begin(), kPublisher));
    send(clients_.front(), "LLEN queue", "0");
    run_until(answered, "the last reads or the last message do not arrive");
  } catch (const std::exception& error) {
    failure = error.what();
  }
  for (const auto& link : links_) link->session.reset();
  cluster_.before_end = nullptr;
  cluster_.sum_up();
  return cluster_.failure().empty() ? failure : cluster_.failure();
}

void ProxyWorld::run_until(const std::function<bool()>& done, const char* what) {
  const uint64_t end_us = world_.now_us() + kProxyPatienceUs;
  while (!done()) {
    if (!world_.step(end_us)) throw std::runtime_error(what + (":" + cluster_.states()));
  }
}

SimCluster::Totals ProxyWorld::totals() const {
  SimCluster::Totals totals = cluster_.totals();
  totals.simulated_us = world_.now_us();
  totals.acknowledged = context_.counters.requests;
  totals.once_retries = context_.counters.resent + context_.counters.recovered;
  totals.once_duplicates = context_.counters.recovered;
  return totals;
}

// --- the proxy's surroundings --------------------------------------------------------------------

void ProxyWorld::tick() {
  context_.now_ms = world_.now_us() / 1000;
  find_leader();
  if (leader_ != nullptr && context_.route.session == 0) open_session();
  for (Client& client : clients_) serve(client);
  clients_.remove_if([](const Client& client) { return client.connection.finished(); });
  if (clients_.size() < kRoleCount + kProxySubscribers) add_subscriber();
  if (leader_ != nullptr && !stopping_) run_direct_script();
  announce_resumption();
  links_.remove_if([](const auto& link) { return link->closed; });
  for (const auto& link : links_) carry(link);
  world_.after(kProxyTickUs, [this] { tick(); });
}

// Believes any node that claims a higher term, even if it has been deposed since.
void ProxyWorld::find_leader() {
  SimNode& node = *cluster_.nodes()[world_.random().below(cluster_.nodes().size())];
  if (!node.up() || node.paused()) return;
  const raft::Status status = node.raft_status();
  if (status.role != raft::Role::kLeader || status.term <= context_.route.term) return;
  leader_ = &node;
  context_.route.term = context_.route.epoch = status.term;
  context_.route.reachable = true;
  control_.reset();
}

void ProxyWorld::open_session() {
  if (!control_) {
    control_ = connect();
    control_->to_node = opened_session_ == 0 ? "RAFT.SESSION OPEN\n"
                                             : fmt::format("RAFT.PROXY RENEW {} {}\n",
                                                           context_.secret, opened_session_);
  }
  std::string_view bytes = control_->to_proxy;
  if (bytes.empty()) return;
  const auto number = static_cast<uint64_t>(take_reply(bytes).integer);
  if (number == 1) context_.route.session = opened_session_;
  if (number > 1) opened_session_ = number;
  std::exchange(control_, nullptr)->abandoned = true;
}

// Sometimes too early, so that the subscriber misses the grace period.
void ProxyWorld::announce_resumption() {
  if (context_.route.session == 0 || announced_term_ == context_.route.term) return;
  const auto resumes = [](const Client& client) { return client.connection.awaits_resumption(); };
  if (std::ranges::any_of(clients_, resumes) && !world_.random().chance(0.05)) return;
  announced_term_ = context_.route.term;
  connect()->to_node = fmt::format("RAFT.PROXY RENEW {} {}\n", context_.secret, opened_session_);
}

std::shared_ptr<ProxyWorld::Link> ProxyWorld::connect() {
  return links_.emplace_back(
      std::make_shared<Link>(Link{.node = leader_, .closed = !leader_->up()}));
}

std::string ProxyWorld::take_some(std::string& bytes) {
  Random& random = world_.random();
  std::string taken =
      bytes.substr(0, random.chance(0.7) ? bytes.size() : random.below(bytes.size() + 1));
  bytes.erase(0, taken.size());
  return taken;
}

// The input of an abandoned link arrives late, and its end even later.
void ProxyWorld::carry(const std::shared_ptr<Link>& link) {
  if (link->abandoned ? !world_.random().chance(0.05) : link->to_node.empty()) return;
  const bool ends = link->to_node.empty();
  link->node->enqueue([link, ends, bytes = take_some(link->to_node)] {
    link->closed |= ends;
    if (link->closed) return link->session.reset();
    if (!link->session) {
      link->session = std::make_unique<test::ByteSession>(
          [&](server::SessionOwner& owner) { return link->node->connect(owner); });
    }
    link->session->receive(bytes);
  });
}

void ProxyWorld::after_turn(const SimNode& node) {
  for (const auto& link : links_) {
    if (link->node != &node || !link->session) continue;
    link->to_proxy += link->session->take_output();
    if (link->session->finished()) {
      link->session.reset();
      link->closed = true;
    } else if (link->session->can_resume()) {
      link->node->enqueue([link] {
        if (link->session) link->session->receive();
      });
    }
  }
}

void ProxyWorld::serve(Client& client) {
  client::proxy::ProxiedConnection& connection = client.connection;
  if (client.link) connection.from_leader.append(take_some(client.link->to_proxy));
  issue(client);
  connection.advance();
  check_replies(client);
  if (client.link) {
    client.link->to_node += connection.to_leader.view();
    connection.to_leader.clear();
    // A subscriber should usually live until the next leader change.
    const bool spared = client.id >= kRoleCount && !connection.awaits_resumption();
    if (client.link->closed ||
        (!stopping_ && world_.random().chance(cut_chance_ / (spared ? 20 : 1))))
      connection.drop_link();
    if (!connection.has_link()) std::exchange(client.link, nullptr)->abandoned = true;
  }
  if (!connection.wants_link()) return;
  connection.open_link();
  client.link = connect();
}

// --- the application -----------------------------------------------------------------------------

void ProxyWorld::send(Client& client, const std::string& command, Check check) {
  client.connection.from_client.append(command + "\n");
  client.expected.emplace_back(command, std::move(check));
}

void ProxyWorld::send(Client& client, const std::string& command, const std::string& reply) {
  send(client, command, [reply](const Reply& actual) { return to_text(actual) == reply; });
}

void ProxyWorld::check_replies(Client& client) {
  const bool subscribes = client.id >= kRoleCount;
  if (client.connection.finished() && !subscribes)
    throw std::runtime_error("a connection was closed");
  for (std::string_view bytes = client.connection.to_client.view(); !bytes.empty();) {
    const Reply reply = take_reply(bytes);
    if (subscribes && reply.items.at(0).text.ends_with("message")) {
      check_message(client.subscription, reply.items.back().integer);
      continue;
    }
    const auto [command, check] = client.expected.at(0);
    client.expected.pop_front();
    if (reply.is_error() || !check(reply))
      throw std::runtime_error(
          fmt::format("client {}: {} got {}", client.id, command, to_text(reply)));
  }
  client.connection.to_client.clear();
  if (client.subscription.last_received >= client.subscription.first_uncounted)
    throw std::runtime_error("a subscriber has continued after a count without it");
}

void ProxyWorld::issue(Client& client) {
  if (client.id == kConsumer && client.expected.size() < 3) {
    send(client, "BLPOP queue 0",
         [this](const Reply& reply) { return reply.items.at(1).integer == ++popped_; });
  }
  if (stopping_ || client.expected.size() > 10 || !world_.random().chance(0.15)) return;
  if (client.id == kProducer && pushed_ < popped_ + 10) {
    send(client, fmt::format("RPUSH queue {}", ++pushed_),
         [](const Reply& reply) { return reply.integer > 0; });
  } else if (client.id == kPipeliner) {
    for (uint64_t count = world_.random().between(1, 6); count > 0; --count)
      issue_on_own_keys(client);
  } else if (client.id == kPublisher) {
    for (uint64_t count = world_.random().between(1, 3); count > 0; --count) issue_message(client);
  } else if ((client.id == kWatcher || client.id == kOtherWatcher) && client.expected.empty()) {
    issue_watched_update(client);
  }
}

void ProxyWorld::issue_on_own_keys(Client& client) {
  int64_t& counter = client.counters[client.database];
  switch (world_.random().below(6)) {
    case 0:
      return send(client, "INCR n", std::to_string(++counter));
    case 1:
      return send(client, "GET n", counter == 0 ? "nil" : fmt::format("'{}'", counter));
    case 2:
      return send(client, slow_script("'INCR','n'"), std::to_string(++counter));
    case 3:
      send(client, "SET lock 1 NX", "OK");
      send(client, "SET lock 2 NX", "nil");
      return send(client, "DEL lock", "1");
    case 4:
      client.database ^= 1;
      return send(client, fmt::format("SELECT {}", client.database), "OK");
    default:
      client.database ^= 1;
      send(client, "MULTI", "OK");
      send(client, "INCR n", "QUEUED");
      send(client, fmt::format("SELECT {}", client.database), "QUEUED");
      return send(client, "EXEC", fmt::format("[{}, OK]", ++counter));
  }
}

void ProxyWorld::issue_watched_update(Client& client) {
  send(client, "WATCH watched", "OK");
  send(client, "GET watched", [this, &client, at_least = updates_](const Reply& value) {
    send(client, "MULTI", "OK");
    send(client, "INCR watched", "QUEUED");
    send(client, "EXEC", [this, next = value.integer + 1](const Reply& result) {
      updates_ += result.is_nil() ? 0 : 1;
      return result.is_nil() || result.items.at(0).integer == next;
    });
    return value.integer % kScriptIncrement >= at_least;
  });
}

void ProxyWorld::issue_message(Client& client) {
  const int64_t number = ++published_;
  const auto counted = [this, number](const Reply& reply) {
    const Reply& count = reply.items.empty() ? reply : reply.items.back();
    for (Client& other : clients_) {
      Subscription& subscription = other.subscription;
      if (count.integer == 0 && number >= subscription.due_from)
        subscription.first_uncounted = std::min(subscription.first_uncounted, number);
    }
    return count.kind == Reply::Kind::kInteger;
  };
  switch (world_.random().below(5)) {
    case 0:
      return send(client, fmt::format("PUBLISH news {}", number), counted);
    case 1:
      return send(client, fmt::format("SPUBLISH news {}", number), counted);
    case 2:
      return send(client, fmt::format("SET {} notifies PX 50", number), "OK");
    case 3:
      return send(client, fmt::format("{} {}", slow_script("'PUBLISH','news',ARGV[1]"), number),
                  counted);
    default:
      send(client, "MULTI", "OK");
      send(client, fmt::format("PUBLISH news {}", number), "QUEUED");
      return send(client, "EXEC", counted);
  }
}

// Returns an EVAL that makes the call at a random step, and may pause before and after it.
std::string ProxyWorld::slow_script(const std::string& call) {
  const uint64_t before = world_.random().below(3) * 1500;
  const uint64_t after = world_.random().below(3) * 1500;
  return fmt::format(
      "EVAL \"for i=1,{} do end local r=redis.call({}) for i=1,{} do end return r\" 0", before,
      call, after);
}

// The outcome does not matter. A watcher notices if EXEC misses the change.
void ProxyWorld::run_direct_script() {
  if (!direct_ || direct_->closed || direct_->node != leader_) {
    if (direct_) direct_->abandoned = true;
    direct_ = connect();
  } else if (direct_->to_proxy.empty() || !world_.random().chance(0.2)) {
    return;
  }
  direct_->to_proxy.clear();
  direct_->to_node += slow_script(fmt::format("'INCRBY','watched',{}", kScriptIncrement)) + "\n";
}

void ProxyWorld::add_subscriber() {
  Client& client = clients_.emplace_back(context_, ++last_id_);
  send(client, "SUBSCRIBE news", "['subscribe', 'news', 1]");
  send(client, "PSUBSCRIBE *@5__:set", "['psubscribe', '*@5__:set', 2]");
  send(client, "SSUBSCRIBE news", [this, &client](const Reply& reply) {
    client.subscription.due_from = published_ + 1;
    return reply.items.at(2).integer == 1;
  });
}

void ProxyWorld::check_message(Subscription& subscription, int64_t number) {
  const int64_t last = std::exchange(subscription.last_received, number);
  if (number <= last || number > std::max(last + 1, subscription.due_from))
    throw std::runtime_error(fmt::format("the subscriber got message {} after {}", number, last));
}

}  // namespace raftkv::sim
