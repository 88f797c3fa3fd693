// Finds the word that a user probably meant by an unknown one.
#pragma once

#include <algorithm>
#include <cstddef>
#include <numeric>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace raftkv {

// The Levenshtein distance: how many letters must be added, removed or replaced to turn `a` into
// `b`.
inline size_t edit_distance(std::string_view a, std::string_view b) {
  std::vector<size_t> row(b.size() + 1);
  std::iota(row.begin(), row.end(), size_t{0});
  for (size_t i = 0; i < a.size(); ++i) {
    size_t diagonal = std::exchange(row[0], i + 1);
    for (size_t j = 0; j < b.size(); ++j) {
      const size_t exchanged = diagonal + (a[i] == b[j] ? 0 : 1);
      diagonal = row[j + 1];
      row[j + 1] = std::min({exchanged, row[j] + 1, diagonal + 1});
    }
  }
  return row.back();
}

// The known word that is most similar to `typed`, or begins with it; empty if none is similar.
inline std::string closest_word(std::string_view typed, std::span<const std::string> known) {
  constexpr size_t kTypedMax = 64;  // a longer text is not a misspelt word, and would take time
  if (typed.size() < 2 || typed.size() > kTypedMax) return "";
  std::string closest;
  size_t least = typed.size() / 3 + 1;
  for (const std::string& word : known) {
    const size_t distance = word.starts_with(typed) ? 1 : edit_distance(typed, word);
    if (distance >= least + (closest.empty() ? 1 : 0)) continue;
    least = distance;
    closest = word;
  }
  return closest;
}

}  // namespace raftkv
