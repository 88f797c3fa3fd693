#include "server/command/generic/migrate_call.h"

#include "base/parse_number.h"
#include "server/command/args/args.h"

namespace raftkv::server::generic {
namespace {

constexpr size_t kSingleKeyIndex = 3;
constexpr size_t kMigrateOptionsIndex = 6;
constexpr int64_t kDefaultTimeoutMs = 1000;

// Returns how many credentials follow a MIGRATE option: 1 for AUTH, 2 for AUTH2, else 0.
size_t credential_arg_count(std::string_view option) {
  return same_word(option, "AUTH") ? 1 : same_word(option, "AUTH2") ? 2 : 0;
}

}  // namespace

Result<MigrateCall> read_migrate(Args args) {
  MigrateCall call{.host = args[1], .database = args[4], .keys = args.subspan(kSingleKeyIndex, 1)};
  ArgReader in(args, kMigrateOptionsIndex);
  while (in.more()) {
    if (const size_t credentials = credential_arg_count(in.peek())) {
      in.word();
      call.credentials = in.words(credentials);
    } else if (in.option("KEYS")) {
      call.keys = in.words(in.left());
      if (args[kSingleKeyIndex].empty()) break;
      in.fail(
          "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string");
    } else if (!in.flag("COPY", call.copy) && !in.flag("REPLACE", call.replace)) {
      in.fail(kSyntaxError);
    }
  }
  const int64_t timeout_ms = in.integer_of(args[5]);
  call.timeout_ms = static_cast<uint64_t>(timeout_ms > 0 ? timeout_ms : kDefaultTimeoutMs);
  if (!parse_integer(call.database)) in.fail(kNotAnInteger);
  if (!parse_number(args[2], call.port)) call.port = 0;
  return in.result(call);
}

size_t first_migrated_key(Args args) {
  for (size_t i = kMigrateOptionsIndex; i < args.size(); i += 1 + credential_arg_count(args[i])) {
    if (same_word(args[i], "KEYS")) return i + 1;
  }
  return 0;
}

size_t single_migrated_key(Args args) {
  return first_migrated_key(args) == 0 ? kSingleKeyIndex : 0;
}

// Goes by the preceding words only, so a key after one named "auth" also counts as a password.
bool is_secret_of_migrate(Args args, size_t index) {
  const auto is_credential = [&](size_t distance) {
    return index >= kMigrateOptionsIndex + distance &&
           credential_arg_count(args[index - distance]) >= distance;
  };
  return is_credential(1) || is_credential(2);
}

}  // namespace raftkv::server::generic
