#include "server/command/json/path.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <utility>

#include "storage/data/json/parser.h"
#include "storage/data/json/text.h"

namespace raftkv::server::json {
namespace {

constexpr std::string_view kBlanks = " \t\n\r";

bool is_digit(char c) {
  return c >= '0' && c <= '9';
}

// Redis also has the punctuation, and digits at the beginning.
bool is_name_character(char c) {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || is_digit(c) ||
         static_cast<uint8_t>(c) >= 0x80 || std::string_view("_-`~+#%$^/:").contains(c);
}

// Whether the text at which parsing has failed looks like one of the forms that Redis 8.10 added.
bool begins_newer_form(std::string_view rest) {
  constexpr std::string_view kOperators[] = {"in",     "nin",    "subsetof", "anyof",
                                             "noneof", "sizeof", "size",     "empty"};
  const std::string_view word =
      rest.substr(0, rest.find_first_not_of("abcdefghijklmnopqrstuvwxyz"));
  return rest.find_first_of("~+-*/%[{") == 0 || rest.substr(word.size()).starts_with('(') ||
         std::ranges::count(kOperators, word) != 0;
}

template <typename Meaning>
struct Token {
  std::string_view text;
  Meaning meaning;
};
constexpr Token<Expression::Kind> kComparisons[] = {
    {"==", Expression::Kind::kEqual},       {"!=", Expression::Kind::kNotEqual},
    {"<=", Expression::Kind::kLessOrEqual}, {">=", Expression::Kind::kGreaterOrEqual},
    {"<", Expression::Kind::kLess},         {">", Expression::Kind::kGreater},
    {"=~", Expression::Kind::kRedisSearch}};
constexpr Token<Expression::Kind> kPathFunctions[] = {{"length(", Expression::Kind::kLength},
                                                      {"count(", Expression::Kind::kCount},
                                                      {"value(", Expression::Kind::kValue},
                                                      {"match(", Expression::Kind::kMatch},
                                                      {"search(", Expression::Kind::kSearch}};

// Makes `expression` the first operand of a new one.
void wrap(Expression& expression, Expression::Kind kind) {
  Expression outer{.kind = kind};
  outer.operands.push_back(std::move(expression));
  expression = std::move(outer);
}

// A recursive descent. Each method reads the rule of its name, and returns false after an error.
class PathParser {
 public:
  explicit PathParser(std::string_view text) : text_(text) {}

  bool path(Path& path) {
    // `$a` is the legacy path of the member "$a".
    path.legacy = peek() != '$' || (text_.size() > 1 && text_[1] != '.' && text_[1] != '[' &&
                                    !kBlanks.contains(text_[1]));
    if (text_ == ".") return true;
    if (!path.legacy) {
      ++at_;
    } else if (peek() != '.' && !after_dots(path.segments.emplace_back())) {
      return false;
    }
    if (!segments(path.segments)) return false;
    skip(" ");
    return at_ == text_.size() || fail("expected '.' or '['");
  }
  std::string error() const {
    return fmt::format(
        "ERR invalid path at byte {}: {}{}", at_, problem_,
        begins_newer_form(text_.substr(at_))
            ? "; the operators, functions and literals added in Redis 8.10 are not supported"
            : "");
  }

 private:
  bool fail(std::string problem) {
    problem_ = std::move(problem);
    return false;
  }
  char peek() const { return at_ < text_.size() ? text_[at_] : '\0'; }
  void skip(std::string_view characters) {
    at_ = std::min(text_.find_first_not_of(characters, at_), text_.size());
  }
  bool take(std::string_view token) {
    if (!text_.substr(at_).starts_with(token)) return false;
    at_ += token.size();
    return true;
  }
  bool take_after_blanks(std::string_view token) {
    skip(kBlanks);
    return take(token);
  }
  bool expect(std::string_view token) {
    return take_after_blanks(token) || fail(fmt::format("expected '{}'", token));
  }
  template <typename Rule>
  bool nested(Rule rule) {
    if (++nesting_ > kPathNestingMax)
      return fail(fmt::format("filters and parentheses are nested more than {} levels deep",
                              kPathNestingMax));
    const bool read = rule();
    --nesting_;
    return read;
  }

