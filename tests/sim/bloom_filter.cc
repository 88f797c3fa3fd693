#include "tests/sim/bloom_filter.h"

#include <fmt/format.h>

#include <algorithm>

namespace raftkv::sim {

Step BloomHistory::add_next() {
  const size_t item = there_.size();
  there_.push_back(false);
  return {.args = {"BF.INSERT", "bloom", "CAPACITY", "2", "ITEMS", std::to_string(item)},
          .replied = [this, item](const Reply& reply) {
            there_[item] = true;
            return reply.items.at(0).is_error() ? reply.items[0].text : "";
          }};
}

Step BloomHistory::read(size_t first) {
  Words args = {"BF.MEXISTS", "bloom"};
  for (size_t item = first; item < there_.size(); ++item) args.push_back(std::to_string(item));
  return {.args = std::move(args), .replied = [this, first, before = there_](const Reply& reply) {
            for (size_t item = first; item < before.size(); ++item) {
              const bool found = reply.items.at(item - first).integer == 1;
              if (found) there_[item] = true;
              if (before[item] && !found)
                return fmt::format("the Bloom filter has lost item {}", item);
            }
            return std::string();
          }};
}

std::string BloomHistory::check_final(const FinalRead& final_read) {
  if (there_.empty()) return {};
  const Step step = read(0);
  return step.replied(final_read(step.args));
}

Pipeline BloomFilter::next(Random& random) {
  constexpr size_t kReadItemsMax = 8;
  Step add = history_.add_next();
  if (random.chance(0.1)) add.args = in_script(std::move(add.args));
  if (random.chance(0.5)) return {add};
  return {add, history_.read(history_.size() - std::min(history_.size(), kReadItemsMax))};
}

}  // namespace raftkv::sim
