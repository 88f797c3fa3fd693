// Runs commands on a keyspace, at times that a test chooses, and returns replies as readable text.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/command/core/command.h"

namespace raftkv::test {

// Replies in one line: OK, 1, 'text', nil, -ERR ..., [a, b] for arrays, (a, b) for sets, {k: v} for
// maps. Anything malformed reads as "malformed".
inline std::string read_reply(std::string_view& bytes) {
  const size_t end = bytes.find("\r\n");
  if (end == std::string_view::npos) return "malformed";
  const char mark = bytes[0];
  std::string text(bytes.substr(1, end - 1));
  bytes.remove_prefix(end + 2);
  const auto list = [&](size_t count, std::string_view brackets) {
    std::string out(1, brackets[0]);
    for (size_t i = 0; i < count; ++i) {
      if (i > 0) out += mark == '%' && i % 2 == 1 ? ": " : ", ";
      out += read_reply(bytes);
    }
    return out + brackets[1];
  };
  switch (mark) {
    case '+':
    case ':':
    case ',':
      return text;
    case '#':
      return text == "t" ? "true" : "false";
    case '-':
      return "-" + text;
    case '_':
      return "nil";
    case '$': {
      if (text == "-1") return "nil";
      const size_t size = std::stoul(text);
      if (bytes.size() < size + 2 || bytes.substr(size, 2) != "\r\n") return "malformed";
      const std::string body(bytes.substr(0, size));
      bytes.remove_prefix(size + 2);
      return "'" + body + "'";
    }
    case '*':
      return text == "-1" ? "nil" : list(std::stoul(text), "[]");
    case '~':
      return list(std::stoul(text), "()");
    case '%':
      return list(2 * std::stoul(text), "{}");
    default:
      return "malformed";
  }
}

inline std::string readable(std::string_view bytes) {
  if (bytes.empty()) return "";
  const std::string one = read_reply(bytes);
  return bytes.empty() ? one : "malformed";
}

inline std::vector<std::string> split_words(std::string_view text) {
  std::vector<std::string> words;
  while (!text.empty()) {
    const size_t end = std::min(text.find(' '), text.size());
    if (end > 0) words.emplace_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return words;
}

class DataWorld {
 public:
  explicit DataWorld(uint64_t hash_seed = 1) : databases(hash_seed) {}

  data::Databases databases;
  uint32_t database = 0;  // the number of the one in which commands run
  data::Keyspace& keyspace = databases.at(0);
  data::TimeMs now = 1'700'000'000'000;
  data::TimeMs unsettled_ms = 0;  // how far a read's clock is ahead of the log's
  resp::Protocol protocol = resp::Protocol::kResp2;

  uint64_t calls = 0;
  server::KeyListener* listener = nullptr;

  // What the last command has reported.
  bool unsettled = false;
  uint64_t hits = 0;
  uint64_t misses = 0;

  // The bytes of the reply, as a session sends them.
  std::string run_bytes(const std::vector<std::string>& words) {
    std::vector<std::string_view> args(words.begin(), words.end());
    resp::ReplyBuffer bytes;
    resp::ReplyWriter reply(bytes, protocol);
    const server::CommandSpec* spec = nullptr;
    const std::string error =
        server::CommandTable::instance().admission_error(server::Args(args), &spec);
    if (!error.empty()) {
      reply.error(error);
      return bytes.str();
    }
    if (!spec->is_data()) return "not a data command";
    data::Clock clock = data::Clock::at(now);
    if (!spec->is_write()) clock.settled -= unsettled_ms;
    server::DataContext context{databases, database, clock, server::Args(args), reply};
    context.random_state = server::DataContext::random_state_at(1, ++calls);
    context.listener = listener;
    spec->data(context);
    unsettled = context.clock.unsettled;
    hits = context.keyspace_hits;
    misses = context.keyspace_misses;
    return bytes.str();
  }

  std::string call(const std::vector<std::string>& words) { return readable(run_bytes(words)); }
  // Runs a command that is given as words separated by spaces.
  std::string run(std::string_view line) { return call(split_words(line)); }
  std::string run(const char* line) { return run(std::string_view(line)); }

  data::Keyspace::Digest digest() const { return databases.digest(now); }
};

// Replaces a placeholder of tests/support/command_calls.h: LONG, HUGE or DUMP:key.
inline std::string expand_placeholder(const std::string& word, DataWorld& world) {
  if (word == "LONG" || word == "HUGE") return std::string(word == "LONG" ? 500 : 70'000, 'w');
  if (!word.starts_with("DUMP:")) return word;
  const std::string quoted = world.call({"DUMP", word.substr(5)});
  return quoted.substr(1, quoted.size() - 2);
}

}  // namespace raftkv::test