  // --- segments

  bool segments(std::vector<Segment>& all) {
    for (;;) {
      const size_t before = at_;
      skip(kBlanks);
      if (peek() != '.' && peek() != '[') {
        at_ = before;
        return true;
      }
      Segment& segment = all.emplace_back();
      segment.descendants = take(".") && take(".");
      if (!after_dots(segment)) return false;
    }
  }

  bool after_dots(Segment& segment) {
    skip(" ");
    if (take("[")) {
      do {
        if (!selector(segment.selectors.emplace_back())) return false;
      } while (take_after_blanks(","));
      return expect("]");
    }
    Selector& only = segment.selectors.emplace_back();
    if (take("*")) return true;
    const size_t begin = at_;
    while (is_name_character(peek())) ++at_;
    if (at_ == begin) return fail("expected a name, '*' or '['");
    if (text_[at_ - 1] == '~') {  // since Redis 8.10 that is an operator
      --at_;
      return fail("a name that ends with '~' must be quoted");
    }
    only.kind = Selector::Kind::kName;
    return data::json::append_quoted(only.name, text_.substr(begin, at_ - begin)) ||
           fail("the name is not valid UTF-8");
  }

  bool selector(Selector& selector) {
    if (take_after_blanks("*")) return true;
    if (peek() == '"' || peek() == '\'') {
      selector.kind = Selector::Kind::kName;
      return string(selector.name);
    }
    if (take("?")) {
      selector.kind = Selector::Kind::kFilter;
      return nested([&] { return disjunction(selector.filter.emplace_back()); });
    }
    if (!optional_integer(selector.start)) return false;
    if (!take_after_blanks(":")) {
      selector.kind = Selector::Kind::kIndex;
      return selector.start || fail("expected a quoted name, an index, a slice, '*' or '?'");
    }
    selector.kind = Selector::Kind::kSlice;
    std::optional<int64_t> step;
    if (!optional_integer(selector.end) || (take_after_blanks(":") && !optional_integer(step)))
      return false;
    selector.step = step.value_or(1);
    return true;
  }

  bool optional_integer(std::optional<int64_t>& integer) {
    skip(kBlanks);
    if (peek() != '-' && !is_digit(peek())) return true;
    const char* const begin = text_.data() + at_;
    const char* const digits = begin + (peek() == '-' ? 1 : 0);
    int64_t value = 0;
    const auto [end, error] = std::from_chars(begin, text_.data() + text_.size(), value);
    if (error != std::errc() || (*digits == '0' && end != digits + 1))
      return fail("expected a 64-bit integer without leading zeros");
    at_ += static_cast<size_t>(end - begin);
    // No array is so long, and sums of these numbers can't overflow.
    constexpr int64_t kFar = int64_t{1} << 53;
    integer = std::clamp(value, -kFar, kFar);
    return true;
  }

  // Rewrites the string as one of JSON, which has the same escapes but for the quotes.
  bool string(std::string& canonical) {
    const char quote = text_[at_++];
    std::string text = "\"";
    for (; at_ < text_.size() && text_[at_] != quote; ++at_) {
      const char c = text_[at_];
      if (c == '\\' && at_ + 1 < text_.size()) {
        const char escaped = text_[++at_];
        if (escaped == '"' && quote != '"') return fail("unnecessary escape sequence");
        if (escaped != '\'' || quote != '\'') text += '\\';
        text += escaped;
      } else if (c == '"' || static_cast<uint8_t>(c) < ' ') {
        text += fmt::format("\\u{:04x}", static_cast<int>(c));
      } else {
        text += c;
      }
    }
    if (at_ == text_.size()) return fail("unterminated string");
    ++at_;
    return literal(text + '"', canonical, "invalid escape sequence or invalid UTF-8 in string");
  }

  bool literal(std::string_view text, std::string& canonical, const char* problem) {
    auto parsed = data::json::parse(text);
    if (!parsed) return fail(problem);
    canonical = std::move(parsed->text);
    return true;
  }

