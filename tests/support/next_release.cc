// Linked into a program, this file makes it a release with one more cluster version, so that tests
// can upgrade to it. It replaces two weak functions of the product.
#include <algorithm>

#include "server/command/core/families.h"
#include "storage/data/cluster_version.h"

namespace raftkv {
namespace {

constexpr uint32_t kNextVersion = 6;

const server::CommandSpec& spec_of(std::string_view name) {
  return *std::ranges::find(server::string_commands(), name, &server::CommandSpec::name);
}

server::CommandSpec copy_of(std::string_view name, const char* new_name) {
  server::CommandSpec spec = spec_of(name);
  spec.name = new_name;
  spec.propagation = server::Propagation::kValues;
  return spec;
}

// NEXT.INCR is INCR as a new command.
server::CommandSpec new_command() {
  server::CommandSpec spec = copy_of("incr", "next.incr");
  spec.cluster_version = kNextVersion;
  return spec;
}

// NEXT.SET is SET as an old command whose options are all new.
server::CommandSpec command_with_new_options() {
  server::CommandSpec spec = copy_of("set", "next.set");
  spec.data = [](server::DataContext& context) {
    if (context.args.size() > 3 && !context.require_version(kNextVersion)) return;
    spec_of("set").data(context);
  };
  return spec;
}

}  // namespace

uint32_t data::newest_cluster_version() {
  return kNextVersion;
}

std::span<const server::CommandSpec> server::test_commands() {
  static const CommandSpec kCommands[] = {new_command(), command_with_new_options()};
  return kCommands;
}

}  // namespace raftkv
