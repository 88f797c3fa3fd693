// Sorts the part of the items that a client asked for, and puts equal items into the same order as
// Redis does.
//
// Clients see that order: if ten locations are equally far away, it decides which three COUNT 3
// returns. Redis sorts a whole result stably. For a part of a result it uses the quicksort of
// Bentley and McIlroy ("Engineering a Sort Function", 1993), which is not stable. PartialSort makes
// the same comparisons and exchanges.
//
// For some orders of the items that quicksort takes quadratic time, and clients choose the order:
// a million items could keep all replicas busy for hours. So a range that is the result of
// kPartitionsMax partitions is sorted stably instead. A million items in random order need about
// half as many.
#pragma once

#include <algorithm>
#include <compare>
#include <cstddef>
#include <span>
#include <utility>
#include <vector>

namespace raftkv::server {

template <typename Item, typename Compare>
class PartialSort {
 public:
  PartialSort(std::span<Item> items, size_t first, size_t count, Compare compare)
      : items_(items), first_(first), end_(first + count), compare_(std::move(compare)) {}

  void run() {
    if (first_ == 0 && end_ == items_.size()) return sort_stably(0, items_.size());
    sort(0, items_.size(), 0);
  }

 private:
  static constexpr size_t kInsertionMax = 6;
  static constexpr size_t kMedianOfThreeSizeMax = 40;
  static constexpr int kPartitionsMax = 64;

  // After a partition, the items in [less, greater) are equal to the pivot. Those before and after
  // them are still to be sorted.
  struct Partition {
    size_t less;
    size_t greater;
  };

  void sort(size_t begin, size_t end, int partitions) {
    while (end - begin > kInsertionMax) {
      if (++partitions > kPartitionsMax) return sort_stably(begin, end);
      const Partition found = partition(begin, end);
      if (found.less - begin > 1 && overlaps_wanted_range(begin, found.less)) {
        sort(begin, found.less, partitions);
      }
      if (end - found.greater <= 1 || !overlaps_wanted_range(found.greater, end)) return;
      begin = found.greater;
    }
    for (size_t next = begin + 1; next < end; ++next) {
      for (size_t at = next; at > begin && compare(at - 1, at) > 0; --at) swap(at - 1, at);
    }
  }

  void sort_stably(size_t begin, size_t end) {
    std::ranges::stable_sort(items_.subspan(begin, end - begin),
                             [this](const Item& a, const Item& b) { return compare_(a, b) < 0; });
  }

  bool overlaps_wanted_range(size_t begin, size_t end) const {
    return begin < end_ && end > first_;
  }

  // Items that are equal to the pivot are collected at both ends first, and then moved to the
  // middle.
  Partition partition(size_t begin, size_t end) {
    swap(begin, pivot(begin, end));
    size_t equal_left = begin + 1;
    size_t left = begin + 1;
    size_t right = end - 1;
    size_t equal_right = end - 1;
    while (true) {
      for (; left <= right; ++left) {
        const std::partial_ordering order = compare(left, begin);
        if (order > 0) break;
        if (order == 0) swap(equal_left++, left);
      }
      for (; left <= right; --right) {
        const std::partial_ordering order = compare(right, begin);
        if (order < 0) break;
        if (order == 0) swap(right, equal_right--);
      }
      if (left > right) break;
      swap(left++, right--);
    }
    const size_t less = left - equal_left;
    const size_t greater = equal_right - right;
    exchange(begin, left, std::min(equal_left - begin, less));
    exchange(left, end, std::min(greater, end - equal_right - 1));
    return {begin + less, end - greater};
  }

  // Exchanges the `count` items from `begin` on with the last `count` items before `end`.
  void exchange(size_t begin, size_t end, size_t count) {
    for (size_t i = 0; i < count; ++i) swap(begin + i, end - count + i);
  }

  size_t pivot(size_t begin, size_t end) const {
    const size_t size = end - begin;
    const size_t middle = begin + size / 2;
    if (size == kInsertionMax + 1) return middle;
    const size_t last = end - 1;
    if (size <= kMedianOfThreeSizeMax) return median(begin, middle, last);
    const size_t step = size / 8;
    return median(median(begin, begin + step, begin + 2 * step),
                  median(middle - step, middle, middle + step),
                  median(last - 2 * step, last - step, last));
  }

  // If items are equal, this must choose the same one as Redis.
  size_t median(size_t a, size_t b, size_t c) const {
    if (compare(a, b) < 0) {
      if (compare(b, c) < 0) return b;
      return compare(a, c) < 0 ? c : a;
    }
    if (compare(b, c) > 0) return b;
    return compare(a, c) < 0 ? a : c;
  }

  std::partial_ordering compare(size_t a, size_t b) const { return compare_(items_[a], items_[b]); }
  void swap(size_t a, size_t b) { std::swap(items_[a], items_[b]); }

  std::span<Item> items_;
  size_t first_;
  size_t end_;
  Compare compare_;
};

// Afterwards the `count` items from index `first` on are as in the sorted order. compare(a, b)
// returns a std::partial_ordering.
template <typename Item, typename Compare>
void partial_sort(std::vector<Item>& items, size_t first, size_t count, Compare compare) {
  PartialSort<Item, Compare>(items, first, count, std::move(compare)).run();
}

}  // namespace raftkv::server
