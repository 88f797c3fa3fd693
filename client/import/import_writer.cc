#include "client/import/import_writer.h"

#include <fmt/format.h>

#include <algorithm>
#include <random>
#include <utility>

#include "base/plural.h"
#include "base/printable_key.h"
#include "client/transfer/key_writer.h"
#include "client/transfer/same_value.h"
#include "client/transfer/skipped_data.h"

namespace raftkv::client {
namespace {

// A larger value is written in slices, which takes a round trip for each.
constexpr size_t kWholeValueBytesMax = 4 * kSliceBytes;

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

Command read_of(const char* command, const std::string& key) {
  return {.args = {command, key}, .retry = Retry::kRead, .key_at = 1};
}

// A name in the slot of `key`, so that COPY works with shards. It begins with the key, as the
// patterns of an ACL user may require, so it can't have a hash tag of its own.
std::string temporary_name(const std::string& key) {
  const uint16_t slot = key_slot(key);
  for (uint32_t number = std::random_device()();; ++number) {
    std::string name = fmt::format("{}:raftkv-import-{:08x}", key, number);
    if (key_slot(name) == slot) return name;
  }
}

// Executes writes in order and exactly once. After the first error it sends nothing.
class WriteSequence {
 public:
  explicit WriteSequence(ClusterClient& client) : client_(client) {}

  void add(Words words) {
    // A failover can reorder a pipeline. So only these small commands share one: XADD would then
    // fail, and the order of HPEXPIREAT does not matter.
    constexpr size_t kPipelineMax = 256;
    const bool joins = (words[0] == "XADD" || words[0] == "HPEXPIREAT") && !open_.empty() &&
                       open_[0].args[0] == words[0] && open_.size() < kPipelineMax;
    if (!joins) flush();
    if (last_) open_.push_back({.args = {words.begin(), words.end()}, .once = true, .key_at = 1});
  }

  // Returns the first error, or else the last reply.
  const Result<Reply>& flush() {
    if (open_.empty()) return last_;
    for (Result<Reply>& result : client_.pipeline(std::exchange(open_, {}))) {
      if (last_) last_ = std::move(result);
    }
    return last_;
  }

