#include "tests/sim/own_keys.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

namespace raftkv::sim {

std::string OwnKeys::saw(const std::string& value) {
  if (possible_.contains(value)) return {};
  return fmt::format("{} shows '{}', but its only writer expects '{}'", key_, value,
                     fmt::join(possible_, "' or '"));
}

Step OwnKeys::set() {
  const std::string value = std::to_string(++next_value_);
  return {.args = {"SET", key_, value},
          .replied =
              [this, value](const Reply&) {
                possible_ = {value};
                return std::string();
              },
          .lost =
              [this, value](bool maybe) {
                if (maybe) possible_.insert(value);
              }};
}

Step OwnKeys::get() {
  return {.args = {"GET", key_}, .replied = [this](const Reply& reply) { return saw(reply.text); }};
}

void OwnKeys::add_transaction(Pipeline& pipeline) {
  const std::string value = std::to_string(++next_value_);
  pipeline.push_back(plain({"MULTI"}));
  pipeline.push_back(plain({"GET", key_}));
  pipeline.push_back(plain({"PING"}));
  pipeline.push_back(plain({"SET", key_, value}));
  pipeline.push_back(plain({"GET", key_}));
  pipeline.push_back({.args = {"EXEC"},
                      .replied =
                          [this, value](const Reply& reply) {
                            // A WATCH that began before a change of leadership aborts it.
                            if (reply.is_nil()) return std::string();
                            std::string wrong = saw(reply.items.at(0).text);
                            if (reply.items.at(3).text != value) {
                              wrong = "a transaction does not see its own write";
                            }
                            possible_ = {value};
                            return wrong;
                          },
                      .lost =
                          [this, value](bool maybe) {
                            if (maybe) possible_.insert(value);
                          }});
}

// The setting is replicated: nodes that start from a snapshot must have it, too.
Step OwnKeys::change_setting() const {
  const char* events = next_value_ % 8 == 0 ? "KEA" : "";
  return plain({"CONFIG", "SET", "notify-keyspace-events", events});
}

// Writes that only the digests check: random ones, and those that replace a whole database. They
// use two databases that no client has for its keys.
Step OwnKeys::change_scratch(Random& random) {
  static const Words kWrites[] = {{"SADD", "bag", "a", "b", "c", "d", "e"},
                                  {"SADD", "bag", "a", "f", "g"},
                                  {"SPOP", "bag"},
                                  {"SPOP", "bag", "2"},
                                  {"SWAPDB", "8", "9"},
                                  {"FLUSHDB"}};
  Words args = kWrites[random.below(std::size(kWrites))];
  args.insert(args.begin(), {"EVAL", "redis.call('SELECT', 8) redis.call(unpack(ARGV))", "0"});
  return plain(std::move(args));
}

Pipeline OwnKeys::next(Random& random) {
  Pipeline pipeline;
  if (database_ != 0) pipeline.push_back(plain({"SELECT", std::to_string(database_)}));
  for (size_t count = random.between(1, 8); count > 0; --count) {
    switch (random.below(13)) {
      case 0:
        add_transaction(pipeline);
        break;
      case 1:
        pipeline.push_back(next_value_ % 4 != 0 ? plain({"PING"}) : change_setting());
        break;
      case 2:
        pipeline.push_back(plain({"WAIT", std::to_string(random.below(3)), "20"}));
        break;
      case 3:
      case 4:
      case 5:
      case 6:
        pipeline.push_back(set());
        break;
      case 7:
        pipeline.push_back(change_scratch(random));
        break;
      default:
        pipeline.push_back(get());
    }
  }
  // The client's other keys are in database 0.
  if (database_ != 0) pipeline.push_back(plain({"SELECT", "0"}));
  return pipeline;
}

}  // namespace raftkv::sim
