// A batch of commands as bytes: the payload of a log entry of kind kCommands.
//
//   batch       := item*
//   item        := command | transaction
//   command     := varint argc (>= 1), plus 2^32 if the command does not run in database 0: then
//                  varint database; then per argument: varint length, bytes
//   transaction := varint 0, varint n (>= 1), then n commands
//
// Commands are stored as they were received, the name first. Each record of the log has a checksum,
// so a payload that can't be parsed means a bug and ends the process.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/table/command.h"

namespace raftkv::server {

void append_command(std::string& out, Args args, uint32_t database);
void append_transaction(std::string& out, size_t commands);
// The most bytes that append_command() may add.
size_t encoded_size(Args args);

class PayloadReader {
 public:
  explicit PayloadReader(std::string_view bytes) : rest_(bytes) {}

  // Begins to read other bytes. Its buffers are kept.
  void reset(std::string_view bytes) { rest_ = bytes; }
  bool done() const { return rest_.empty(); }
  // The number of bytes that are not read yet.
  size_t remaining() const { return rest_.size(); }
  std::string_view rest() const { return rest_; }

  struct Item {
    bool transaction = false;
    size_t commands = 1;
  };
  // After this, call next_command() `commands` times.
  Item next_item();
  // The arguments point into the payload. The span is valid until the next call.
  Args next_command();
  // The database in which the last command runs.
  uint32_t database() const { return database_; }

 private:
  uint64_t varint();

  std::string_view rest_;
  uint32_t database_ = 0;
  std::vector<std::string_view> args_;
};

// Calls visit(spec, args, database) for each command that this release knows.
template <typename Visit>
void for_each_command(std::string_view payload, Visit visit) {
  PayloadReader reader(payload);
  while (!reader.done()) {
    for (size_t left = reader.next_item().commands; left > 0; --left) {
      const Args args = reader.next_command();
      const CommandSpec* spec = CommandTable::instance().resolve(args);
      if (spec != nullptr) visit(*spec, args, reader.database());
    }
  }
}

}  // namespace raftkv::server
