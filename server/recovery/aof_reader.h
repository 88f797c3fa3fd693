// Loads Redis's append-only files.
#pragma once

#include <span>
#include <string>

#include "base/error.h"
#include "server/recovery/dump_reader.h"

namespace raftkv::server {

// Replays `files` into `dump`, in order. Each has commands, an RDB preamble, or both. No key
// expires meanwhile. `options.file` is not used. `accepts_truncation` is Redis's
// aof-load-truncated. Blocks, and changes no file. An error names the file and the offset.
Result<> read_append_only_files(std::span<const std::string> files, ImportRdbOptions options,
                                bool accepts_truncation, Dump& dump);

}  // namespace raftkv::server
