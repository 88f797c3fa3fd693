#include "storage/data/json/parser.h"

#include <algorithm>
#include <boost/json/basic_parser_impl.hpp>
#include <boost/json/src.hpp>
#include <charconv>
#include <cmath>
#include <cstdlib>
#include <map>
#include <span>
#include <vector>

#include "base/memory_ceiling.h"
#include "storage/data/json/text.h"
#include "storage/data/json/value.h"

namespace raftkv::data::json {
namespace {

// True for most numbers, which then need no conversion. No two decimals of up to 15 digits are the
// same double.
bool is_canonical_number(std::string_view number) {
  if (number.size() > 16 || number == "-0") return false;
  bool fraction = false;
  for (const char c : number) {
    if (c == 'e' || c == 'E') return false;
    fraction |= c == '.';
  }
  if (!fraction) return true;
  if (number.starts_with('-')) number.remove_prefix(1);
  return (!number.ends_with('0') || number.ends_with(".0")) && !number.starts_with("0.00000");
}

template <typename Number>
bool reads_as(std::string_view text, Number& number) {
  const auto [end, error] = std::from_chars(text.begin(), text.end(), number);
  return error == std::errc() && end == text.end();
}

// Boost 1.81 refuses an exponent that overflows an int, and later releases accept it. So we refuse
// a little more.
bool has_overlong_exponent(std::string_view number) {
  constexpr size_t kExponentDigitsMax = 8;
  const size_t mark = number.find_first_of("eE");
  return mark != number.npos &&
         number.size() - number.find_first_not_of("+-", mark + 1) > kExponentDigitsMax;
}

// False if the number is too large for a double. Boost's own conversion is not exact.
bool append_number(std::string& out, std::string_view number) {
  int64_t negative = 0;
  uint64_t positive = 0;
  if (is_canonical_number(number) || reads_as(number, positive) ||
      (reads_as(number, negative) && negative != 0)) {
    out += number;
    return true;
  }
  if (has_overlong_exponent(number)) return false;
  double value = 0;
  // from_chars() does not tell an underflow from an overflow.
  if (!reads_as(number, value)) value = std::strtod(std::string(number).c_str(), nullptr);
  if (!std::isfinite(value)) return false;
  append_double(out, value);
  return true;
}

std::string without_repeated_names(std::string_view object) {
  std::vector<Value> members;
  std::map<std::string_view, size_t> positions;
  for (Children at{Value(object)}; at; at.next()) {
    const auto [position, is_new] = positions.try_emplace(at->name(), members.size());
    if (is_new) members.push_back(*at);
    members[position->second] = *at;
  }
  std::string text = "{";
  for (const Value& member : members) member.append_as_child(text);
  return text + '}';
}

// Where the first `tokens` brackets, names and scalars of `text` end. They must be valid.
size_t end_of_tokens(std::string_view text, size_t tokens) {
  size_t at = 0;
  for (; tokens != 0; --tokens) {
    at = text.find_first_not_of(" \t\r\n,:", at);
    const size_t word_end = text.find_first_not_of("+-.0123456789Eaeflnrstu", at);
    at = text[at] == '"' ? at + length_of_value(text.substr(at))
                         : std::clamp(word_end, at + 1, text.size());
  }
  return at;
}

// The handler of boost::json::basic_parser, which writes canonical text. A method returns false to
// refuse the input.
class CanonicalWriter {
 public:
  using Code = boost::system::error_code;

  // The limit for the whole text is in end_value().
  // NOLINTBEGIN(readability-identifier-naming)
  static constexpr size_t max_array_size = SIZE_MAX;
  static constexpr size_t max_object_size = SIZE_MAX;
  static constexpr size_t max_string_size = SIZE_MAX;
  static constexpr size_t max_key_size = SIZE_MAX;
  // NOLINTEND(readability-identifier-naming)

  explicit CanonicalWriter(Parsed& parsed) : out_(parsed.text), deepest_(parsed.depth) {}

  ParseError::Kind error_kind() const { return error_kind_; }
  size_t accepted_tokens() const { return tokens_; }

