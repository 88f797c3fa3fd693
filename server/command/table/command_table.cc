// The table of all commands: a perfect hash of their names, and the errors for unknown commands and
// wrong numbers of arguments.

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstdio>
#include <cstdlib>
#include <cstring>

#include "server/command/admin/changes_command.h"
#include "server/command/admin/import_command.h"
#include "server/command/cluster/shard_command.h"
#include "server/command/core/command.h"
#include "server/command/core/families.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

// A command's name in lower case, padded with zeros, so that it is compared and hashed as three
// words. The size distinguishes "get" from "get\0".
constexpr size_t kNameBytesMax = 24;

struct PackedName {
  uint64_t words[3] = {};
  uint64_t size = 0;
  friend bool operator==(const PackedName&, const PackedName&) = default;
};

// Adds 0x20 to each of the eight bytes that is in 'A'..'Z'. The sums below set the high bit of a
// byte that is at or above a bound. (Bytes above 0x7F may be changed, too, but no command's name
// has any.)
uint64_t lower_ascii(uint64_t word) {
  constexpr uint64_t kOnes = 0x0101010101010101;
  constexpr uint64_t kHigh = 0x80 * kOnes;
  const uint64_t low_bits = word & ~kHigh;
  const uint64_t from_a = low_bits + (0x80 - 'A') * kOnes;
  const uint64_t beyond_z = low_bits + (0x80 - 'Z' - 1) * kOnes;
  return word + (((from_a & ~beyond_z & kHigh) >> 7) * 0x20);
}

// The name must not be longer than kNameBytesMax.
PackedName pack(std::string_view name) {
  PackedName packed;
  packed.size = name.size();
  // Most names fit into one word. To copy their bytes and then load that word would stall the
  // processor.
  if (name.size() <= sizeof(uint64_t)) {
    uint64_t word = 0;
    for (size_t i = name.size(); i-- > 0;) word = word << 8 | static_cast<uint8_t>(name[i]);
    packed.words[0] = lower_ascii(word);
    return packed;
  }
  name.copy(reinterpret_cast<char*>(packed.words), name.size());
  for (uint64_t& word : packed.words) word = lower_ascii(word);
  return packed;
}

// A power of two. With 400 names, about one multiplier in 130 gives each name its own bucket. With
// 2048 buckets, no such multiplier would be found for more than 240 names.
constexpr size_t kNameBuckets = 16384;
constexpr int kNameBucketBits = std::countr_zero(kNameBuckets);

size_t bucket_of(const PackedName& name, uint64_t multiplier) {
  const uint64_t mixed =
      name.words[0] ^ std::rotl(name.words[1], 21) ^ std::rotl(name.words[2], 42);
  return (mixed * multiplier) >> (64 - kNameBucketBits);
}

[[noreturn]] void abort_on_invalid_spec(const char* why, const char* name) {
  std::fprintf(stderr, "the command table is wrong: %s: %s\n", why, name);
  std::abort();
}

// Checks a declaration when the process starts, so that a mistake is found before the command is
// called.
void check_command_spec(const CommandSpec& spec, bool has_parent) {
  const bool container = !spec.subcommands.empty();
  const int handlers =
      (spec.data != nullptr) + (spec.local != nullptr) + (spec.session != SessionOperation::kNone);
  if (spec.arity == 0) abort_on_invalid_spec("no arity", spec.name);
  if (handlers > 1) abort_on_invalid_spec("two handlers", spec.name);
  // A session command that MULTI queues needs a handler for EXEC. PUBLISH needs none, because it is
  // replicated as a part of the transaction.
  const bool queued = spec.session != SessionOperation::kNone &&
                      !(spec.flags & (kNotQueuedInMulti | kNoMulti | kPubsub));
  if (queued != can_nest(spec.session)) abort_on_invalid_spec("EXEC needs a handler", spec.name);
  // A command that is allowed during a long script has a second handler for that case.
  const bool during_script = spec.local != nullptr && (spec.flags & kAllowBusy) != 0;
  if (handlers > 0 && (spec.flags & kStateMachine) && !during_script) {
    abort_on_invalid_spec("two handlers", spec.name);
  }
  if (handlers == 0 && !container && !(spec.flags & kStateMachine)) {
    abort_on_invalid_spec("no handler", spec.name);
  }
  const bool needs_operation = (spec.flags & kStateMachine) && spec.wrapped_at == nullptr &&
                               spec.group != std::string_view("scripting");
  if (needs_operation != (spec.operation != StateOperation::kNone)) {
    abort_on_invalid_spec("kStateMachine and an operation go together", spec.name);
  }
  if (!spec.is_write() &&
      (spec.only_reads != nullptr || spec.propagation != Propagation::kValues)) {
    abort_on_invalid_spec("a field that is only for writes", spec.name);
  }
  if (std::strlen(spec.name) > kNameBytesMax) abort_on_invalid_spec("name too long", spec.name);
  if (has_parent && container) abort_on_invalid_spec("nested container", spec.name);
  // A write must be a data command, unless the session runs it by issuing data commands (MIGRATE).
  // Such a command must be forbidden in transactions and scripts.
  const bool alone = spec.session != SessionOperation::kNone && (spec.flags & kNoMulti) &&
                     (spec.flags & kNoScript);
  if (spec.is_write() && !spec.is_data() && !alone)
    abort_on_invalid_spec("a write without data", spec.name);
  for (const CommandSpec& subcommand : spec.subcommands) check_command_spec(subcommand, true);
}

}  // namespace

