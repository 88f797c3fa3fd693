#include "server/command/core/modules.h"

#include <algorithm>
#include <vector>

namespace raftkv::server {
namespace {

constexpr Module kModules[] = {
    {.name = "bf", .group = "bloom", .category = "@bloom", .version = 80800},
    {.name = "ReJSON", .group = "json", .category = "@json", .version = 80600},
};

std::vector<const Module*> modules_with_commands() {
  std::vector<const Module*> found;
  for (const Module& module : kModules) {
    const auto is_its = [&](const CommandSpec* spec) { return module_of(*spec) == &module; };
    if (std::ranges::any_of(CommandTable::instance().all(), is_its)) found.push_back(&module);
  }
  return found;
}

}  // namespace

std::span<const Module* const> listed_modules() {
  static const std::vector<const Module*> kListed = modules_with_commands();
  return kListed;
}

const Module* module_of(const CommandSpec& spec) {
  const auto* const found = std::ranges::find(kModules, spec.group, &Module::group);
  return found == std::end(kModules) ? nullptr : found;
}

void reply_modules(resp::ReplyWriter& reply) {
  reply.array(listed_modules().size());
  for (const Module* module : listed_modules()) {
    reply.map(4);
    reply.bulk("name");
    reply.bulk(module->name);
    reply.bulk("ver");
    reply.integer(module->version);
    reply.bulk("path");
    reply.bulk("");
    reply.bulk("args");
    reply.array(0);
  }
}

}  // namespace raftkv::server