  bool on_null(Code&) { return word("null"); }
  bool on_bool(bool value, Code&) { return word(value ? "true" : "false"); }
  bool on_int64(int64_t, std::string_view text, Code&) { return number(text); }
  bool on_uint64(uint64_t, std::string_view text, Code&) { return number(text); }
  bool on_double(double, std::string_view text, Code&) { return number(text); }
  bool on_string(std::string_view bytes, size_t, Code&) {
    return append_quoted(out_, whole(bytes)) && end_value();
  }
  bool on_key(std::string_view bytes, size_t, Code&) {
    const std::string_view name = whole(bytes);
    name_hashes_.push_back(XXH3_64bits(name.data(), name.size()));
    if (!append_quoted(out_, name)) return false;
    out_ += ':';
    end_token();
    return true;
  }
  bool on_array_begin(Code&) { return open('['); }
  bool on_array_end(size_t elements, Code&) {
    close(']', elements);
    return end_value();
  }
  bool on_object_begin(Code&) { return open('{'); }
  bool on_object_end(size_t members, Code&) {
    const size_t begin = close('}', members);
    const auto hashes = std::span(name_hashes_).last(members);
    std::ranges::sort(hashes);
    if (std::ranges::adjacent_find(hashes) != hashes.end()) {
      out_.replace(begin, out_.size(),
                   without_repeated_names(std::string_view(out_).substr(begin)));
    }
    name_hashes_.resize(name_hashes_.size() - members);
    return end_value();
  }
  // A token may come in parts, as a string with escapes does.
  bool on_string_part(std::string_view bytes, size_t, Code&) { return add_part(bytes); }
  bool on_key_part(std::string_view bytes, size_t, Code&) { return add_part(bytes); }
  bool on_number_part(std::string_view text, Code&) { return add_part(text); }

  static bool on_document_begin(Code&) { return true; }
  static bool on_document_end(Code&) { return true; }
  static bool on_comment_part(std::string_view, Code&) { return false; }
  static bool on_comment(std::string_view, Code&) { return false; }

 private:
  bool add_part(std::string_view bytes) {
    parts_ += bytes;
    return true;
  }
  std::string_view whole(std::string_view last_part) {
    return parts_.empty() ? last_part : std::string_view(parts_ += last_part);
  }
  bool word(std::string_view text) {
    out_ += text;
    return end_value();
  }
  bool number(std::string_view text) { return append_number(out_, whole(text)) && end_value(); }
  bool open(char bracket) {
    if (depth_ == kDepthMax) return refuse(ParseError::Kind::kTooDeep);
    begins_[depth_++] = out_.size();
    deepest_ = std::max(deepest_, depth_);
    out_ += bracket;
    end_token();
    return true;
  }
  // Returns where the container begins.
  size_t close(char bracket, size_t children) {
    if (children != 0) out_.pop_back();  // the comma
    out_ += bracket;
    return begins_[--depth_];
  }
  bool end_value() {
    MemoryCeiling::time_check_point();
    if (out_.size() > kTextBytesMax) return refuse(ParseError::Kind::kTooLarge);
    if (depth_ != 0) out_ += ',';
    end_token();
    return true;
  }
  void end_token() {
    parts_.clear();
    ++tokens_;
  }
  bool refuse(ParseError::Kind kind) {
    error_kind_ = kind;
    return false;
  }

  std::string& out_;
  uint32_t& deepest_;
  uint32_t depth_ = 0;
  size_t begins_[kDepthMax];           // of the open containers in `out_`
  std::vector<uint64_t> name_hashes_;  // of the members of the open objects
  std::string parts_;                  // of the present token
  size_t tokens_ = 0;
  ParseError::Kind error_kind_ = ParseError::Kind::kSyntax;
};

}  // namespace

std::expected<Parsed, ParseError> parse(std::string_view text) {
  Parsed parsed;
  parsed.text.reserve(text.size());
  boost::json::parse_options options;
  options.max_depth = kDepthMax + 1;  // so that the writer's limit comes first
  boost::json::basic_parser<CanonicalWriter> parser(options, parsed);
  CanonicalWriter::Code code;
  const size_t read = parser.write_some(/*more=*/false, text.data(), text.size(), code);
  if (parser.done() && read == text.size()) return parsed;
  // Boost's messages and positions differ between its releases, and the replies that RAFT.ONCE
  // keeps must be equal on all replicas.
  return std::unexpected(
      ParseError{.kind = parser.handler().error_kind(),
                 .problem = "syntax error, invalid UTF-8, or number out of range",
                 .offset = end_of_tokens(text, parser.handler().accepted_tokens())});
}

}  // namespace raftkv::data::json
