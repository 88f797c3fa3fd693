// A hash, a list, a set, a sorted set, a stream and a JSON object that all clients share. Each
// element has a number of its own, is added once and is removed at most once. So the history knows
// for each read which elements must be there, which must not, and in which order.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/workload.h"

namespace raftkv::sim {

enum class ContainerType : uint8_t { kHash, kList, kSet, kSortedSet, kStream, kJson };
inline constexpr size_t kContainerTypes = 6;

struct ContainerProfile {
  std::optional<ContainerType> large{};  // this container grows to many pages
  bool long_elements = false;            // some elements fit no small encoding, or no page
};

// What all clients together have learned about one container.
class ContainerHistory {
 public:
  ContainerHistory(ContainerType type, const ContainerProfile& profile)
      : type_(type), large_(profile.large == type), long_elements_(profile.long_elements) {}

  // Returns the command that adds `count` new elements, and the number of the first one.
  std::pair<Words, size_t> begin_add(size_t count);
  std::string added(size_t first, size_t count, const Reply& reply);
  void not_added(size_t first, size_t count);
  // Chooses an element that surely is there. Call this only if wants_removal() is true.
  std::pair<Words, size_t> begin_remove(Random& random);
  std::string removed(size_t number, const Reply& reply);
  void not_removed(size_t number) { present_.insert(number); }
  Step read();

  bool wants_removal(Random& random) const;
  size_t added_at_once_max() const;
  uint64_t large_reads() const { return large_reads_; }

 private:
  static constexpr uint64_t kNever = UINT64_MAX;
  // The times are values of clock_.
  struct Element {
    std::string name;
    uint64_t sent = 0;
    uint64_t there = kNever;  // when a reply first showed that the element was added
    uint64_t gone = kNever;
    std::string stream_id{};
    size_t last_before = SIZE_MAX;  // the element that came next in the last read
  };

  std::string key() const;
  std::string check(const Reply& reply, uint64_t began);
  std::string check_element(const Reply& name, const Reply* value, uint64_t began) const;
  std::string check_order(const std::vector<size_t>& numbers);
  void note_there(size_t number);
  std::string note_stream_id(size_t number, const std::string& id);

  const ContainerType type_;
  const bool large_;
  const bool long_elements_;
  uint64_t clock_ = 0;
  std::vector<Element> elements_;  // by number
  std::set<size_t> present_;       // surely added, and no removal was sent
  uint64_t large_reads_ = 0;
};

// Writes by plain commands, by scripts and by RAFT.ONCE, and reads whole containers.
class Containers final : public Workload {
 public:
  explicit Containers(std::vector<ContainerHistory>& histories) : histories_(histories) {}
  Pipeline next(Random& random) override;
  bool unfinished() const override { return open_.has_value(); }

 private:
  Step once(Step write);

  std::vector<ContainerHistory>& histories_;
  int64_t session_ = 0;
  uint64_t sequence_ = 0;
  std::optional<Step> open_;  // a RAFT.ONCE that is sent again until it has a reply
};

}  // namespace raftkv::sim