  // --- filters

  using Rule = bool (PathParser::*)(Expression&);
  bool chain(Expression& all, Rule part, std::string_view separator, Expression::Kind kind) {
    if (!(this->*part)(all)) return false;
    if (!take_after_blanks(separator)) return true;
    wrap(all, kind);
    do {
      if (!(this->*part)(all.operands.emplace_back())) return false;
    } while (take_after_blanks(separator));
    return true;
  }
  bool disjunction(Expression& expression) {
    return chain(expression, &PathParser::conjunction, "||", Expression::Kind::kOr);
  }
  bool conjunction(Expression& expression) {
    return chain(expression, &PathParser::condition, "&&", Expression::Kind::kAnd);
  }

  bool condition(Expression& expression) {
    const bool negated = take_after_blanks("!");
    if (take_after_blanks("(")) {
      if (!nested([&] { return disjunction(expression); }) || !expect(")")) return false;
    } else if (!operand(expression) || (!negated && !optional_comparison(expression))) {
      return false;
    }
    if (!expression.has_truth()) return fail("expected a comparison");
    if (negated) wrap(expression, Expression::Kind::kNot);
    return true;
  }

  // Unlike the RFC, Redis also compares a query that may select several values.
  bool optional_comparison(Expression& expression) {
    for (const auto& [text, kind] : kComparisons) {
      if (!take_after_blanks(text)) continue;
      wrap(expression, kind);
      if (!operand(expression.operands.emplace_back())) return false;
      return std::ranges::all_of(expression.operands, &Expression::has_value) ||
             fail("match() and search() cannot be used in a comparison");
    }
    return true;
  }

  bool operand(Expression& expression) {
    skip(kBlanks);
    if (peek() == '@' || peek() == '$') return query(expression);
    if (peek() == '"' || peek() == '\'') return string(expression.literal);
    for (const auto& [text, kind] : kPathFunctions) {
      if (!take(text)) continue;
      expression.kind = kind;
      return nested([&] { return arguments(expression); });
    }
    const size_t begin = at_;
    if (!take("true") && !take("false") && !take("null")) skip("0123456789+-.eE");
    return literal(text_.substr(begin, at_ - begin), expression.literal,
                   "expected '@', '$', a function or a literal");
  }

  bool query(Expression& expression) {
    expression.kind =
        text_[at_++] == '@' ? Expression::Kind::kRelativeQuery : Expression::Kind::kAbsoluteQuery;
    const bool lacks_dot = peek() == '*' || is_name_character(peek());  // Redis allows `@a`
    if (lacks_dot && !after_dots(expression.segments.emplace_back())) return false;
    return segments(expression.segments);
  }

  bool arguments(Expression& call) {
    using enum Expression::Kind;
    const int count = call.kind == kMatch || call.kind == kSearch ? 2 : 1;
    for (int i = 0; i < count; ++i) {
      Expression& argument = call.operands.emplace_back();
      if ((i != 0 && !expect(",")) || !operand(argument)) return false;
      if (call.kind == kCount || call.kind == kValue) {
        if (!argument.is_query()) return fail("the argument must be a query");
      } else if (!argument.has_value() || !is_singular(argument.segments)) {
        return fail("the argument must be a single value");
      }
    }
    return expect(")");
  }

  const std::string_view text_;
  size_t at_ = 0;
  int nesting_ = 0;
  std::string problem_;
};

}  // namespace

bool is_singular(const std::vector<Segment>& segments) {
  return std::ranges::all_of(segments, [](const Segment& segment) {
    const Selector::Kind kind = segment.selectors.front().kind;
    return !segment.descendants && segment.selectors.size() == 1 &&
           (kind == Selector::Kind::kName || kind == Selector::Kind::kIndex);
  });
}

Result<Path> parse_path(std::string_view text) {
  if (text.size() > kPathBytesMax)
    return std::unexpected(fmt::format("ERR the path is longer than {} bytes", kPathBytesMax));
  PathParser parser(text);
  Path path;
  if (!parser.path(path)) return std::unexpected(parser.error());
  return path;
}

}  // namespace raftkv::server::json
