// RAFT.IMPORT APPLY on the leader. The log gets the call without its commands, and then each of
// them as an ordinary write.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <vector>

#include "base/printable_key.h"
#include "base/shard/mover_frames.h"
#include "resp/request_parser.h"
#include "server/command/admin/import_command.h"
#include "server/command/core/local_text.h"
#include "server/replica/execute/item.h"

namespace raftkv::server {

void Item::apply_import(const CommandSpec& spec, Args args, resp::ReplyWriter& reply,
                        const Caller& caller) {
  std::vector<std::string_view> logged(args.begin(), args.end());
  logged[kImportCommandsAt] = "";
  run_write(spec, logged, 0, reply, caller);
  if (!wrote()) return;  // refused, or a retry
  is_import_batch_ = true;
  // run_imported() checks the slots instead.
  if (state_.shard().imports_slots()) checks_slots_ = false;
  resp::RequestParser parser;
  uint32_t database = 0;
  std::vector<size_t> refused;
  std::string first_refusal;
  std::string_view rest = args[kImportCommandsAt];
  for (size_t index = 0; !rest.empty() && !stopped(); ++index) {
    if (parser.parse(rest) != resp::ParseStatus::kRequest) {
      return stop("ERR the batch is not a valid sequence of RESP commands");
    }
    rest.remove_prefix(parser.consumed());
    Args words = parser.args();
    if (words.size() > 2 && words[0] == mover_frame::kPatterns) {
      imported_pattern_results_ = words[1];
      words = words.subspan(2);
    }
    const std::string error = run_imported(words, database);
    imported_pattern_results_ = {};
    if (error.empty()) continue;
    // The batch goes on, so that the client learns of all such commands in one round trip.
    refused.push_back(index);
    if (refused.size() > 1) continue;
    first_refusal =
        fmt::format("the command {} {} failed in database {}: {}", printable_key(words[0]),
                    printable_key(words.size() > 1 ? words[1] : ""), database, error);
  }
  if (!refused.empty()) stop(fmt::format("REFUSED {} {}", fmt::join(refused, ","), first_refusal));
}

// Runs one command of a RAFT.IMPORT APPLY batch. Returns its error, or an empty string. Stops the
// item if the fault lies with the batch or its user, and not with the command.
std::string Item::run_imported(Args args, uint32_t& database) {
  const CommandSpec* spec = nullptr;
  if (std::string error = CommandTable::instance().admission_error(args, &spec); !error.empty()) {
    return spec != nullptr ? error : "RaftKV does not support this command";
  }
  if (spec->flags & kSelectsDatabase) {
    const auto number = parse_database(args[1], state_.database_count());
    if (!number) stop(number.error().text + " (increase --databases on every node)");
    database = number.value_or(0);
    return "";
  }
  if (spec->data == nullptr) return "only commands that operate on keys can be imported";
  if (const ShardState& shard = state_.shard(); shard.imports_slots()) {
    const std::optional<uint16_t> slot = first_key_slot(*spec, args);
    bool imported = slot.has_value() && error_with_shards(*spec, args) == nullptr;
    for_each_key(*spec, args, [&](std::string_view key) { imported &= shard.imports(key); });
    if (!imported) return "the command accesses keys outside the slots being imported";
  }
  if (const acl::Denial denial = check_permission(*spec, args, "multi")) {
    stop(acl::denial_error(denial, requester_->client.login.user));
    return "";
  }
  unread_reply_.clear();
  resp::ReplyWriter reply(unread_reply_);
  run(*spec, args, database, reply, nullptr);
  const std::string& text = unread_reply_.text();
  std::string line = text.empty() ? "" : text.substr(1, text.find('\r') - 1);
  if (text.starts_with('-')) return line;
  const bool reads_hyperloglog =
      !spec->is_write() && std::string_view(spec->group) == "hyperloglog";
  if (!reads_hyperloglog || args.size() != 2) return "";
  // Redis replicates PFCOUNT when it caches the count in the value. Here PFCOUNT only reads. As a
  // read, it does not see a key that has expired, so a count of 0 may be wrong.
  const auto count = static_cast<uint64_t>(parse_integer(line).value_or(0));
  if (count == 0) return "could not determine the cardinality";
  std::string little_endian;
  for (int shift = 0; shift < 64; shift += 8) little_endian += static_cast<char>(count >> shift);
  const std::string_view cache[] = {"SETRANGE", args[1], "8", little_endian};
  return run_imported(cache, database);
}

}  // namespace raftkv::server
