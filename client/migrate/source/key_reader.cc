#include "client/migrate/source/key_reader.h"

#include <algorithm>
#include <ranges>

#include "base/ascii.h"

namespace raftkv::client {
namespace {

bool has_flag(const Reply& flags, std::string_view flag) {
  return std::ranges::contains(flags.elements, flag, &Reply::text);
}

// The key to which SORT or GEORADIUS stores; nothing for other commands. COMMAND GETKEYS names the
// wrong one if STORE is repeated, or if the key has the name of an option.
std::optional<std::string> store_destination(std::string_view name,
                                             const std::vector<std::string>& command) {
  size_t i = command.size();  // of the first option
  if (same_word(name, "SORT")) i = 2;
  if (same_word(name, "GEORADIUSBYMEMBER")) i = 5;
  if (same_word(name, "GEORADIUS")) i = 6;
  std::optional<std::string> key;
  for (; i + 1 < command.size(); ++i) {
    if (same_word(command[i], "STORE") || same_word(command[i], "STOREDIST")) {
      key = command[++i];
    } else if (same_word(command[i], "BY") || same_word(command[i], "GET")) {
      ++i;
    }
  }
  return key;
}

// The bytes of the reply to COMMAND DOCS, which is nested more deeply than hiredis allows.
Result<std::string> read_docs(const RedisSource::Options& options, const std::string& name) {
  auto server = RAFTKV_TRY(RedisSource::open(options));
  Connection& connection = server.connection();
  connection.bypass_parser();
  connection.append(std::vector<std::string>{"COMMAND", "DOCS", name});
  connection.append(std::vector<std::string>{"PING"});
  std::string bytes;
  for (const Deadline deadline = Clock::now() + options.timeout; !bytes.ends_with("+PONG\r\n");) {
    if (!connection.wait(deadline) || Clock::now() >= deadline) {
      return server.error("did not respond to COMMAND DOCS");
    }
    bytes += connection.take_bytes();
  }
  return bytes;
}

// True if these bytes have an argument with a name such as "db" or "destination-db".
bool has_database_argument(std::string_view docs) {
  constexpr std::string_view kField = "\r\nname\r\n$";
  for (size_t at = 0; (at = docs.find(kField)) != std::string_view::npos;) {
    docs.remove_prefix(docs.find('\n', at + kField.size()) + 1);
    for (const auto part : std::views::split(docs.substr(0, docs.find('\r')), '-')) {
      const std::string_view word(part);
      if (word.starts_with("db") || word.ends_with("db") || word == "database") return true;
    }
  }
  return false;
}

}  // namespace

Result<std::vector<KeyReader::KeyArgument>> KeyReader::keys_of(
    const std::vector<std::string>& command) {
  RAFTKV_TRY(describe(lower_word(command[0])));
  if (auto destination = store_destination(usual_name(command[0]), command)) {
    return std::vector<KeyArgument>{{command[1], /*read_only=*/true}, {*std::move(destination)}};
  }
  if (!has_ranges_) {
    const auto commands = RAFTKV_TRY(ask({"COMMAND"}));
    add_ranges(commands);
    has_ranges_ = true;
  }
  auto range = ranges_.find(lower_word(command[0]));
  if (range == ranges_.end() && command.size() > 1) {
    range = ranges_.find(lower_word(command[0] + "|" + command[1]));
  }
  std::vector<KeyArgument> keys;
  if (range != ranges_.end()) {
    const auto [first, last, step] = range->second;
    const int64_t size = std::ssize(command);
    for (int64_t i = first; i < size && i <= (last < 0 ? size + last : last); i += step) {
      keys.push_back({command[static_cast<size_t>(i)]});
    }
    return keys;
  }
  RAFTKV_TRY(connect());
  const bool with_flags = server_->is_at_least(7, 0);
  std::vector<std::string> question = {"COMMAND", with_flags ? "GETKEYSANDFLAGS" : "GETKEYS"};
  question.insert(question.end(), command.begin(), command.end());
  const auto answer = RAFTKV_TRY(ask(question));
  for (const Reply& key : answer.elements) {
    keys.push_back(key.elements.size() == 2
                       ? KeyArgument{key.elements[0].text, has_flag(key.elements[1], "RO")}
                       : KeyArgument{key.text});
  }
  return keys;
}

void KeyReader::load_ranges(RedisSource& server) {
  const auto commands = server.call({"COMMAND"});
  if (commands) add_ranges(*commands);
  has_ranges_ |= commands.has_value();
}

Result<std::optional<std::string>> KeyReader::first_key_of(
    const std::vector<std::string>& command) {
  const auto range = ranges_.find(lower_word(command[0]));
  if (range != ranges_.end() && range->second.first < std::ssize(command))
    return command[static_cast<size_t>(range->second.first)];
  const auto keys = RAFTKV_TRY(keys_of(command));
  return keys.empty() ? std::nullopt : std::optional(keys.front().name);
}

std::string_view KeyReader::usual_name(const std::string& name) const {
  return commands_.at(lower_word(name)).usual_name;
}

bool KeyReader::may_name_database(const std::string& name) const {
  return commands_.at(lower_word(name)).may_name_database;
}

Result<> KeyReader::describe(const std::string& name) {
  if (commands_.contains(name)) return {};
  const auto info = RAFTKV_TRY(ask({"COMMAND", "INFO", name}));
  const auto docs = RAFTKV_TRY(read_docs(options_, name));
  const bool known = !info.elements.empty() && !info.elements[0].elements.empty();
  commands_[name] = {known ? info.elements[0].elements[0].text : name, has_database_argument(docs)};
  return {};
}

Result<std::vector<RedisSource::Dump>> KeyReader::dump_some(uint32_t database,
                                                            RedisSource::Keys keys) {
  Result<> ready = connect();
  if (ready) ready = server_->select(database);
  auto dumps =
      ready ? server_->dump_some(keys, /*with_offsets=*/true) : std::unexpected(ready.error());
  if (!dumps) server_.reset();
  return dumps;
}

Result<> KeyReader::connect() {
  // The server may have closed an idle connection.
  if (server_ && server_->connection().usable()) return {};
  auto opened = RedisSource::open(options_);
  if (opened) server_ = std::move(*opened);
  return without_value(opened);
}

// An error reply is returned as a reply.
Result<Reply> KeyReader::ask(const std::vector<std::string>& command) {
  RAFTKV_TRY(connect());
  auto replies = server_->pipeline({&command, 1});
  if (replies) return std::move(replies->front());
  server_.reset();
  return std::unexpected(replies.error());
}

// Reads a reply to COMMAND: name, arity, flags, first key, last key, step, and later subcommands.
void KeyReader::add_ranges(const Reply& commands) {
  constexpr size_t kSubcommandsAt = 9;
  for (const Reply& command : commands.elements) {
    const std::vector<Reply>& row = command.elements;
    if (row.size() > kSubcommandsAt) add_ranges(row[kSubcommandsAt]);
    if (row.size() < 6 || has_flag(row[2], "movablekeys")) continue;
    const KeyRange range{row[3].integer, row[4].integer, row[5].integer};
    if (range.first > 0 && range.step > 0) ranges_[lower_word(row[0].text)] = range;
  }
}

}  // namespace raftkv::client
