// Random JSON documents, and writes with paths that often find something in them.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <random>
#include <string>
#include <vector>

namespace raftkv::test {

class JsonCalls {
 public:
  // Some strings are `filler`. With a long one, containers grow beyond one record and shrink again.
  JsonCalls(uint64_t seed, std::string filler) : random_(seed), filler_(std::move(filler)) {}

  std::string value(int depth) {
    const uint64_t kind = below(depth == 0 ? 3 : 8);
    if (kind == 0) return '"' + filler_ + '"';
    if (kind == 1) return one_of({"0", "1", "-7", "2.5", "1e300", "9223372036854775807"});
    if (kind == 2) return one_of({"null", "true", "false", R"("")", R"("]\"{,")"});
    const bool is_object = kind > 5;
    std::string text;
    for (uint64_t count = below(5); count > 0; --count) {
      if (!text.empty()) text += ',';
      if (is_object) text += name() + ':';
      text += value(depth - 1);
    }
    return is_object ? '{' + text + '}' : '[' + text + ']';
  }

  std::string path() {
    std::string text = below(5) == 0 ? "" : "$";
    for (uint64_t count = below(30) == 0 ? 0 : 1 + below(3); count > 0; --count) {
      text += below(3) == 0 ? '[' + name() + ']'
                            : one_of({"[0]", "[1]", "[-1]", ".*", "..*", "..a", "[1:]", "[::-2]",
                                      "[0,0,2]", "[?@.a]", "[?@>0]"});
    }
    return text.empty() ? "." : text;
  }

  // A write to the key "json".
  std::vector<std::string> write() {
    const std::string key = "json";
    switch (below(14)) {
      case 0:
        return {"JSON.SET", key, "$", document()};
      case 1:
      case 2:
        return {"JSON.SET", key, path(), value(2)};
      case 3:
        return {"JSON.MSET", key, path(), value(2), key, path(), value(1)};
      case 4:
      case 5:
        return {"JSON.MERGE", key, path(), '{' + name() + ":null," + name() + ':' + value(2) + '}'};
      case 6:
        return {one_of({"JSON.DEL", "JSON.CLEAR"}), key, path()};
      case 7:
        return {"JSON.TOGGLE", key, path()};
      case 8:
        return {one_of({"JSON.NUMINCRBY", "JSON.NUMMULTBY"}), key, path(), one_of({"2", "0.5"})};
      case 9:
        return {"JSON.STRAPPEND", key, path(), '"' + filler_ + '"'};
      case 10:
        return {"JSON.ARRAPPEND", key, path(), value(1), value(0)};
      case 11:
        return {"JSON.ARRINSERT", key, path(), index(), value(1), value(0)};
      case 12:
        return {"JSON.ARRPOP", key, path(), index()};
      default:
        return {"JSON.ARRTRIM", key, path(), index(), index()};
    }
  }

 private:
  uint64_t below(uint64_t bound) { return random_() % bound; }
  std::string one_of(std::initializer_list<const char*> words) {
    return words.begin()[below(words.size())];
  }
  std::string document() {
    const std::string array = '[' + value(3) + ',' + value(3) + ',' + value(3) + ']';
    return below(2) == 0 ? array : R"({"a":)" + array + R"(,"b":)" + value(3) + '}';
  }
  std::string name() {
    return below(20) == 0 ? R"("\n")" : one_of({R"("a")", R"("b")", R"("c d")"});
  }
  std::string index() { return one_of({"0", "1", "2", "-1", "-2"}); }

  std::mt19937_64 random_;
  std::string filler_;
};

}  // namespace raftkv::test