[[gnu::weak]] std::span<const CommandSpec> test_commands() {
  return {};
}

struct CommandTable::Impl {
  std::vector<CommandSpec> specs;       // by id; each container is followed by its subcommands
  std::vector<std::string> full_names;  // by id
  std::vector<const CommandSpec*> all;
  std::vector<PackedName> names;  // of `all`, in the same order
  // The number of a command in `all`, from 1 on; 0 where there is none.
  std::vector<uint16_t> buckets;
  uint64_t multiplier = 0;

  void add(std::span<const CommandSpec> family) {
    for (const CommandSpec& spec : family) {
      check_command_spec(spec, false);
      specs.push_back(spec);
      specs.insert(specs.end(), spec.subcommands.begin(), spec.subcommands.end());
    }
  }

  // Sets ids and pointers. `specs` must not grow afterwards.
  void link() {
    if (specs.size() > kNoCommandId) abort_on_invalid_spec("too many commands", "all");
    for (size_t id = 0; id < specs.size(); ++id) {
      CommandSpec& spec = specs[id];
      spec.id = static_cast<CommandId>(id);
      const auto is_range = [](const KeySpec& keys) { return keys.last != 0 || keys.counted; };
      spec.may_cross_slots = spec.keys.specs().size() > 1 ||
                             std::ranges::any_of(spec.keys.specs(), is_range) ||
                             spec.wrapped_at != nullptr || spec.error_with_shards != nullptr;
      if (spec.container != nullptr) {
        full_names.push_back(fmt::format("{}|{}", spec.container->name, spec.name));
        continue;
      }
      full_names.emplace_back(spec.name);
      all.push_back(&spec);
      const auto subcommands = std::span(specs).subspan(id + 1, spec.subcommands.size());
      for (CommandSpec& subcommand : subcommands) {
        subcommand.container = &spec;
        subcommand.internal |= spec.internal;
      }
      spec.subcommands = subcommands;
    }
  }

  // True if no two names share a bucket under this multiplier.
  bool try_multiplier(uint64_t candidate) {
    multiplier = candidate;
    buckets.assign(kNameBuckets, 0);
    for (size_t i = 0; i < names.size(); ++i) {
      uint16_t& bucket = buckets[bucket_of(names[i], multiplier)];
      if (bucket != 0) return false;
      bucket = static_cast<uint16_t>(i + 1);
    }
    return true;
  }

  void finish() {
    link();
    const auto name_of = [](const CommandSpec* spec) { return std::string_view(spec->name); };
    std::ranges::sort(all, {}, name_of);
    const auto twice = std::ranges::adjacent_find(all, {}, name_of);
    if (twice != all.end()) abort_on_invalid_spec("declared twice", (*twice)->name);
    for (const CommandSpec* spec : all) names.push_back(pack(spec->name));
    uint64_t candidate = 0x9E3779B97F4A7C15;
    for (int tries = 0; !try_multiplier(candidate); ++tries) {
      if (tries == 1'000'000) abort_on_invalid_spec("no perfect hash", "all");
      candidate = candidate * 6364136223846793005 + 1442695040888963407;
      candidate |= 1;
    }
  }
};

