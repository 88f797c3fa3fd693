// put, get, del, incr.
#include <fmt/format.h>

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
    flags.argument("value", &value_, "its new value");
    flags.number("ttl_ms", &ttl_ms_, 0, INT64_MAX / 2,
                 "delete the key after this many milliseconds; 0: never");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    std::vector<std::string> args = {"SET", key_, value_};
    if (ttl_ms_ > 0) args.insert(args.end(), {"PX", std::to_string(ttl_ms_)});
    const Result<Reply> result = send_to_leader(
        nodes, common, {.args = std::move(args), .retry = Retry::kSafe, .once = true});
    if (!result) {
      return report_failure(console, common, result.error(),
                            "the value may or may not have been written; putting it again is safe");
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

// Reports the result of a write whose reply is a number.
int run_integer_command(const Console& console, const CommonFlags& common, const std::string& key,
                        const Result<Reply>& result, std::string_view unknown_advice) {
  if (!result) return report_failure(console, common, result.error(), unknown_advice);
  console.out(common.json ? dump({{"ok", true}, {"key", key}, {"value", result->integer}})
                          : fmt::format("{}\n", result->integer));
  return kExitOk;
}

class DelCommand : public CliCommand {
 public:
  void declare(Flags& flags) override { flags.argument("key", &key_, "the key to delete"); }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    return run_integer_command(
        console, common, key_, send_to_leader(nodes, common, {.args = {"DEL", key_}, .once = true}),
        "the key may or may not have been deleted; deleting it again is safe, but "
        "the count may then be 0");
  }

 private:
  std::string key_;
};

class IncrCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("key", &key_, "the key that holds the number");
    flags.number("by", &by_, INT64_MIN, INT64_MAX, "how much to add");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    return run_integer_command(
        console, common, key_,
        send_to_leader(nodes, common,
                       {.args = {"INCRBY", key_, std::to_string(by_)}, .once = true}),
        "the increment may or may not have been done; read the key before you repeat it");
  }

 private:
  std::string key_;
  int64_t by_ = 1;
};

}  // namespace

CliCommandSpecs key_commands() {
  return {
      {"put", "write a key", "Prints OK once a majority has it on disk.", make_command<PutCommand>},
      {"get", "read a key",
       "Prints the newest value; (nil) and exit code 1 if there is no such key.",
       make_command<GetCommand>},
      {"del", "delete a key", "Prints 1 if the key was there, 0 if not.", make_command<DelCommand>},
      {"incr", "add to a number", "Prints the new value. A missing key counts as 0.",
       make_command<IncrCommand>},
  };
}

}  // namespace raftkv::client
