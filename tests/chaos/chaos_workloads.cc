#include "tests/chaos/chaos_workloads.h"

#include <fmt/format.h>

#include <chrono>
#include <thread>
#include <utility>

#include "client/error_class.h"

namespace raftkv::chaos {
namespace {

using client::Reply;
using client::Retry;
using nlohmann::json;

constexpr int64_t kLockMs = 600;

Outcome outcome_of(const Result<Reply>& result) {
  if (result) return Outcome::kDone;
  return result.error().code == ErrorCode::kOutcomeUnknown ? Outcome::kUnknown : Outcome::kNotDone;
}

std::string error_of(const Result<Reply>& result) {
  return result ? "" : result.error().text;
}

json text_or_null(const Reply& reply) {
  return reply.is_nil() ? json(nullptr) : json(reply.text);
}

int64_t balance_of(const Reply& reply) {
  return reply.is_nil() ? kOpeningBalance : std::stoll(reply.text);
}

// A command whose first argument is its key.
client::Command on_key(std::vector<std::string> args, Retry retry) {
  return {.args = std::move(args), .retry = retry, .key_at = 1};
}

json micro(const char* op, const std::string& key, json value) {
  return {{"op", op}, {"key", key}, {"value", std::move(value)}};
}

}  // namespace

LeaderSession::LeaderSession(const LoadPlan& plan, uint64_t seed) : plan_(plan), next_(seed) {}

bool LeaderSession::connect() {
  if (connection_ && connection_->usable()) return true;
  connection_.reset();
  const Address to = target_ ? *target_ : plan_.nodes[next_++ % plan_.nodes.size()];
  target_.reset();
  auto made = client::Connection::connect(to, client::Clock::now() + plan_.client.connect_timeout);
  if (!made) return false;
  connection_ = *std::move(made);
  target_ = to;
  return true;
}

Result<Reply> LeaderSession::ask(std::vector<std::string> args) {
  connection_->append(args);
  auto reply = connection_->receive(client::Clock::now() + plan_.client.command_timeout);
  if (!reply) {
    connection_.reset();
    target_.reset();
    return reply;
  }
  if (reply->is_error()) {
    const client::ErrorClass error_class = client::classify_error(reply->text);
    if (error_class != client::ErrorClass::kFinal) {
      const std::optional<Address> from = std::exchange(target_, std::nullopt);
      if (error_class == client::ErrorClass::kMoved) target_ = client::moved_to(reply->text, *from);
      connection_.reset();
    }
  }
  return reply;
}

Load::Load(const LoadPlan& plan, History& history, int64_t id, uint64_t seed)
    : plan_(plan),
      history_(history),
      id_(id),
      random_(seed),
      client_(plan.nodes, plan.client),
      session_(plan, seed) {}

void Load::step() {
  // Each workload with its share of the steps, in percent.
  static constexpr std::pair<void (Load::*)(), int64_t> kShares[] = {
      {&Load::registers, 20}, {&Load::counters, 10},   {&Load::appends, 10},   {&Load::swaps, 12},
      {&Load::transfer, 8},   {&Load::audit, 4},       {&Load::lock, 8},       {&Load::lists, 8},
      {&Load::sets, 8},       {&Load::sorted_sets, 8}, {&Load::other_types, 4}};
  int64_t rest = draw(0, 99);
  for (const auto& [workload, share] : kShares) {
    if (rest < share) return (this->*workload)();
    rest -= share;
  }
}

int64_t Load::draw(int64_t from, int64_t to) {
  return std::uniform_int_distribution<int64_t>(from, to)(random_);
}

int64_t Load::epoch() const {
  return (now_ns() - plan_.start_ns) / plan_.epoch_ns;
}

std::string Load::key(const char* kind) {
  return fmt::format("{}:{}:{}", kind, epoch(), draw(0, plan_.keys - 1));
}

std::string Load::unique() {
  return fmt::format("{}.{}", id_, ++serial_);
}

void Load::get(const std::string& name) {
  const int64_t call = now_ns();
  const Result<Reply> result = client_.command(on_key({"GET", name}, Retry::kRead));
  json fields = {{"client", id_}, {"op", "get"}, {"key", name}};
  fields["value"] = result ? text_or_null(*result) : json(nullptr);
  history_.record(std::move(fields), call, outcome_of(result), error_of(result));
}

json Load::read_elements(const std::string& op, const std::vector<std::string>& args) {
  const int64_t call = now_ns();
  const Result<Reply> result = client_.command(on_key(args, Retry::kRead));
  const bool scored = op == "zrange";
  json elements = json::array();
  for (size_t i = 0; result && i < result->elements.size(); i += scored ? 2 : 1) {
    const json member = result->elements[i].text;
    elements.push_back(scored ? json::array({member, result->elements.at(i + 1).text}) : member);
  }
  history_.record({{"client", id_}, {"op", op}, {"key", args[1]}, {"value", elements}}, call,
                  outcome_of(result), error_of(result));
  return elements;
}

std::optional<Reply> Load::write(json fields, std::vector<std::string> args) {
  fields["client"] = id_;
  const int64_t call = now_ns();
  // The command is never sent twice, because that would be a second operation.
  Result<Reply> result = client_.command(on_key(std::move(args), Retry::kUnsafe));
  if (result) {
    const std::string op = fields["op"];
    if (op == "cas") {
      fields["result"] = !result->is_nil();
    } else if (op != "set") {
      fields["result"] = result->integer;
    }
  }
  history_.record(std::move(fields), call, outcome_of(result), error_of(result));
  if (!result) return std::nullopt;
  return std::move(*result);
}

void Load::registers() {
  const std::string name = key("reg");
  const int64_t what = draw(0, 9);
  if (what < 5) return get(name);
  if (what == 9) {
    write({{"op", "del"}, {"key", name}}, {"DEL", name});
  } else {
    const std::string value = unique();
    write({{"op", "set"}, {"key", name}, {"value", value}}, {"SET", name, value});
  }
}

void Load::counters() {
  const std::string name = key("ctr");
  if (draw(0, 2) == 0) return get(name);
  write({{"op", "incr"}, {"key", name}, {"value", 1}}, {"INCR", name});
}

void Load::appends() {
  const std::string name = key("app");
  if (draw(0, 2) == 0) return get(name);
  const std::string value = unique() + ";";
  write({{"op", "append"}, {"key", name}, {"value", value}}, {"APPEND", name, value});
}

void Load::lists() {
  const std::string name = key("list");
  if (draw(0, 2) == 0) {
    read_elements("lrange", {"LRANGE", name, "0", "-1"});
    return;
  }
  const std::string value = unique();
  write(micro("rpush", name, value), {"RPUSH", name, value});
}

// Each member is added only once, so that a read shows which writes it saw.
void Load::sets() {
  const std::string name = key("set");
  if (draw(0, 1) == 0) {
    const std::string member = unique();
    write(micro("sadd", name, member), {"SADD", name, member});
    return;
  }
  const json members = read_elements("smembers", {"SMEMBERS", name});
  if (members.empty() || draw(0, 1) == 0) return;
  const std::string member = members.front();
  write(micro("srem", name, member), {"SREM", name, member});
}

void Load::sorted_sets() {
  const std::string name = key("zset");
  const int64_t number = draw(0, 9);
  // One member is long. It turns a small sorted set into a large one.
  const std::string member(number == 0 ? 65 : 1, static_cast<char>('a' + number));
  const int64_t what = draw(0, 9);
  if (what < 4) {
    read_elements("zrange", {"ZRANGE", name, "0", "-1", "WITHSCORES"});
  } else if (what < 6) {
    write(micro("zrem", name, member), {"ZREM", name, member});
  } else {
    // The first digits mix the order. The others make the score unique.
    const std::string score = fmt::format("{}{:04d}{:09d}", draw(1, 99), id_, ++serial_);
    write(micro("zadd", name, json::array({json::array({member, score})})),
          {"ZADD", name, score, member});
  }
}

// The commands on streams depend on the time, which must be the same on all members.
void Load::other_types() {
  const std::string stream = key("stream");
  const client::Command commands[] = {
      {.args = {"HSET", key("hash"), std::to_string(draw(0, 9)), unique()}, .key_at = 1},
      {.args = {"XGROUP", "CREATE", stream, "group", "0", "MKSTREAM"}, .key_at = 2},
      {.args = {"XADD", stream, "MAXLEN", "10", "*", "token", unique()}, .key_at = 1},
      {.args = {"XREADGROUP", "GROUP", "group", std::to_string(id_), "STREAMS", stream, ">"},
       .key_at = 5}};
  client_.pipeline(commands);
}

void Load::swaps() {
  const std::string name = key("cas");
  const int64_t what = draw(0, 9);
  if (what < 3) return get(name);
  if (what < 6) return watched_swap(name);
  if (what < 8) {
    write({{"op", "del"}, {"key", name}}, {"DEL", name});
    return;
  }
  const std::string value = unique();
  write({{"op", "cas"}, {"key", name}, {"expect", nullptr}, {"value", value}},
        {"SET", name, value, "NX"});
}

std::optional<Reply> Load::watch_and_read(const std::vector<std::string>& keys,
                                          std::vector<std::string> read) {
  if (!session_.connect()) {
    // No node leads. The load goes on asking, but with pauses.
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
    return std::nullopt;
  }
  std::vector<std::string> watch = {"WATCH"};
  watch.insert(watch.end(), keys.begin(), keys.end());
  auto watched = session_.ask(watch);
  // With shards, most keys are not where the last transaction ran.
  if (watched && watched->is_error() && session_.connect()) watched = session_.ask(watch);
  if (!watched || watched->is_error()) return std::nullopt;
  auto seen = session_.ask(std::move(read));
  if (!seen || seen->is_error()) {
    session_.drop();
    return std::nullopt;
  }
  return *std::move(seen);
}

// Sends MULTI, the commands and EXEC, one after the other. Nothing takes effect before EXEC is
// sent.
Load::Executed Load::execute(std::vector<std::vector<std::string>> commands) {
  commands.insert(commands.begin(), {"MULTI"});
  for (auto& command : commands) {
    const auto queued = session_.ask(std::move(command));
    if (!queued || queued->is_error()) {
      session_.drop();
      return {Outcome::kNotDone, queued ? queued->text : queued.error().text, {}, now_ns()};
    }
  }
  const int64_t call = now_ns();
  auto reply = session_.ask({"EXEC"});
  if (!reply) return {Outcome::kUnknown, reply.error().text, {}, call};
  if (reply->is_nil()) return {Outcome::kNotDone, "", {}, call};  // a watched key has changed
  if (reply->is_error()) {
    const bool unknown = client::classify_error(reply->text) == client::ErrorClass::kUnknown;
    return {unknown ? Outcome::kUnknown : Outcome::kNotDone, reply->text, {}, call};
  }
  for (const Reply& element : reply->elements) {
    if (element.is_error()) return {Outcome::kUnknown, "in EXEC: " + element.text, {}, call};
  }
  return {Outcome::kDone, "", *std::move(reply), call};
}

void Load::watched_swap(const std::string& name) {
  const auto seen = watch_and_read({name}, {"GET", name});
  if (!seen) return;
  const std::string value = unique();
  const Executed done = execute({{"SET", name, value}});
  json fields = {{"client", id_}, {"op", "cas"}, {"key", name}, {"value", value}};
  fields["expect"] = text_or_null(*seen);
  // If the value was not swapped, another client has changed it. Then the operation had no effect,
  // and says nothing about the value.
  if (done.outcome == Outcome::kDone) fields["result"] = true;
  history_.record(std::move(fields), done.call, done.outcome, done.error);
}

void Load::transfer() {
  const std::string bank = fmt::format("{{bank:{}}}:", epoch());
  const int64_t from = draw(0, kAccounts - 1);
  const int64_t to = (from + draw(1, kAccounts - 1)) % kAccounts;
  const std::string source = bank + std::to_string(from);
  const std::string target = bank + std::to_string(to);
  const auto seen = watch_and_read({source, target}, {"MGET", source, target});
  if (!seen || seen->elements.size() != 2) return;
  const int64_t amount = draw(1, 20);
  const std::string less = std::to_string(balance_of(seen->elements[0]) - amount);
  const std::string more = std::to_string(balance_of(seen->elements[1]) + amount);
  const Executed done = execute({{"SET", source, less}, {"SET", target, more}});
  json ops = json::array({micro("get", source, text_or_null(seen->elements[0])),
                          micro("get", target, text_or_null(seen->elements[1])),
                          micro("set", source, less), micro("set", target, more)});
  history_.record({{"client", id_}, {"op", "txn"}, {"ops", std::move(ops)}}, done.call,
                  done.outcome, done.error);
}

void Load::audit() {
  if (!session_.connect()) return;
  const std::string bank = fmt::format("{{bank:{}}}:", epoch());
  std::vector<std::string> read = {"MGET"};
  for (int i = 0; i < kAccounts; ++i) read.push_back(bank + std::to_string(i));
  const std::vector<std::string> names(read.begin() + 1, read.end());
  const Executed done = execute({std::move(read)});
  if (done.outcome != Outcome::kDone) return;  // a read without a reply says nothing
  json ops = json::array();
  const std::vector<Reply>& values = done.reply.elements.at(0).elements;
  for (size_t i = 0; i < values.size(); ++i) {
    ops.push_back(micro("get", names.at(i), text_or_null(values[i])));
  }
  history_.record({{"client", id_}, {"op", "txn"}, {"ops", std::move(ops)}}, done.call,
                  done.outcome);
}

void Load::lock() {
  const int64_t age = epoch();
  const int64_t number = draw(0, plan_.keys - 1);
  const std::string name = fmt::format("lock:{}:{}", age, number);
  const std::string token = unique();
  const int64_t call = now_ns();
  const Result<Reply> taken = client_.command(
      on_key({"SET", name, token, "NX", "PX", std::to_string(kLockMs)}, Retry::kUnsafe));
  if (!taken || taken->is_nil()) return;
  json fields = {{"client", id_}, {"op", "lock"}, {"key", name}, {"ttl_ms", kLockMs}};
  fields["held_from"] = now_ns();
  const std::string fence = fmt::format("fence:{}:{}", age, number);
  const std::optional<Reply> fenced =
      write({{"op", "incr"}, {"key", fence}, {"value", 1}}, {"INCR", fence});
  fields["fence"] = fenced ? json(fenced->integer) : json(nullptr);
  // Simulates the work that the lock protects.
  std::this_thread::sleep_for(std::chrono::milliseconds(draw(0, kLockMs / 20)));
  // Half of the locks are not released, but expire.
  fields["released"] = nullptr;
  if (draw(0, 1) == 0) {
    fields["released"] = now_ns();
    release(name, token);
  }
  history_.record(std::move(fields), call, Outcome::kDone);
}

// Compares the token first: if the lock has expired, another client may hold it now.
void Load::release(const std::string& name, const std::string& token) {
  const auto seen = watch_and_read({name}, {"GET", name});
  if (!seen) return;
  if (seen->text == token) {
    execute({{"DEL", name}});
  } else {
    session_.drop();  // ends the WATCH
  }
}

}  // namespace raftkv::chaos