CommandTable::CommandTable() {
  auto* impl = new Impl;
  impl->add(string_commands());
  impl->add(generic_commands());
  impl->add(hash::commands());
  impl->add(list::commands());
  impl->add(set::commands());
  impl->add(sorted_set::commands());
  impl->add(stream::commands());
  impl->add(bitmap::commands());
  impl->add(bloom::commands());
  impl->add(hyperloglog::commands());
  impl->add(geo::commands());
  impl->add(json::commands());
  impl->add(sort::commands());
  impl->add(pubsub::commands());
  impl->add(scripting_commands());
  impl->add(connection_commands());
  impl->add(cluster_commands());
  impl->add(server_commands());
  impl->add(save_commands());
  impl->add(debug_commands());
  impl->add(compatibility_commands());
  impl->add(replication_commands());
  impl->add(command_commands());
  impl->add(transaction_commands());
  impl->add(raft_commands());
  impl->add(snapshot_commands());
  impl->add(once_commands());
  impl->add(import_commands());
  impl->add(changes_commands());
  impl->add(shard_commands());
  impl->add(test_commands());
  impl->finish();
  impl_ = impl;
}

const CommandTable& CommandTable::instance() {
  static const CommandTable table;
  return table;
}

void CommandTable::disable(std::string_view name) {
  const CommandSpec* const command = instance().find(name);
  if (command == nullptr) return;
  for (CommandSpec& spec : instance().impl_->specs)
    spec.disabled |= &spec == command || spec.container == command;
}

const CommandSpec* CommandTable::find(std::string_view name) const {
  if (name.size() > kNameBytesMax) return nullptr;
  const PackedName packed = pack(name);
  const size_t number = impl_->buckets[bucket_of(packed, impl_->multiplier)];
  if (number == 0 || impl_->names[number - 1] != packed) return nullptr;
  return impl_->all[number - 1];
}

const CommandSpec* CommandTable::resolve(Args args) const {
  if (args.empty()) return nullptr;
  const CommandSpec* spec = find(args[0]);
  if (!spec || spec->subcommands.empty() || args.size() == 1) return spec;
  return find_subcommand(*spec, args[1]);
}

const CommandSpec* find_subcommand(const CommandSpec& container, std::string_view name) {
  for (const CommandSpec& subcommand : container.subcommands) {
    if (same_word(subcommand.name, name)) return &subcommand;
  }
  return nullptr;
}

namespace {

constexpr size_t kQuotedBytesMax = 128;

// The part of the client's text that an error quotes. Like Redis, it stops at a zero byte.
std::string_view quoted(std::string_view text, size_t bytes_max = kQuotedBytesMax) {
  return text.substr(0, std::min(text.find('\0'), bytes_max));
}

}  // namespace

std::string unknown_command_error(Args args) {
  std::string beginning;
  for (size_t i = 1; i < args.size() && beginning.size() < kQuotedBytesMax; ++i) {
    const std::string_view argument = quoted(args[i], kQuotedBytesMax - beginning.size());
    beginning.append("'").append(argument).append("' ");
  }
  return std::string("ERR unknown command '")
      .append(quoted(args[0]))
      .append("', with args beginning with: ")
      .append(beginning);
}

std::string unknown_subcommand_error(Args args) {
  return std::string("ERR unknown subcommand '")
      .append(quoted(args[1]))
      .append("'. Try ")
      .append(upper_word(args[0]))
      .append(" HELP.");
}

std::string CommandTable::admission_error(Args args, const CommandSpec** spec) const {
  std::string error = lookup_error(args, spec);
  if (error.empty() && (*spec)->validate != nullptr) error = (*spec)->validate(args);
  return error;
}

std::string CommandTable::lookup_error(Args args, const CommandSpec** spec) const {
  *spec = resolve(args);
  if (*spec && (*spec)->disabled) *spec = nullptr;
  if (*spec && arity_fits(**spec, args.size())) [[likely]]
    return {};
  if (args.empty()) return "ERR empty command";
  if (!find(args[0]) || find(args[0])->disabled) return unknown_command_error(args);
  if (!*spec) return unknown_subcommand_error(args);
  return std::string("ERR wrong number of arguments for '")
      .append(full_name(**spec))
      .append("' command");
}

std::string_view CommandTable::full_name(const CommandSpec& spec) const {
  return impl_->full_names.at(spec.id);
}

std::span<const CommandSpec* const> CommandTable::all() const {
  return impl_->all;
}

std::span<const CommandSpec> CommandTable::by_id() const {
  return impl_->specs;
}

std::string needs_upgrade_error(const CommandSpec& spec, uint32_t cluster_version) {
  // RAFT.SETTING is the form of CONFIG SET in the log, so the client does not know that name.
  const std::string_view name = spec.operation == StateOperation::kChangeSettings
                                    ? std::string_view("config|set")
                                    : CommandTable::instance().full_name(spec);
  return fmt::format(
      "ERR '{}'{} requires a cluster version newer than {}; "
      "once all nodes are running the new release, run 'raftkv-cli upgrade finish'",
      name, spec.cluster_version > cluster_version ? "" : " with these arguments", cluster_version);
}

}  // namespace raftkv::server
