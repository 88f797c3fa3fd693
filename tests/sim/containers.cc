#include "tests/sim/containers.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

namespace raftkv::sim {

namespace {

struct ContainerWords {
  const char* key;
  const char* add;
  const char* remove;
  Words read;
};
const ContainerWords& words_of(ContainerType type) {
  static const ContainerWords kAll[kContainerTypes] = {
      {"hash", "HSET", "HDEL", {"HGETALL", "hash"}},
      {"list", "RPUSH", "LREM", {"LRANGE", "list", "0", "-1"}},
      {"set", "SADD", "SREM", {"SMEMBERS", "set"}},
      {"zset", "ZADD", "ZREM", {"ZRANGE", "zset", "0", "-1", "WITHSCORES"}},
      {"stream", "XADD", "XDEL", {"XRANGE", "stream", "-", "+"}},
      {"json", "JSON.MERGE", "JSON.DEL", {"JSON.RESP", "json"}},
  };
  return kAll[static_cast<size_t>(type)];
}

// A small container is often empty, so its key is deleted and created again.
constexpr size_t kSmallElements = 3;
// No small encoding holds more.
constexpr size_t kLargeElements = 512;

// The value of a field, or the score. Its order is not that of the numbers.
int64_t value_of_element(size_t number) {
  return static_cast<int64_t>(number * 7919 % 1009);
}

Step add_to(ContainerHistory& history, Random& random) {
  const size_t count = random.between(1, history.added_at_once_max());
  auto [args, first] = history.begin_add(count);
  return {.args = std::move(args),
          .replied = [&history, first = first,
                      count](const Reply& reply) { return history.added(first, count, reply); },
          .lost =
              [&history, first = first, count](bool maybe) {
                if (!maybe) history.not_added(first, count);
              }};
}

Step remove_from(ContainerHistory& history, Random& random) {
  auto [args, number] = history.begin_remove(random);
  return {.args = std::move(args),
          .replied = [&history, number = number](
                         const Reply& reply) { return history.removed(number, reply); },
          .lost =
              [&history, number = number](bool maybe) {
                if (!maybe) history.not_removed(number);
              }};
}

// Turns the names and values after the key into the path and the patch of JSON.MERGE.
void make_merge_patch(Words& args) {
  std::string patch;
  for (size_t i = 2; i < args.size(); i += 2)
    patch += fmt::format("{}\"{}\":{}", i == 2 ? '{' : ',', args[i], args[i + 1]);
  args.resize(2);
  args.insert(args.end(), {"$", patch + '}'});
}

}  // namespace

std::string ContainerHistory::key() const {
  return words_of(type_).key;
}

bool ContainerHistory::wants_removal(Random& random) const {
  return present_.size() > (large_ ? kLargeElements : 0) + random.below(kSmallElements);
}

size_t ContainerHistory::added_at_once_max() const {
  if (type_ == ContainerType::kStream) return 1;
  return large_ ? 60 : 2;
}

std::pair<Words, size_t> ContainerHistory::begin_add(size_t count) {
  Words args = {words_of(type_).add, key()};
  if (type_ == ContainerType::kStream) args.emplace_back("*");
  const size_t first = elements_.size();
  for (size_t number = first; number < first + count; ++number) {
    std::string name = std::to_string(number);
    if (long_elements_ && number % 16 == 15) name.append(number * 37 % 400, 'e');
    const std::string value = std::to_string(value_of_element(number));
    if (type_ == ContainerType::kSortedSet) args.push_back(value);
    args.push_back(name);
    if (type_ == ContainerType::kHash || type_ == ContainerType::kStream ||
        type_ == ContainerType::kJson)
      args.push_back(value);
    elements_.push_back({.name = std::move(name), .sent = ++clock_});
  }
  if (type_ == ContainerType::kJson) make_merge_patch(args);
  return {std::move(args), first};
}

void ContainerHistory::note_there(size_t number) {
  if (elements_[number].there != kNever) return;
  elements_[number].there = ++clock_;
  present_.insert(number);
}

std::string ContainerHistory::added(size_t first, size_t count, const Reply& reply) {
  for (size_t number = first; number < first + count; ++number) note_there(number);
  if (type_ == ContainerType::kStream) return note_stream_id(first, reply.text);
  if (type_ == ContainerType::kJson) return reply.text == "OK" ? "" : "JSON.MERGE has failed";
  // RPUSH replies with the length of the list.
  const auto told = static_cast<size_t>(reply.integer);
  if (type_ == ContainerType::kList ? told >= count : told == count) return {};
  return fmt::format("the {} got {} new elements, but the reply is {}", key(), count, told);
}

std::string ContainerHistory::note_stream_id(size_t number, const std::string& id) {
  const std::string before = std::exchange(elements_[number].stream_id, id);
  if (before.empty() || before == id) return {};
  return fmt::format("element {} of the stream has the IDs {} and {}", number, before, id);
}

void ContainerHistory::not_added(size_t first, size_t count) {
  for (size_t number = first; number < first + count; ++number) elements_[number].gone = 0;
}

std::pair<Words, size_t> ContainerHistory::begin_remove(Random& random) {
  const auto place = static_cast<std::ptrdiff_t>(random.below(present_.size()));
  const size_t number = present_.extract(std::next(present_.begin(), place)).value();
  const Element& element = elements_[number];
  Words args = {words_of(type_).remove, key()};
  if (type_ == ContainerType::kList) args.emplace_back("0");
  args.push_back(type_ == ContainerType::kStream ? element.stream_id : element.name);
  return {std::move(args), number};
}

std::string ContainerHistory::removed(size_t number, const Reply& reply) {
  elements_[number].gone = ++clock_;
  if (reply.integer == 1) return {};
  return fmt::format("element {} was removed from the {} {} times", number, key(), reply.integer);
}

Step ContainerHistory::read() {
  return {.args = words_of(type_).read,
          .replied = [this, began = ++clock_](const Reply& reply) { return check(reply, began); }};
}

std::string ContainerHistory::check(const Reply& reply, uint64_t began) {
  const bool json = type_ == ContainerType::kJson;  // its first item is "{"
  const bool pairs = json || type_ == ContainerType::kHash || type_ == ContainerType::kSortedSet;
  const bool stream = type_ == ContainerType::kStream;
  std::vector<size_t> numbers;
  std::vector<bool> shown(elements_.size());
  for (size_t i = json ? 1 : 0; i < reply.items.size(); i += pairs ? 2 : 1) {
    const Reply& item = reply.items[i];
    const Reply& name = stream ? item.items.at(1).items.at(0) : item;
    const Reply* value = pairs ? &reply.items.at(i + 1) : nullptr;
    if (stream) value = &item.items[1].items.at(1);
    const auto number = static_cast<size_t>(name.integer);
    std::string wrong = check_element(name, value, began);
    if (wrong.empty() && stream) wrong = note_stream_id(number, item.items[0].text);
    if (!wrong.empty()) return wrong;
    if (shown[number]) return fmt::format("the {} has element {} twice", key(), number);
    shown[number] = true;
    numbers.push_back(number);
    note_there(number);
  }
  for (const size_t number : present_) {
    if (elements_[number].there < began && !shown[number]) {
      return fmt::format("the {} has lost element {}", key(), number);
    }
  }
  if (numbers.size() > kLargeElements) ++large_reads_;
  return check_order(numbers);
}

std::string ContainerHistory::check_element(const Reply& name, const Reply* value,
                                            uint64_t began) const {
  const auto number = static_cast<size_t>(name.integer);
  if (number >= elements_.size() || elements_[number].name != name.text ||
      (value != nullptr && value->integer != value_of_element(number))) {
    return fmt::format("the {} has an element '{}' that no client sent like this", key(),
                       name.text);
  }
  if (elements_[number].gone > began) return {};
  return fmt::format("the {} has element {}, which was refused or removed", key(), number);
}

// An element of a list, stream or JSON object comes after all that were there when it was sent, and
// two neighbours never change places.
std::string ContainerHistory::check_order(const std::vector<size_t>& numbers) {
  if (type_ == ContainerType::kHash || type_ == ContainerType::kSet) return {};
  if (type_ == ContainerType::kSortedSet) {
    return std::ranges::is_sorted(numbers, {}, value_of_element) ? "" : "the zset is not sorted";
  }
  uint64_t last_sent = 0;
  for (size_t i = 1; i < numbers.size(); ++i) {
    Element& before = elements_[numbers[i - 1]];
    const Element& element = elements_[numbers[i]];
    last_sent = std::max(last_sent, before.sent);
    if (element.there < last_sent || element.last_before == numbers[i - 1]) {
      return fmt::format("the {} has element {} after a later one", key(), numbers[i]);
    }
    before.last_before = numbers[i];
  }
  return {};
}

Step Containers::once(Step write) {
  const std::string sequence = std::to_string(++sequence_);
  write.args.insert(write.args.begin(),
                    {"RAFT.ONCE", std::to_string(session_), sequence, "ACK", sequence});
  open_ = {.args = std::move(write.args),
           .replied = [this, replied = std::move(write.replied)](const Reply& reply) {
             open_.reset();
             return replied(reply);
           }};
  return *open_;
}

Pipeline Containers::next(Random& random) {
  if (open_) return {*open_};
  if (session_ == 0) return {open_lasting_session(session_)};
  Pipeline pipeline;
  for (size_t count = random.between(1, 8); count > 0; --count) {
    ContainerHistory& history = histories_[random.below(histories_.size())];
    if (random.chance(0.2)) {
      pipeline.push_back(history.read());
      continue;
    }
    Step write =
        history.wants_removal(random) ? remove_from(history, random) : add_to(history, random);
    if (random.chance(0.1)) write.args = in_script(std::move(write.args));
    pipeline.push_back(!open_ && random.chance(0.2) ? once(std::move(write)) : std::move(write));
  }
  return pipeline;
}

}  // namespace raftkv::sim
