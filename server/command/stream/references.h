// What deleting an entry means for the consumer groups that refer to it.
#pragma once

#include <cstdint>

#include "server/command/stream/ids.h"

namespace raftkv::server::stream {

enum class ReferencePolicy : uint8_t {
  kKeep,    // KEEPREF: it stays pending
  kDelete,  // DELREF: it is not pending any more
  kAcked,   // ACKED: it is deleted only if all groups have read and acknowledged it
};
inline constexpr Keyword<ReferencePolicy> kReferencePolicies[] = {
    {"KEEPREF", ReferencePolicy::kKeep},
    {"DELREF", ReferencePolicy::kDelete},
    {"ACKED", ReferencePolicy::kAcked}};

// Erases the oldest `count` entries, and returns how many it erased. With kAcked it skips entries
// that some group has not acknowledged, and looks only at those before the rank `end`.
uint64_t erase_oldest(Stream::Editor& stream, uint64_t count, uint64_t end,
                      ReferencePolicy references);

}  // namespace raftkv::server::stream
