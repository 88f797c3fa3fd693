// Turns a value of any size into commands that each fit into a log entry.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string_view>

#include "client/cli/migrate/imported_key.h"
#include "client/cli/migrate/live/batch_writer.h"

namespace raftkv::client {

using Emit = std::function<void(Words)>;

// Commands that replace the key. The same key always gives the same commands.
void emit_key(const ImportedKey& key, const Emit& emit);
// Like emit_key(), for a DUMP payload. The error names the key, and says why RaftKV can't hold it.
OrError<> emit_payload(std::string_view key, std::string_view payload,
                       std::optional<int64_t> expiry_ms, const Emit& emit);
// Emits a replicated write. A SET, APPEND or RESTORE of a large value becomes several commands.
OrError<> emit_write(Words write, const Emit& emit);

// Compares the name of a command or option with one in capitals.
bool is_word(std::string_view given, std::string_view capitals);

}  // namespace raftkv::client
