// SORT: the elements of a list, set or sorted set, or values that belong to them, in order.
//
// Replicas may keep the members of a large set in different orders, but must store the same result.
// So the result never depends on the order in a large set.

#include <algorithm>
#include <expected>
#include <map>
#include <span>
#include <vector>

#include "server/command/args/container_args.h"
#include "server/command/args/partial_sort.h"
#include "server/command/sort/handlers.h"
#include "server/command/sort/options.h"
#include "server/command/sort/values.h"
#include "server/command/strings/handlers.h"
#include "storage/data/type/list.h"
#include "storage/data/type/score.h"
#include "storage/data/type/set.h"
#include "storage/data/type/sorted_set.h"

namespace raftkv::server::sort {
namespace {

using data::Type;

// The most values that a SORT with several GETs may produce, since a short call with many GETs
// could run for hours. A single GET is not limited: it yields one value per element.
constexpr uint64_t kValuesMax = 16 << 20;
constexpr char kTooManyValues[] = "ERR SORT would return too many values";
constexpr char kStoredResultTooLong[] = "ERR SORT would store more than 512 MiB";
// The bytes that GET may copy into a reply. While the reply grows, it takes up to three times as
// much memory.
constexpr uint64_t kCopiedBytesMax = uint64_t{128} << 20;
constexpr char kTooLongReply[] = "ERR SORT would copy more than 128 MiB into the reply";
// The limit on the total bytes of the key names that BY or GET patterns make from the elements.
// Without it, a 1 MB pattern and a million elements would keep all replicas busy for minutes.
constexpr uint64_t kNameBytesMax = uint64_t{2} << 30;
constexpr char kPatternNamesTooLong[] =
    "ERR SORT patterns would expand to more than 2 GiB of key names";
constexpr char kNotNumbers[] = "ERR One or more scores can't be converted into double";

using Elements = std::vector<std::string_view>;

uint64_t size_of(const data::Entry* entry) {
  return entry == nullptr ? 0 : data::trees_of(entry, data::type_of(*entry)).front().size();
}

// The `count` elements from the rank `first` on, which must exist.
Elements elements_of(const data::Entry* entry, uint64_t first, uint64_t count) {
  Elements elements;
  if (count == 0) return elements;
  elements.reserve(count);
  if (data::type_of(*entry) == Type::kZset) {
    auto at = data::view_of<data::SortedSet>(entry).at(first);
    for (; elements.size() < count; at.next()) elements.push_back(at.member());
  } else {
    data::Cursor at = data::type_of(*entry) == Type::kList
                          ? data::view_of<data::List>(entry).at(first)
                          : data::view_of<data::Set>(entry).at(first);
    for (; elements.size() < count; at.next()) elements.push_back(at.key());
  }
  return elements;
}

// Parses a sort weight. As in Redis, a zero byte ends the number. Nothing if `text` is empty,
// begins with white space, or is not a number within the range of a double.
std::optional<double> weight_of(std::string_view text) {
  constexpr size_t kDigitsMax = 400;  // the largest double has 309
  if (text.empty() || text.size() > kDigitsMax) return std::nullopt;
  return text.front() == '\0' ? 0 : data::parse_score(text.substr(0, text.find('\0')));
}

// An element, and the number that it is sorted by.
struct WeightedElement {
  std::string_view element;
  double weight = 0;
};

class Sorter {
 public:
  Sorter(const data::Keyspace& keyspace, data::Clock& clock, const Options& options)
      : values_(keyspace, clock), options_(options) {}

  // The elements of the entry that the call selects, in order, or the error.
  std::expected<Elements, const char*> sorted(const data::Entry* entry) {
    const uint64_t size = size_of(entry);
    const uint64_t start = std::min(options_.start, size);
    const uint64_t count = std::min(options_.count, size - start);
    const bool is_set = entry != nullptr && data::type_of(*entry) == Type::kSet;
    // Pre-sort a set's members so that all replicas get the same order even with BY nosort, as
    // Redis does in scripts. An intset is in numeric order already.
    const bool presorts =
        is_set && data::view_of<data::Set>(entry).encoding() != data::Set::Encoding::kIntset;
    Elements elements;
    if (options_.ordered || presorts) {
      elements = elements_of(entry, 0, size);
      if (presorts) std::ranges::sort(elements);
      if (const char* error = options_.ordered ? order(elements, start, count) : nullptr) {
        return std::unexpected(error);
      }
      elements.erase(elements.begin(), elements.begin() + static_cast<ptrdiff_t>(start));
      elements.resize(count);
    } else {
      const bool backwards = options_.descending && !is_set;
      elements = elements_of(entry, backwards ? size - start - count : start, count);
      if (backwards) std::ranges::reverse(elements);
    }
    if (options_.get.size() > 1 && count > kValuesMax / options_.get.size()) {
      return std::unexpected(kTooManyValues);
    }
    if (!pattern_names_within_limit(options_.get, elements))
      return std::unexpected(kPatternNamesTooLong);
    return elements;
  }

