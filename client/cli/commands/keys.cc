// put, get.
#include <nlohmann/json.hpp>

#include "client/admin/fastest_first.h"
#include "client/cli/commands/commands.h"
#include "client/cli/output/json_text.h"

namespace raftkv::client {
namespace {

using Json = nlohmann::json;

// The first argument of `command` is its key.
Result<Reply> send_to_leader(const std::vector<Address>& nodes, const CommonFlags& common,
                             Command command) {
  const std::chrono::milliseconds timeout = common.timeout();
  // If the session can't be closed at the end, the servers need not remember it for long.
  const auto ttl = std::chrono::ceil<std::chrono::seconds>(timeout) + std::chrono::seconds(60);
  ClusterClient client(fastest_first(nodes, timeout),
                       {.command_timeout = timeout, .session_ttl = ttl});
  command.key_at = 1;
  return client.command(std::move(command));
}

class PutCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("key", &key_, "the key to write");
    flags.argument("value", &value_, "the value to store");
    flags.number("ttl_ms", &ttl_ms_, 0, INT64_MAX / 2,
                 "expire the key after this many milliseconds; 0 means no expiry");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    std::vector<std::string> args = {"SET", key_, value_};
    if (ttl_ms_ > 0) args.insert(args.end(), {"PX", std::to_string(ttl_ms_)});
    const Result<Reply> result = send_to_leader(
        nodes, common, {.args = std::move(args), .retry = Retry::kSafe, .once = true});
    if (!result) {
      return report_failure(
          console, common, result.error(),
          "The value may or may not have been written. It is safe to run the command again");
    }
    console.out(common.json ? dump({{"ok", true}, {"key", key_}}) : result->text + "\n");
    return kExitOk;
  }

 private:
  std::string key_;
  std::string value_;
  int64_t ttl_ms_ = 0;
};

class GetCommand : public CliCommand {
 public:
  void declare(Flags& flags) override { flags.argument("key", &key_, "the key to read"); }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    const Result<Reply> result =
        send_to_leader(nodes, common, {.args = {"GET", key_}, .retry = Retry::kRead});
    if (!result) return report_failure(console, common, result.error(), "");
    if (common.json) {
      Json object = {{"ok", true}, {"key", key_}, {"value", nullptr}};
      if (!result->is_nil()) object["value"] = result->text;
      console.out(dump(object));
    } else {
      console.out((result->is_nil() ? "(nil)" : result->text) + "\n");
    }
    return result->is_nil() ? kExitFailed : kExitOk;
  }

 private:
  std::string key_;
};

}  // namespace

CliCommandSpecs key_commands() {
  return {
      {"put", "write a key", "Prints OK once a majority of nodes have persisted the write to disk.",
       make_command<PutCommand>},
      {"get", "read a key",
       "Prints the current value. If the key does not exist, prints (nil) and exits with code 1.",
       make_command<GetCommand>},
  };
}

}  // namespace raftkv::client
