#include "storage/data/json/parser.h"

#include <rapidjson/error/en.h>
#include <rapidjson/reader.h>

#include <algorithm>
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

// False if the number is too large for a double. RapidJSON's own conversion is not exact.
bool append_number(std::string& out, std::string_view number) {
  int64_t negative = 0;
  uint64_t positive = 0;
  if (is_canonical_number(number) || reads_as(number, positive) ||
      (reads_as(number, negative) && negative != 0)) {
    out += number;
    return true;
  }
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

// Gets the events of RapidJSON's reader, whose names its methods have, and writes canonical text.
class CanonicalWriter : public rapidjson::BaseReaderHandler<rapidjson::UTF8<>, CanonicalWriter> {
 public:
  explicit CanonicalWriter(Parsed& parsed) : out_(parsed.text), deepest_(parsed.depth) {}

  // Why a method has returned false.
  const ParseError& error() const { return error_; }

  // NOLINTBEGIN(readability-identifier-naming)
  bool Null() { return word("null"); }
  bool Bool(bool value) { return word(value ? "true" : "false"); }
  bool RawNumber(const char* text, size_t length, bool) {
    if (!append_number(out_, {text, length})) return refuse("The number is too large.");
    return end_value();
  }
  bool String(const char* bytes, size_t length, bool) {
    return quote({bytes, length}) && end_value();
  }
  bool Key(const char* bytes, size_t length, bool) {
    name_hashes_.push_back(XXH3_64bits(bytes, length));
    if (!quote({bytes, length})) return false;
    out_ += ':';
    return true;
  }
  bool StartArray() { return open('['); }
  bool EndArray(size_t elements) {
    close(']', elements);
    return end_value();
  }
  bool StartObject() { return open('{'); }
  bool EndObject(size_t members) {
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
  // NOLINTEND(readability-identifier-naming)

 private:
  bool word(std::string_view text) {
    out_ += text;
    return end_value();
  }
  // Also finds the lone surrogates that RapidJSON lets pass.
  bool quote(std::string_view bytes) {
    return append_quoted(out_, bytes) || refuse("The string is not valid UTF-8.");
  }
  bool open(char bracket) {
    if (depth_ == kDepthMax) return refuse(ParseError::Kind::kTooDeep);
    begins_[depth_++] = out_.size();
    deepest_ = std::max(deepest_, depth_);
    out_ += bracket;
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
    return true;
  }
  bool refuse(const char* problem) {
    error_.problem = problem;
    return false;
  }
  bool refuse(ParseError::Kind kind) {
    error_.kind = kind;
    return false;
  }

  std::string& out_;
  uint32_t& deepest_;
  uint32_t depth_ = 0;
  size_t begins_[kDepthMax];           // of the open containers in `out_`
  std::vector<uint64_t> name_hashes_;  // of the members of the open objects
  ParseError error_;
};

}  // namespace

std::expected<Parsed, ParseError> parse(std::string_view text) {
  // In situ, the reader allocates nothing behind the back of the memory ceiling.
  std::string copy(text);
  rapidjson::InsituStringStream input(copy.data());
  Parsed parsed;
  parsed.text.reserve(text.size());
  CanonicalWriter writer(parsed);
  constexpr unsigned kFlags = rapidjson::kParseInsituFlag | rapidjson::kParseNumbersAsStringsFlag;
  const rapidjson::ParseResult result = rapidjson::Reader().Parse<kFlags>(input, writer);
  if (result.IsError()) {
    ParseError error = writer.error();
    if (result.Code() != rapidjson::kParseErrorTermination)
      error.problem = rapidjson::GetParseError_En(result.Code());
    error.offset = result.Offset();
    return std::unexpected(error);
  }
  if (input.Tell() != text.size()) {  // the reader takes a NUL for the end
    return std::unexpected(
        ParseError{.problem = "A NUL byte follows the value.", .offset = input.Tell()});
  }
  return parsed;
}

}  // namespace raftkv::data::json