 private:
  ClusterClient& client_;
  std::vector<Command> open_;
  Result<Reply> last_ = Reply();
};

Result<bool> have_equal_values(ClusterClient& client, const std::string& one,
                               const std::string& other) {
  std::vector<KeyDump> dumps;
  for (const std::string& key : {one, other}) {
    Result<Reply> value = client.command(read_of("DUMP", key));
    const Result<Reply> expiry = client.command(read_of("PEXPIRETIME", key));
    if (!value || !expiry) return std::unexpected(value ? expiry.error() : value.error());
    dumps.push_back({.payload = std::move(value->text), .expiry_ms = {}});
    if (expiry->integer >= 0) dumps.back().expiry_ms = expiry->integer;
  }
  return !mismatch_of(dumps[0], dumps[1], unix_now_ms());
}

// The name in the first line, "#!lua name=mine".
std::string library_name(std::string_view code) {
  constexpr std::string_view kName = "name=";
  const std::string_view head = code.substr(0, code.find('\n'));
  const size_t at = head.find(kName);
  if (at == std::string_view::npos) return std::string(head);
  const std::string_view rest = head.substr(at + kName.size());
  return std::string(rest.substr(0, rest.find_first_of(" \t\r")));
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
    const Result<Reply> found = ClusterClient(plan_.nodes, options)
                                    .command({"SELECT", std::to_string(number)}, Retry::kRead);
    if (!found && found.error().code == ErrorCode::kErrorReply) {
      fail(fmt::format(
               "could not import the keys in database {}: {} (increase --databases on the nodes)",
               number, found.error().text),
           false);
      return nullptr;
    }
  }
  options.database = number;
  // Only the client can repeat an exactly-once write whose outcome is unknown, so it does the
  // waiting.
  options.command_timeout =
      std::max<std::chrono::milliseconds>(options.command_timeout, plan_.stall_timeout);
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
  // Sending such a command twice is safe also without `replace`: compare_existing() finds the value
  // that the first attempt has written.
  const Emit add = [to](Words words) {
    to->batch.push_back({.args = {words.begin(), words.end()}, .retry = Retry::kSafe, .key_at = 1});
  };
  if (!emit_whole_key(key, plan_.replace, plan_.dry_run ? SIZE_MAX : kWholeValueBytesMax, add))
    return import_in_slices(*to, key);
  to->batch_bytes += key.name.size() + command_value_arg(to->batch.back()).size();
  if (std::cmp_less(to->batch.size(), plan_.pipeline) && to->batch_bytes < kBatchBytesMax) {
    return true;
  }
  return send(*to);
}

// Builds the value under a temporary name and copies it, so that no client sees a part of it.
bool ImportWriter::import_in_slices(Database& to, const ImportedKey& key) {
  const std::string name(key.name);
  const std::string temporary = temporary_name(name);
  ImportedKey value = key;
  value.name = temporary;
  value.expiry_ms.reset();
  WriteSequence writes(to.client);
  size_t count = 0;
  emit_key_in_slices(value, [&](Words words) {
    for (const std::string_view word : words.subspan(2)) outcome_.bytes += word.size();
    writes.add(words);
    // If this process dies, the cluster deletes the part. The first command may be a DEL.
    if (++count <= 2) writes.add({{"EXPIRE", temporary, "86400"}});
  });
  if (key.expiry_ms) {
    writes.add({{"PEXPIREAT", temporary, std::to_string(*key.expiry_ms)}});
  } else {
    writes.add({{"PERSIST", temporary}});
  }
  // COPY shares the value, and unlike RENAME does not fail if the key has just expired.
  const std::string_view copy[] = {"COPY", temporary, name, "REPLACE"};
  writes.add(Words(copy).first(plan_.replace ? 4 : 3));
  const Result<Reply>& copied = writes.flush();
  Result<bool> equal = true;
  if (!copied) equal = std::unexpected(copied.error());
  if (copied && copied->integer == 0) equal = have_equal_values(to.client, temporary, name);
  static_cast<void>(
      to.client.command({.args = {"UNLINK", temporary}, .retry = Retry::kSafe, .key_at = 1}));
  if (!equal) return leave_out_key(name, equal.error());
  if (*equal) {
    ++outcome_.imported;
  } else {
    record_existing(to, name);
  }
  return true;
}

// Counts a key that the cluster refuses, for its size for example. Other errors than ERR, such as
// OOM and NOAUTH, are not about this key, and fail the import.
bool ImportWriter::leave_out_key(std::string_view key, const Error& error) {
  if (error.code != ErrorCode::kErrorReply || !error.text.starts_with("ERR ")) {
    return fail(error.text, error.code == ErrorCode::kOutcomeUnknown);
  }
  if (refused_keys_++ == 0) first_refusal_ = printable_key(key) + " (" + error.text + ")";
  return true;
}

bool ImportWriter::import_library(const std::string& code) {
  if (!send_all()) return false;  // a rejected library must not prevent the import of keys
  ClusterClient& client = database(0)->client;
  if (plan_.dry_run) return compare_existing_library(client, code, "");
  std::vector<std::string> load = {"FUNCTION", "LOAD", code};
  if (plan_.replace) load.insert(load.begin() + 2, "REPLACE");
  // Sending this twice is safe: the second attempt finds the library of the first one.
  const Result<Reply> result = client.command(load, Retry::kSafe);
  if (result) {
    ++outcome_.libraries;
    return true;
  }
  const Error& error = result.error();
  if (error.code == ErrorCode::kErrorReply)
    return compare_existing_library(client, code, error.text);
  return fail(error.text, error.code == ErrorCode::kOutcomeUnknown);
}

// Handles the refusal of a library, or stands in for loading it in a dry run. If a library with its
// name exists, it may have the same code.
bool ImportWriter::compare_existing_library(ClusterClient& client, const std::string& code,
                                            const std::string& refusal) {
  const std::string name = library_name(code);
  const Result<Reply> there =
      client.command({"FUNCTION", "LIST", "LIBRARYNAME", name, "WITHCODE"}, Retry::kRead);
  if (!there) return fail(there.error().text, false);
  if (!plan_.dry_run && (plan_.replace || there->elements.empty()))
    return leave_out_library(code, refusal);
  const bool same = std::ranges::any_of(there->elements, [&code](const Reply& library) {
    return !library.elements.empty() && library.elements.back().text == code;
  });
  if (same || there->elements.empty()) {
    ++outcome_.libraries;
  } else {
    outcome_.libraries_existing.push_back(printable_key(name));
  }
  return true;
}

bool ImportWriter::leave_out_library(const std::string& code, const std::string& refusal) {
  std::string what =
      fmt::format("library {} was rejected: {}", printable_key(library_name(code)), refusal);
  // Other errors, such as OOM and NOAUTH, are not about this library.
  if (!refusal.starts_with("ERR ")) return fail(std::move(what), false);
  if (!plan_.skip_unsupported) return fail(what + " (use --skip_unsupported to skip it)", false);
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

// Sends the batch, and retries the commands without a reply while any gets one. False if the import
// must stop.
bool ImportWriter::send(Database& to) {
  bool outcome_unknown = false;
  std::vector<Command>& batch = to.batch;
  if (plan_.dry_run && !compare_existing(to, std::exchange(batch, {}))) return false;
  while (!batch.empty()) {
    const std::vector<Result<Reply>> results = to.client.pipeline(batch);
    std::vector<Command> open;
    std::vector<Command> refused;  // because the key exists
    std::string last_error;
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
      if (results[i].error().code == ErrorCode::kErrorReply) {
        if (leave_out_key(batch[i].args[1], results[i].error())) continue;
        return fail(last_error, outcome_unknown);
      }
      outcome_unknown = outcome_unknown || results[i].error().code == ErrorCode::kOutcomeUnknown;
      open.push_back(std::move(batch[i]));
    }
    if (!compare_existing(to, refused)) return false;
    if (open.size() == batch.size()) return fail(last_error, outcome_unknown);
    batch = std::move(open);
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
    questions.push_back(read_of(ask, command.args[1]));
    questions.push_back(read_of("PEXPIRETIME", command.args[1]));
  }
  if (questions.empty()) return true;
  const std::vector<Result<Reply>> answers = in.client.pipeline(questions);
  for (size_t i = 0; i < refused.size(); ++i) {
    const Result<Reply>& value = answers[2 * i];
    const Result<Reply>& expiry = answers[2 * i + 1];
    // GET refuses a key of another type.
    const bool other_type = !value && value.error().code == ErrorCode::kErrorReply;
    if (!other_type && !value) return fail(value.error().text, false);
    if (!expiry) return fail(expiry.error().text, false);
    const bool would_be_new = plan_.dry_run && !other_type && value->is_nil();
    if (would_be_new ||
        (!other_type && !value->is_nil() && value->text == command_value_arg(refused[i]) &&
         expiry->integer == command_expiry_arg(refused[i]))) {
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
  if (outcome_.error.empty() && send_all() && refused_keys_ != 0) {
    fail(fmt::format("skipped {} that the cluster rejected. First rejected key: {}",
                     plural(refused_keys_, "key"), first_refusal_),
         false);
  }
  outcome_.elapsed = Clock::now() - started_at_;
  return std::move(outcome_);
}

}  // namespace raftkv::client
