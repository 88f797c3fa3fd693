#include "server/command/core/secrets.h"

#include <algorithm>

#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

// True if `word` is one of the `count` arguments before `index`.
bool is_within_args_after(Args args, size_t index, std::string_view word, size_t count) {
  for (size_t before = 1; before <= count && before < index; ++before) {
    if (same_word(args[index - before], word)) return true;
  }
  return false;
}

}  // namespace

bool is_secret_of_auth(Args, size_t index) {
  return index > 0;
}

bool is_secret_of_hello(Args args, size_t index) {
  return is_within_args_after(args, index, "auth", 2);
}

bool is_secret_of_config_set(Args args, size_t index) {
  // Includes Redis and Valkey settings that CONFIG SET refuses here: SLOWLOG records refused calls,
  // too.
  constexpr std::string_view kSecretSettings[] = {"requirepass",
                                                  "masterauth",
                                                  "masteruser",
                                                  "primaryauth",
                                                  "primaryuser",
                                                  "tls-key-file-pass",
                                                  "tls-client-key-file-pass"};
  return std::ranges::any_of(kSecretSettings,
                             [&](auto name) { return is_within_args_after(args, index, name, 1); });
}

bool may_have_secrets(std::string_view command) {
  const CommandSpec* spec = CommandTable::instance().find(command);
  const auto has_secrets = [](const CommandSpec& one) { return one.secret != nullptr; };
  return spec != nullptr &&
         (has_secrets(*spec) || std::ranges::any_of(spec->subcommands, has_secrets));
}

}  // namespace raftkv::server
