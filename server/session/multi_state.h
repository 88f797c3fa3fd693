// The commands that a client has queued between MULTI and EXEC.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/command/core/client_state.h"
#include "server/replica/format/payload.h"
#include "server/session/admission.h"

namespace raftkv::server {

class MultiState {
 public:
  // Keeps the fields of `client` up to date that describe the transaction.
  explicit MultiState(ClientState& client) : client_(client) {}

  bool active() const { return client_.multi_queued >= 0; }
  void begin() {
    client_.multi_queued = 0;
    // Enough for a short transaction.
    specs_.reserve(8);
    commands_.reserve(255);
  }
  void add(const CommandSpec& spec, Args args, Needs needs) {
    if (!slot_) slot_ = first_key_slot(spec, args);
    needs_ |= needs;
    specs_.push_back(&spec);
    append_command(commands_, args, 0);
    client_.multi_queued = static_cast<int>(specs_.size());
    client_.multi_bytes = commands_.size();
  }
  void add_needs(Needs needs) { needs_ |= needs; }
  // Accounts for a key in a condition of EXEC, which only the leader evaluates.
  void add_condition(std::string_view key) {
    if (!slot_) slot_ = key_slot(key);
    condition_crosses_slots_ |= key_slot(key) != slot_;
    needs_ |= kNeedsLeader | kNeedsData | kNeedsLoaded | kNeedsSlot;
  }
  // A command was refused, so EXEC will fail.
  void set_failed() { failed_ = true; }
  // EXEC as the client has spelled it, for MONITOR.
  void set_exec_name(std::string_view name) { exec_name_ = name; }
  std::string_view exec_name() const { return exec_name_; }
  void end() {
    failed_ = condition_crosses_slots_ = false;
    needs_ = 0;
    slot_.reset();
    specs_ = std::vector<const CommandSpec*>();
    std::string().swap(commands_);
    client_.multi_queued = -1;
    client_.multi_bytes = 0;
    client_.caching_requested = false;
  }

  bool failed() const { return failed_; }
  size_t size() const { return specs_.size(); }
  size_t memory() const { return commands_.capacity() + specs_.capacity() * sizeof(void*); }
  Needs needs() const { return needs_; }  // of all commands together
  std::optional<uint16_t> first_slot() const { return slot_; }
  uint16_t slot() const { return slot_.value_or(0); }  // for a redirect
  // True if the first keys of two commands or conditions have different slots.
  bool crosses_slots() const {
    bool crosses = false;
    for_each([&](const CommandSpec& spec, Args args) {
      crosses = first_key_slot(spec, args).value_or(slot()) != slot();
      return !crosses;
    });
    return crosses || condition_crosses_slots_;
  }
  bool any(bool (*holds)(const CommandSpec&)) const {
    return std::ranges::any_of(specs_, [holds](const CommandSpec* spec) { return holds(*spec); });
  }
  // Calls visit(spec, args) for each command, until it returns false.
  template <typename Visit>
  void for_each(Visit visit) const {
    PayloadReader reader(commands_);
    for (const CommandSpec* spec : specs_) {
      if (!visit(*spec, reader.next_command())) return;
    }
  }

 private:
  ClientState& client_;
  bool failed_ = false;
  bool condition_crosses_slots_ = false;
  Needs needs_ = 0;
  std::optional<uint16_t> slot_;
  std::vector<const CommandSpec*> specs_;
  std::string exec_name_;
  std::string commands_;  // encoded as in the log
};

}  // namespace raftkv::server