  // Calls visit(value) for each value that the call returns or stores.
  template <typename Visit>
  void for_each_value(const Elements& elements, Visit visit) {
    for (const std::string_view element : elements) {
      if (options_.get.empty()) visit(Value{.text = element, .exists = true});
      for (const std::string_view pattern : options_.get) visit(values_.find(pattern, element));
    }
  }

 private:
  static bool pattern_names_within_limit(std::span<const std::string_view> patterns,
                                         const Elements& elements) {
    uint64_t in_elements = 0;
    for (const std::string_view element : elements) in_elements += element.size();
    uint64_t bytes = 0;
    for (const std::string_view pattern : patterns) {
      if (pattern != "#") bytes += in_elements + elements.size() * pattern.size();
      if (bytes > kNameBytesMax) return false;
    }
    return true;
  }

  // Puts the `count` elements from `start` on in their places. Returns null, or the error.
  const char* order(Elements& elements, uint64_t start, uint64_t count) {
    if (options_.by && !pattern_names_within_limit({&*options_.by, 1}, elements)) {
      return kPatternNamesTooLong;
    }
    const bool done = options_.alpha ? order_texts(elements, start, count)
                                     : order_numbers(elements, start, count);
    return done ? nullptr : kNotNumbers;
  }

  bool order_numbers(Elements& elements, uint64_t start, uint64_t count) {
    std::vector<WeightedElement> items;
    items.reserve(elements.size());
    for (const std::string_view element : elements) {
      Value value{.text = element, .exists = true};
      if (options_.by) value = values_.find(*options_.by, element);
      const auto weight = value.exists ? weight_of(value.text) : std::optional(0.0);
      if (!weight) return false;
      items.push_back({element, *weight});
    }
    order(items, start, count, [](const WeightedElement& a, const WeightedElement& b) {
      const std::partial_ordering by_weight = a.weight <=> b.weight;
      return by_weight != 0 ? by_weight : std::partial_ordering(a.element <=> b.element);
    });
    std::ranges::transform(items, elements.begin(), &WeightedElement::element);
    return true;
  }

  bool order_texts(Elements& elements, uint64_t start, uint64_t count) {
    if (!options_.by) {
      std::ranges::sort(elements);
      if (options_.descending) std::ranges::reverse(elements);
      return true;
    }
    std::vector<std::optional<std::string_view>> texts;
    for (const std::string_view element : elements) {
      const Value value = values_.find(*options_.by, element);
      texts.push_back(value.exists ? std::optional(value.text) : std::nullopt);
    }
    const std::vector<double> ranks = ranks_of(texts);
    std::vector<WeightedElement> items;
    items.reserve(elements.size());
    for (size_t i = 0; i < elements.size(); ++i) items.push_back({elements[i], ranks[i]});
    order(items, start, count,
          [](const WeightedElement& a, const WeightedElement& b) { return a.weight <=> b.weight; });
    std::ranges::transform(items, elements.begin(), &WeightedElement::element);
    return true;
  }

  template <typename Compare>
  void order(std::vector<WeightedElement>& items, uint64_t start, uint64_t count, Compare compare) {
    partial_sort(items, start, count, [&](const WeightedElement& a, const WeightedElement& b) {
      return options_.descending ? compare(b, a) : compare(a, b);
    });
  }

