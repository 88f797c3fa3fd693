#include "client/migrate/source/redis_source.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <utility>

#include "client/error_class.h"

namespace raftkv::client {
namespace {

bool is_redirect(std::string_view error) {
  return error.starts_with("MOVED ") || error.starts_with("ASK ");
}

std::string_view advice_for_source(std::string_view command, std::string_view refusal) {
  if (command == "AUTH" || refusal.starts_with("NOAUTH")) {
    return " (set the source's password with --from_password_file or RAFTKV_FROM_PASSWORD, and its "
           "user with --from_user)";
  }
  if (refusal.starts_with("NOPERM"))
    return " (specify a --from_user that is allowed to run this command)";
  if (is_redirect(refusal)) return " (do not move slots during a migration)";
  return "";
}

// Converts a reply to TIME.
std::optional<int64_t> source_time_ms(const Reply& time) {
  if (time.elements.size() != 2) return std::nullopt;
  const auto seconds = info_number(time.elements[0].text);
  const auto microseconds = info_number(time.elements[1].text);
  if (!seconds || !microseconds) return std::nullopt;
  return static_cast<int64_t>(*seconds * 1000 + *microseconds / 1000);
}

}  // namespace

RedisSource::RedisSource(Options options, Connection connection)
    : options_(std::move(options)), connection_(std::move(connection)) {}

Result<RedisSource> RedisSource::open(Options options) {
  auto connection = Connection::connect_without_login(options.address, options.tls,
                                                      Clock::now() + options.timeout);
  if (!connection) {
    return std::unexpected(fmt::format("could not connect to the source {}: {} (check --from{})",
                                       options.address.to_string(), connection.error().text,
                                       options.tls.context ? " and --from_cacert" : ""));
  }
  RedisSource source(options, *std::move(connection));
  RAFTKV_TRY(source.log_in());
  RAFTKV_TRY(source.read_info());
  return source;
}

Result<RedisSource> RedisSource::open_peer(Address address) const {
  Options there = options_;
  there.address = std::move(address);
  return open(std::move(there));
}

Result<> RedisSource::log_in() {
  const Login& login = options_.login;
  for (auto auth = login.command(); !auth.empty();) {
    queue(auth);
    const auto reply = RAFTKV_TRY(receive());
    if (!reply.is_error()) {
      login.confirm(auth);
      break;
    }
    auth = login.alternative(auth, reply.text);
    if (auth.empty()) return refusal("AUTH", reply.text);
  }
  return {};
}

Result<> RedisSource::read_info() {
  const auto reply = RAFTKV_TRY(call({"INFO"}));
  info_ = InfoText(reply.text);
  if (reply.text.find("# Keyspace") == std::string::npos) {
    return error(
        "has no Keyspace section in INFO; specify the Redis server itself, not a Sentinel or a "
        "proxy");
  }
  if (info_.text("loading") == "1")
    return error("is still loading its data; try again when loading has finished");
  const std::string_view version = info_.text("redis_version");
  const size_t dot = version.find('.');
  const std::string_view rest = version.substr(dot + 1);
  version_ = {info_number(version.substr(0, dot)).value_or(0),
              info_number(rest.substr(0, rest.find('.'))).value_or(0)};
  return {};
}

bool RedisSource::is_at_least(uint64_t major, uint64_t minor) const {
  return version_ >= std::pair(major, minor);
}

Result<> RedisSource::select(uint32_t database) {
  if (selected_ == database) return {};
  const auto selected = call({"SELECT", std::to_string(database)});
  if (selected) selected_ = database;
  return without_value(selected);
}

Result<RedisSource::Page> RedisSource::scan(uint32_t database, const std::string& cursor) {
  RAFTKV_TRY(select(database));
  auto found = RAFTKV_TRY(call({"SCAN", cursor, "COUNT", "500"}));
  if (found.elements.size() != 2) return error("sent an unexpected reply to SCAN");
  Page page{.cursor = found.elements[0].text, .keys = {}};
  for (Reply& name : found.elements[1].elements) page.keys.push_back(std::move(name.text));
  return page;
}

Result<std::vector<Reply>> RedisSource::pipeline(
    std::span<const std::vector<std::string>> commands) {
  for (const std::vector<std::string>& command : commands) queue(command);
  return receive(commands.size());
}

Result<std::vector<Reply>> RedisSource::call_for_each(std::vector<std::string> prefix, Keys keys) {
  prefix.emplace_back();
  for (const std::string& key : keys) {
    prefix.back() = key;
    queue(prefix);
  }
  return receive(keys.size());
}

Result<std::vector<Reply>> RedisSource::receive(size_t count) {
  std::vector<Reply> replies;
  while (replies.size() < count) {
    auto reply = RAFTKV_TRY(receive());
    replies.push_back(std::move(reply));
  }
  return replies;
}

Result<std::vector<RedisSource::Dump>> RedisSource::dump_some(Keys keys, bool with_offsets) {
  constexpr size_t kKeysMax = 1000;
  constexpr int64_t kBytesMax = 4 << 20;
  // MEMORY USAGE bounds the batch. An error reply counts as size 0: some providers forbid it.
  const auto sizes =
      RAFTKV_TRY(call_for_each({"MEMORY", "USAGE"}, keys.first(std::min(keys.size(), kKeysMax))));
  size_t count = 0;
  for (int64_t bytes = 0; count < sizes.size() && bytes < kBytesMax; ++count) {
    bytes += sizes[count].integer;
    // No transaction, which Redis 7.0 refuses while it is above maxmemory. A server nearly always
    // runs a pipeline without a break, and equal offsets before and after a key prove that.
    if (with_offsets && count == 0) queue({"INFO", "replication"});
    queue_dump(keys[count], /*asking=*/false);
    if (with_offsets) queue({"INFO", "replication"});
  }
  if (!with_offsets) {
    // All replies come first, because a redirect may lead back to this connection.
    std::vector<std::vector<Reply>> answers(count);
    for (std::vector<Reply>& replies : answers)
      replies = RAFTKV_TRY(receive_dump(/*asking=*/false));
    std::vector<Dump> dumps(count);
    for (size_t i = 0; i < count; ++i)
      dumps[i] = RAFTKV_TRY(follow_redirects(keys[i], std::move(answers[i])));
    return dumps;
  }
  std::vector<Dump> dumps(count);
  auto before = RAFTKV_TRY(receive_position());
  for (Dump& dump : dumps) {
    auto replies = RAFTKV_TRY(receive_dump(/*asking=*/false));
    dump = RAFTKV_TRY(dump_from(std::move(replies)));
    const auto after = RAFTKV_TRY(receive_position());
    dump.offset = after.second;
    if (after == before) dump.replication_id = after.first;
    before = after;
  }
  return dumps;
}

void RedisSource::queue_dump(const std::string& key, bool asking) {
  for (const char* command : {"DUMP", expiry_command()}) {
    if (asking) queue({"ASKING"});
    queue({command, key});
  }
  queue({"TIME"});
}

// The replies to queue_dump(), without those to ASKING.
Result<std::vector<Reply>> RedisSource::receive_dump(bool asking) {
  auto replies = RAFTKV_TRY(receive(asking ? 5 : 3));
  if (!asking) return replies;
  return std::vector{std::move(replies[1]), std::move(replies[3]), std::move(replies[4])};
}

Result<RedisSource::Dump> RedisSource::follow_redirects(const std::string& key,
                                                        std::vector<Reply> replies) {
  constexpr int kRedirectsMax = 5;
  RedisSource* node = this;
  for (int redirects = 0; redirects < kRedirectsMax; ++redirects) {
    const auto redirect = std::ranges::find_if(
        replies, [](const Reply& reply) { return reply.is_error() && is_redirect(reply.text); });
    const auto address =
        redirect == replies.end() ? std::nullopt : moved_to(redirect->text, node->options_.address);
    if (!address) break;
    const auto is_there = [&](const RedisSource& one) { return one.options_.address == *address; };
    if (!is_there(*this) && std::ranges::none_of(peers_, is_there)) {
      auto peer = RAFTKV_TRY(open_peer(*address));
      peers_.push_back(std::move(peer));
    }
    node = is_there(*this) ? this : &*std::ranges::find_if(peers_, is_there);
    const bool asking = redirect->text.starts_with("ASK ");
    RAFTKV_TRY(node->select(selected_));
    node->queue_dump(key, asking);
    replies = RAFTKV_TRY(node->receive_dump(asking));
  }
  auto dump = RAFTKV_TRY(node->dump_from(std::move(replies)));
  dump.is_from_peer = node != this;
  return dump;
}

Result<RedisSource::Dump> RedisSource::dump_from(std::vector<Reply> replies) const {
  const char* const commands[] = {"DUMP", expiry_command(), "TIME"};
  for (size_t i = 0; i < replies.size(); ++i) {
    if (replies[i].is_error()) return refusal(commands[i], replies[i].text);
  }
  const auto time_ms = source_time_ms(replies[2]);
  if (!time_ms) return error("sent an unexpected reply to TIME");
  constexpr int64_t kNoTtl = -1;
  constexpr int64_t kNoKey = -2;
  const int64_t expiry = replies[1].integer;
  Dump result;
  if (expiry != kNoKey) result.payload = std::move(replies[0].text);
  if (!result.payload.empty() && expiry != kNoTtl) {
    result.expiry_ms = is_at_least(7, 0) ? expiry : *time_ms + expiry;
  }
  return result;
}

Result<RedisSource::Position> RedisSource::receive_position() {
  const auto reply = RAFTKV_TRY(reply_to("INFO"));
  const InfoText replication(reply.text);
  // A replica hides an expired key, which its primary may still make persistent.
  if (replication.text("role") == "slave") {
    return error("has become a replica; run 'raftkv-cli migrate' against its primary");
  }
  return Position(replication.text("master_replid"),
                  replication.number("master_repl_offset").value_or(0));
}

Result<Reply> RedisSource::receive() {
  auto reply = connection_.receive(Clock::now() + options_.timeout);
  if (!reply) return error("did not respond: " + reply.error().text);
  return reply;
}

Result<Reply> RedisSource::reply_to(std::string_view command) {
  auto reply = receive();
  if (!reply || !reply->is_error()) return reply;
  return refusal(command, reply->text);
}

std::unexpected<Error> RedisSource::refusal(std::string_view command,
                                            std::string_view reply) const {
  return error(fmt::format("rejected {}: {}{}", command, reply, advice_for_source(command, reply)));
}

Result<Reply> RedisSource::call(const std::vector<std::string>& args) {
  queue(args);
  return reply_to(args[0]);
}

std::unexpected<Error> RedisSource::error(std::string_view predicate) const {
  return std::unexpected<Error>(
      fmt::format("the source {} {}", options_.address.to_string(), predicate));
}

std::string source_name(const RedisSource::Options& options) {
  return (options.tls.context ? "rediss://" : "") + options.address.to_string();
}

}  // namespace raftkv::client
