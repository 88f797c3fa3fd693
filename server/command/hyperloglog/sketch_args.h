// Reading and writing the sketch of a key.
#pragma once

#include <optional>
#include <string_view>

#include "server/command/args/args.h"
#include "server/command/hyperloglog/sketch.h"

namespace raftkv::server::hyperloglog {

inline constexpr char kDamaged[] = "INVALIDOBJ Corrupted HLL object detected";

// The bytes of the sketch, valid until the key is written to; empty without an entry. Nothing after
// an error reply.
std::optional<std::string_view> sketch_or_reply(DataContext& context, const data::Entry* entry);
// Replaces the value of the key. `entry`: its current entry or null; the TTL stays the same.
void store(DataContext& context, std::string_view key, const data::Entry* entry,
           const Sketch& sketch);

}  // namespace raftkv::server::hyperloglog