  // Returns the sort rank of each text, 0 for an absent one. Texts at the same address are sorted
  // as one, or a million references to a 512 MB value would keep all replicas busy for days.
  static std::vector<double> ranks_of(const std::vector<std::optional<std::string_view>>& texts) {
    using Bytes = std::pair<const char*, size_t>;
    std::map<Bytes, double> rank_of;
    for (const auto& text : texts) {
      if (text) rank_of[{text->data(), text->size()}] = 0;
    }
    const auto view = [](const Bytes& bytes) {
      return std::string_view(bytes.first, bytes.second);
    };
    std::vector<std::pair<std::string_view, double*>> ordered;
    for (auto& [bytes, rank] : rank_of) ordered.emplace_back(view(bytes), &rank);
    std::ranges::sort(ordered, {}, [](const auto& pair) { return pair.first; });
    double rank = 1;
    for (size_t i = 0; i < ordered.size(); ++i) {
      if (i > 0 && ordered[i].first != ordered[i - 1].first) ++rank;
      *ordered[i].second = rank;
    }
    std::vector<double> ranks;
    for (const auto& text : texts) {
      ranks.push_back(text ? rank_of[{text->data(), text->size()}] : 0);
    }
    return ranks;
  }

  PatternLookup values_;
  const Options& options_;
};

// Replies with SORT's result. Large strings are shared with the reply, other values copied. GET
// could copy one value any number of times, so beyond kCopiedBytesMax the reply is an error.
void reply(DataContext& context, Sorter& sorter, const Options& options, const Elements& elements) {
  const resp::ReplyBuffer::Position before = context.reply.buffer().end();
  uint64_t copied = 0;
  context.reply.array(elements.size() * std::max<size_t>(options.get.size(), 1));
  sorter.for_each_value(elements, [&](const Value& value) {
    const bool held = value.entry != nullptr && value.text.size() >= data::kLargeStringBytes;
    if (!options.get.empty() && !held) copied += value.text.size();
    if (copied > kCopiedBytesMax) return;
    if (value.exists && value.entry == nullptr) return context.reply.bulk(value.text);
    strings::reply_value(context, value.entry);
  });
  if (copied <= kCopiedBytesMax) return;
  context.reply.buffer().truncate_to(before);
  context.reply.error(kTooLongReply);
}

// The bytes of all values together. A value that several elements share counts for each of them.
uint64_t bytes_of(Sorter& sorter, const Elements& elements) {
  uint64_t bytes = 0;
  sorter.for_each_value(elements, [&](const Value& value) { bytes += value.text.size(); });
  return bytes;
}

void store(DataContext& context, Sorter& sorter, const Options& options, const Elements& elements) {
  if (!options.get.empty() && bytes_of(sorter, elements) > kStringBytesMax) {
    return context.reply.error(kStoredResultTooLong);
  }
  data::Trees trees;
  data::LazyFreeQueue lazy_free;
  data::List::Editor result(trees, lazy_free);
  sorter.for_each_value(elements,
                        [&](const Value& value) { result.push(data::ListEnd::kTail, value.text); });
  const uint64_t size = result.size();
  store_result(context, EventClass::kList, "sortstore", *options.destination,
               data::ValueRef(Type::kList, std::move(trees)), size);
}

bool can_be_sorted(const data::Entry* entry) {
  if (entry == nullptr) return true;
  const Type type = data::type_of(*entry);
  return type == Type::kList || type == Type::kSet || type == Type::kZset;
}

// A set has no fixed order, so a result that is stored without sorting is sorted by its members.
Options effective_options(Options options, const data::Entry* entry) {
  const bool is_set = entry != nullptr && data::type_of(*entry) == Type::kSet;
  if (is_set && options.destination && !options.ordered) {
    options.ordered = true;
    options.alpha = true;
    options.by.reset();
  }
  return options;
}

void run(DataContext& context, bool may_store) {
  ArgReader in(context.args, 2);
  const Options given = read_options(in, may_store);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!can_be_sorted(entry)) return context.reply.error(kWrongType);
  const Options options = effective_options(given, entry);
  Sorter sorter(context.keyspace, context.clock, options);
  const auto elements = sorter.sorted(entry);
  if (!elements) return context.reply.error(elements.error());
  if (options.destination) return store(context, sorter, options, *elements);
  reply(context, sorter, options, *elements);
}

}  // namespace

void sort(DataContext& context) {
  run(context, true);
}
void sort_ro(DataContext& context) {
  run(context, false);
}

}  // namespace raftkv::server::sort
