// backup list and restore. They need the state machine, so raftkv-server does their work
// (server/restore/commands.h): this process becomes that program.
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>

#include "client/cli/commands.h"

namespace raftkv::client {
namespace {

constexpr char kNewest[] = "newest";
constexpr char kSourceHelp[] = "an archive, or the data directory of a node";

// Execs raftkv-server; returns only on failure. Prefers the binary next to this one, which is of
// the same release.
int exec_server(const Console& console, std::vector<std::string> arguments, bool json) {
  constexpr char kProgram[] = "raftkv-server";
  arguments.insert(arguments.begin(), kProgram);
  if (json) arguments.emplace_back("--print_json");
  std::vector<char*> argv;
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  std::error_code unknown;
  const auto self = std::filesystem::read_symlink("/proc/self/exe", unknown);
  if (!unknown) ::execv((self.parent_path() / kProgram).c_str(), argv.data());
  ::execvp(kProgram, argv.data());
  console.err(fmt::format("raftkv-cli: this command needs {}, beside raftkv-cli or in PATH: {}\n",
                          kProgram, std::strerror(errno)));
  return kExitFailed;
}

class BackupListCommand : public CliCommand {
 public:
  void declare(Flags& flags) override { flags.argument("from", &from_, kSourceHelp); }
  int run(const Console& console, const std::vector<Address>&, const CommonFlags& common) override {
    return exec_server(console, {"--list_backup=" + (from_.empty() ? "." : from_)}, common.json);
  }

 private:
  std::string from_;
};

class RestoreCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.argument("from", &from_, kSourceHelp);
    flags.required_text("out", &out_, "the RDB file to write; it must not exist");
    flags.text("until", &until_,
               "restore the writes up to this time: '2026-12-26 14:02:11', local or with a zone");
    flags.number("before_index", &before_index_, 2, INT64_MAX,
                 "restore the writes before this log entry instead");
  }

  int run(const Console& console, const std::vector<Address>&, const CommonFlags& common) override {
    std::vector<std::string> arguments = {"--restore=" + (from_.empty() ? "." : from_),
                                          "--restore_out=" + out_,
                                          fmt::format("--restore_before_index={}", before_index_)};
    // An empty --until, as from an unset shell variable, is passed as " ", which the server
    // refuses.
    if (until_ != kNewest)
      arguments.push_back("--restore_until=" + (until_.empty() ? " " : until_));
    return exec_server(console, std::move(arguments), common.json);
  }

 private:
  std::string from_;
  std::string out_;
  std::string until_ = kNewest;
  int64_t before_index_ = 0;
};

}  // namespace

std::unique_ptr<CliCommand> make_backup_list_command() {
  return std::make_unique<BackupListCommand>();
}
std::unique_ptr<CliCommand> make_restore_command() {
  return std::make_unique<RestoreCommand>();
}

}  // namespace raftkv::client
