// Splits text at separators. The results are views into the text.
#pragma once

#include <algorithm>
#include <string_view>
#include <vector>

namespace raftkv {

// Splits at each of the characters in `separators`. Fields may be empty, and there is at least one.
inline std::vector<std::string_view> split_fields(std::string_view text,
                                                  std::string_view separators) {
  std::vector<std::string_view> fields;
  for (size_t begin = 0; begin <= text.size();) {
    const size_t end = std::min(text.find_first_of(separators, begin), text.size());
    fields.push_back(text.substr(begin, end - begin));
    begin = end + 1;
  }
  return fields;
}

// Like split_fields(), but skips empty fields, so that a long run of separators takes no memory.
inline std::vector<std::string_view> split_words(std::string_view text,
                                                 std::string_view separators) {
  std::vector<std::string_view> words;
  while (!text.empty()) {
    const std::string_view word = text.substr(0, text.find_first_of(separators));
    if (!word.empty()) words.push_back(word);
    text.remove_prefix(std::min(word.size() + 1, text.size()));
  }
  return words;
}

}  // namespace raftkv
