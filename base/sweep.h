// Visits the entries of an ordered map in slices, so that periodic work on many connections does
// not make one turn of an event loop long. The map may change between slices, and a visit may erase
// its own entry. Not thread safe.
#pragma once

#include <cstddef>
#include <optional>
#include <utility>

namespace raftkv {

template <typename Key>
class Sweep {
 public:
  // Makes later slices visit every entry, including those that the current pass has visited.
  void request() { requested_ = true; }
  bool has_work() const { return requested_ || last_.has_value(); }

  // Calls visit(value) for at most `limit` entries. A slice ends with its pass.
  template <typename Map, typename Visit>
  void advance(Map& map, size_t limit, Visit visit) {
    if (!last_ && !std::exchange(requested_, false)) return;
    auto next = last_ ? map.upper_bound(*last_) : map.begin();
    for (; limit != 0 && next != map.end(); --limit) {
      last_ = next->first;
      visit(next++->second);
    }
    if (next == map.end()) last_.reset();
  }

 private:
  std::optional<Key> last_;  // of the pass in progress
  bool requested_ = false;
};

}  // namespace raftkv
