// Reads the options and numbers of a command.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/error.h"
#include "server/command/core/key_spec.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

template <typename T>
struct Keyword {
  std::string_view name;
  T value;
};

// Both ends are included.
struct IntegerRange {
  int64_t min = 0;
  int64_t max = INT64_MAX;
};

// Takes arguments from the front, and keeps the first error. After an error no arguments are left,
// so loops end, and each further value is 0 or empty. A parser therefore makes its checks in
// Redis's order, and the handler asks failed() once, before it looks at a key:
//
//   ArgReader in(context.args, 2);
//   while (in.option("LIMIT", 1)) limit = in.number({.min = 0}, "ERR LIMIT can't be negative");
//   in.expect_end();
//   if (in.failed()) return context.reply.error(in.error());
//
// Errors begin with their code ("ERR ..."). Only an error allocates memory.
class ArgReader {
 public:
  // Begins at args[first]. `first` is at most args.size().
  ArgReader(Args args, size_t first) : words_(args.subspan(first)) {}

  // --- these take nothing ------------------------------------------------------------------------

  bool more() const { return !words_.empty(); }
  size_t left() const { return words_.size(); }
  Args rest() const { return words_; }
  std::string_view peek() const { return more() ? words_.front() : std::string_view(); }

  // --- optional words: these never fail ----------------------------------------------------------

  // Takes the next word if it is `name`, in any case, and at least `values` words follow it.
  bool option(std::string_view name, size_t values = 0) {
    if (left() <= values || words_[0].size() != name.size() || !same_word(words_[0], name)) {
      return false;
    }
    words_ = words_.subspan(1);
    return true;
  }
  // Like option(), and sets `given` if it takes the word.
  bool flag(std::string_view name, bool& given) { return option(name) && (given = true); }
  // Like option(), for any of these words. Returns the value of the word that it takes.
  template <typename T, size_t kCount>
  std::optional<T> keyword(const Keyword<T> (&keywords)[kCount], size_t values = 0) {
    for (const Keyword<T>& each : keywords) {
      if (option(each.name, values)) return each.value;
    }
    return std::nullopt;
  }

  // --- required words: a missing one is a syntax error, unless there is a parameter for that -----

  std::string_view word() {
    const Args taken = words(1);
    return taken.empty() ? std::string_view() : taken.front();
  }
  // `error`: if fewer are left.
  Args words(uint64_t count, std::string_view error = kSyntaxError) {
    if (count <= left()) return std::exchange(words_, words_.subspan(count)).first(count);
    fail(error);
    return {};
  }
  // `error`: if the word is missing, or is none of these.
  template <typename T, size_t kCount>
  T choice(const Keyword<T> (&keywords)[kCount], std::string_view error = kSyntaxError) {
    return require(keyword(keywords), error);
  }
  int64_t integer(std::string_view no_integer = kNotAnInteger);
  int64_t integer(IntegerRange range, std::string_view outside,
                  std::string_view no_integer = kNotAnInteger);
  // An integer for which Redis has one error, whatever is wrong with it.
  int64_t number(IntegerRange range, std::string_view error) {
    return integer(range, error, error);
  }
  void expect_end(std::string_view error = kSyntaxError) {
    if (more()) fail(error);
  }

  // --- values with a parser of their own, or that Redis checks out of order ----------------------

  template <typename T>
  T require(std::optional<T> parsed, std::string_view error) {
    if (parsed) return *std::move(parsed);
    fail(error);
    return {};
  }
  template <typename T>
  T require(Result<T> parsed) {
    if (parsed) return *std::move(parsed);
    fail(parsed.error().text);
    return {};
  }
  int64_t integer_of(std::string_view text) { return require(parse_integer(text), kNotAnInteger); }

  // --- the outcome -------------------------------------------------------------------------------

  // Keeps `error`, which must not be empty, unless there is one already.
  [[gnu::cold]] void fail(std::string_view error);
  bool failed() const { return !error_.empty(); }
  const std::string& error() const { return error_; }
  // `value`, or the error: for a parser whose callers have no reader.
  template <typename T>
  Result<T> result(T value) const {
    if (failed()) return std::unexpected(error_);
    return value;
  }

 private:
  Args words_;
  std::string error_;
};

}  // namespace raftkv::server
