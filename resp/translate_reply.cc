#include "resp/translate_reply.h"

#include <charconv>
#include <cstdio>
#include <cstdlib>

namespace raftkv::resp {
namespace {

constexpr size_t kVerbatimPrefix = 4;  // "txt:"

[[noreturn]] void die_on_malformed_reply(const char* why) {
  std::fprintf(stderr, "translate_reply: %s\n", why);
  std::abort();
}

// Splits replies into tokens: the header of an array or map is one token, and each element is at
// least one. The returned views are valid until the reply is cleared.
class ReplyTokenizer {
 public:
  explicit ReplyTokenizer(ReplyBuffer& reply) : reply_(reply) {}

  bool done() const { return reply_.empty(); }

  // The next line, with its type character (such as '+' or '$') but without CR and LF.
  std::string_view line() {
    const std::string_view text = reply_.front();
    const size_t end = text.find(kCrlf);
    if (end == std::string_view::npos || end == 0)
      die_on_malformed_reply("a line without an end, or empty");
    reply_.drop_front(end + kCrlf.size());
    return text.substr(0, end);
  }

  // Moves the bytes of a string, whose length the line before announced, and the CR and LF after
  // them. The string may be a shared one.
  void move_bytes(size_t size, ReplyBuffer& to) {
    if (reply_.size() < size + kCrlf.size()) die_on_malformed_reply("a string that is cut off");
    reply_.move_front(size + kCrlf.size(), to);
  }
  // Reads a string that is never shared, so its bytes are contiguous.
  std::string_view bytes(size_t size) {
    const std::string_view text = reply_.front();
    if (text.size() < size + kCrlf.size()) die_on_malformed_reply("a string that is cut off");
    reply_.drop_front(size + kCrlf.size());
    return text.substr(0, size);
  }

 private:
  ReplyBuffer& reply_;
};

int64_t length_in_header(std::string_view line) {
  int64_t value = 0;
  const auto [end, error] = std::from_chars(line.data() + 1, line.data() + line.size(), value);
  if (error != std::errc() || end != line.data() + line.size())
    die_on_malformed_reply("a length is no number");
  return value;
}

void translate_string_token(std::string_view line, ReplyTokenizer& tokens, ReplyWriter& writer) {
  const int64_t size = length_in_header(line);
  if (size < 0) return writer.null();
  writer.buffer().text().append(line).append(kCrlf);
  tokens.move_bytes(static_cast<size_t>(size), writer.buffer());
}

void translate_verbatim_token(std::string_view line, ReplyTokenizer& tokens, ReplyWriter& writer) {
  const int64_t size = length_in_header(line);
  if (size < static_cast<int64_t>(kVerbatimPrefix))
    die_on_malformed_reply("a verbatim string without a format");
  const std::string_view bytes = tokens.bytes(static_cast<size_t>(size));
  writer.verbatim(bytes.substr(0, kVerbatimPrefix - 1), bytes.substr(kVerbatimPrefix));
}

void translate_token(std::string_view line, ReplyTokenizer& tokens, ReplyWriter& writer) {
  const auto count = [line] { return static_cast<size_t>(length_in_header(line)); };
  switch (line.front()) {
    case '+':
    case '-':
    case ':':
      writer.buffer().text().append(line).append(kCrlf);
      return;
    case '$':
      return translate_string_token(line, tokens, writer);
    case '=':
      return translate_verbatim_token(line, tokens, writer);
    case '*':
      return length_in_header(line) < 0 ? writer.null_array() : writer.array(count());
    case '%':
      return writer.map(count());
    case '~':
      return writer.set(count());
    case '>':
      return writer.push(count());
    case '_':
      return writer.null();
    case '#':
      return writer.boolean(line == "#t");
    case ',':  // comes from RESP3 and goes to RESP2, where doubles are strings
    case '(':
      return writer.bulk(line.substr(1));
    default:
      die_on_malformed_reply("a reply of an unknown type");
  }
}

}  // namespace

void translate_reply(ReplyBuffer& reply, Protocol from, ReplyWriter& to) {
  if (from == to.protocol()) return to.buffer().append(reply);
  for (ReplyTokenizer tokens(reply); !tokens.done();) translate_token(tokens.line(), tokens, to);
  reply.clear();
}

}  // namespace raftkv::resp
