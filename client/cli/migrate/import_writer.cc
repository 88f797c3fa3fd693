#include "client/cli/migrate/import_writer.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "client/cli/migrate/skipped_data.h"
#include "storage/snapshot/rdb/rdb_reader.h"

namespace raftkv::client {
namespace {

Command set_command(const ImportedKey& key, bool replace) {
  Command command;
  command.args = {"SET", std::string(key.name), std::string(key.string)};
  if (key.expiry_ms) {
    command.args.insert(command.args.end(), {"PXAT", std::to_string(*key.expiry_ms)});
  }
  if (!replace) command.args.emplace_back("NX");
  // Sending this twice is safe also with NX: compare_existing() finds the value that the first
  // attempt has written.
  command.retry = Retry::kSafe;
  return command;
}

Command restore_command(const ImportedKey& key, bool replace) {
  const int64_t expiry = key.expiry_ms.value_or(0);
  Command command;
  command.args = {"RESTORE", std::string(key.name), std::to_string(expiry),
                  storage::dump_value(*key.container).str(), "ABSTTL"};
  if (replace) command.args.emplace_back("REPLACE");
  command.retry = Retry::kSafe;  // a retry finds the key, and compare_existing() accepts it
  return command;
}

bool is_restore(const Command& command) {
  return command.args[0] == "RESTORE";
}
const std::string& command_value_arg(const Command& command) {
  return command.args[is_restore(command) ? 3 : 2];
}
// Returns the expire time in a SET or RESTORE, as PEXPIRETIME would: Unix ms, or -1 for none.
int64_t command_expiry_arg(const Command& command) {
  const std::vector<std::string>& args = command.args;
  if (is_restore(command)) return args[2] == "0" ? -1 : std::stoll(args[2]);
  return args.size() > 3 && args[3] == "PXAT" ? std::stoll(args[4]) : -1;
}

// The name in the first line, "#!lua name=mine", fit for a message.
std::string library_name(std::string_view code) {
  constexpr std::string_view kName = "name=";
  const std::string_view head = code.substr(0, code.find('\n'));
  const size_t at = head.find(kName);
  if (at == std::string_view::npos) return storage::printable_key(head);
  const std::string_view rest = head.substr(at + kName.size());
  return storage::printable_key(rest.substr(0, rest.find_first_of(" \t\r")));
}

}  // namespace

// Returns the client and batch for database `number`. Fails the import and returns null if the
// cluster has no such database.
ImportWriter::Database* ImportWriter::database(uint32_t number) {
  if (const auto known = databases_.find(number); known != databases_.end()) {
    return &known->second;
  }
  ClientOptions options = plan_.client;
  if (number != 0) {
    // Check the number first: a ClusterClient would repeat a SELECT that fails until its timeout.
    const Result found = ClusterClient(plan_.nodes, options)
                             .command({"SELECT", std::to_string(number)}, Retry::kRead);
    if (!found && found.error().kind == ClientError::Kind::kServer) {
      fail(fmt::format("there are keys in database {}: {} (raise --databases of the nodes)", number,
                       found.error().text),
           false);
      return nullptr;
    }
  }
  options.database = number;
  return &databases_.try_emplace(number, plan_, options).first->second;
}

bool ImportWriter::import_one_key(const ImportedKey& key) {
  ++outcome_.keys;
  if (key.expiry_ms && *key.expiry_ms <= unix_now_ms()) {
    ++outcome_.expired;
    return true;
  }
  Database* const to = database(key.database);
  if (to == nullptr) return false;
  to->batch.push_back(key.container == nullptr ? set_command(key, plan_.replace)
                                               : restore_command(key, plan_.replace));
  to->batch_bytes += key.name.size() + command_value_arg(to->batch.back()).size();
  if (std::cmp_less(to->batch.size(), plan_.pipeline) && to->batch_bytes < kBatchBytesMax) {
    return true;
  }
  return send(*to);
}

bool ImportWriter::import_library(const std::string& code) {
  if (!send_all()) return false;  // a rejected library must not prevent the import of keys
  ClusterClient& client = database(0)->client;
  std::vector<std::string> load = {"FUNCTION", "LOAD", code};
  if (plan_.replace) load.insert(load.begin() + 2, "REPLACE");
  const auto give_up_at = Clock::now() + plan_.stall_timeout;
  for (;;) {
    // Sending this twice is safe: the second attempt finds the library of the first one.
    const Result result = client.command(load, Retry::kSafe);
    if (result) {
      ++outcome_.libraries;
      return true;
    }
    const ClientError& error = result.error();
    if (error.kind == ClientError::Kind::kServer)
      return compare_existing_library(client, code, error.text);
    if (Clock::now() < give_up_at) continue;
    return fail(error.text, error.kind == ClientError::Kind::kOutcomeUnknown);
  }
}

// Handles the refusal of a library. If a library with its name exists, the error says so ("ERR
// Library 'x' already exists"), and it may have the same code.
bool ImportWriter::compare_existing_library(ClusterClient& client, const std::string& code,
                                            const std::string& refusal) {
  const size_t begin = refusal.find('\'') + 1;
  const size_t end = refusal.find('\'', begin);
  if (!refusal.ends_with("already exists") || begin == 0 || end == std::string::npos) {
    return leave_out_library(code, refusal);
  }
  const std::string name = refusal.substr(begin, end - begin);
  const Result there =
      client.command({"FUNCTION", "LIST", "LIBRARYNAME", name, "WITHCODE"}, Retry::kRead);
  if (!there) return fail(there.error().text, false);
  const bool same = std::ranges::any_of(there->elements, [&code](const Reply& library) {
    return !library.elements.empty() && library.elements.back().text == code;
  });
  if (same) {
    ++outcome_.libraries;
  } else {
    outcome_.libraries_existing.push_back(storage::printable_key(name));
  }
  return true;
}

bool ImportWriter::leave_out_library(const std::string& code, const std::string& refusal) {
  std::string what = fmt::format("the library {} is refused: {}", library_name(code), refusal);
  // Other errors, such as OOM and NOAUTH, are not about this library.
  if (!refusal.starts_with("ERR ")) return fail(std::move(what), false);
  if (!plan_.skip_unsupported) return fail(what + " (--skip_unsupported leaves it out)", false);
  outcome_.libraries_refused.push_back(std::move(what));
  return true;
}

void ImportWriter::record_existing(const Database& in, std::string_view key) {
  constexpr size_t kNamedMax = 5;
  ++outcome_.existing;
  if (outcome_.some_existing.size() < kNamedMax) {
    outcome_.some_existing.push_back(key_in_database(key, in.number));
  }
}

// Sends the batch, and retries the commands without a reply until the timeout. False if the import
// must stop.
bool ImportWriter::send(Database& to) {
  auto give_up_at = Clock::now() + plan_.stall_timeout;
  std::vector<Command>& batch = to.batch;
  while (!batch.empty()) {
    const std::vector<Result> results = to.client.pipeline(batch);
    std::vector<Command> open;
    std::vector<Command> refused;  // because the key exists
    std::string last_error;
    bool outcome_unknown = false;
    for (size_t i = 0; i < results.size(); ++i) {
      if (results[i]) {
        if (results[i]->is_nil()) {
          refused.push_back(std::move(batch[i]));
        } else {
          count(batch[i]);
        }
        continue;
      }
      last_error = results[i].error().text;
      if (last_error.starts_with("BUSYKEY")) {
        refused.push_back(std::move(batch[i]));
        continue;
      }
      if (last_error.contains("--max_entry_bytes")) {
        if (too_large_++ == 0)
          first_too_large_ = storage::printable_key(batch[i].args[1]) + ": " + last_error;
        continue;
      }
      if (results[i].error().kind == ClientError::Kind::kServer)
        return fail(last_error, outcome_unknown);
      outcome_unknown =
          outcome_unknown || results[i].error().kind == ClientError::Kind::kOutcomeUnknown;
      open.push_back(std::move(batch[i]));
    }
    if (!compare_existing(to, refused)) return false;
    if (open.size() < batch.size()) give_up_at = Clock::now() + plan_.stall_timeout;
    batch = std::move(open);
    if (!batch.empty() && Clock::now() >= give_up_at) return fail(last_error, outcome_unknown);
  }
  to.batch_bytes = 0;
  if (progress_) progress_(outcome_.imported + outcome_.expired + outcome_.existing);
  return true;
}

void ImportWriter::count(const Command& done) {
  ++outcome_.imported;
  outcome_.bytes += done.args[1].size() + command_value_arg(done).size();
}

// Compares keys that exist already with the imported ones. They count as imported if they are
// equal: an earlier import has written them, or an attempt whose reply was lost.
bool ImportWriter::compare_existing(Database& in, const std::vector<Command>& refused) {
  std::vector<Command> questions;
  for (const Command& command : refused) {
    const char* const ask = is_restore(command) ? "DUMP" : "GET";
    questions.push_back({.args = {ask, command.args[1]}, .retry = Retry::kRead});
    questions.push_back({.args = {"PEXPIRETIME", command.args[1]}, .retry = Retry::kRead});
  }
  if (questions.empty()) return true;
  const std::vector<Result> answers = in.client.pipeline(questions);
  for (size_t i = 0; i < refused.size(); ++i) {
    const Result& value = answers[2 * i];
    const Result& expiry = answers[2 * i + 1];
    // GET refuses a key of another type.
    const bool other_type = !value && value.error().kind == ClientError::Kind::kServer;
    if (!other_type && !value) return fail(value.error().text, false);
    if (!expiry) return fail(expiry.error().text, false);
    if (!other_type && !value->is_nil() && value->text == command_value_arg(refused[i]) &&
        expiry->integer == command_expiry_arg(refused[i])) {
      count(refused[i]);
    } else {
      record_existing(in, refused[i].args[1]);
    }
  }
  return true;
}

bool ImportWriter::fail(std::string error, bool outcome_unknown) {
  outcome_.error = std::move(error);
  outcome_.outcome_unknown = outcome_unknown;
  return false;
}

bool ImportWriter::send_all() {
  return std::ranges::all_of(databases_, [this](auto& numbered) { return send(numbered.second); });
}

ImportOutcome ImportWriter::finish() {
  if (outcome_.error.empty() && send_all() && too_large_ != 0) {
    fail(
        fmt::format("{} keys are too large and were left out. Raise --max_entry_bytes of the nodes "
                    "and import again, or start a new cluster with --import_rdb. The first is {}",
                    too_large_, first_too_large_),
        false);
  }
  outcome_.elapsed = Clock::now() - started_at_;
  return std::move(outcome_);
}

}  // namespace raftkv::client
