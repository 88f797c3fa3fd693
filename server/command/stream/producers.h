// XADD IDMP: idempotent producers. A producer gives each message an ID, so that a retry adds no
// second entry.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/command/stream/ids.h"

namespace raftkv::server::stream {

struct IdempotencyKey {
  std::string_view producer;
  std::string name;  // empty for IDMPAUTO, until the fields are known
};

// Reads the arguments of IDMP, if `named`, or else those of IDMPAUTO.
void read_idempotency_key(ArgReader& in, bool named, std::optional<IdempotencyKey>& message);

// If the stream args[1] remembers the message: counts the duplicate, replies with the ID of its
// entry, and returns true.
bool reply_if_duplicate(DataContext& context, const Stream& stream, const IdempotencyKey& message);
void record_idempotency_key(DataContext& context, Stream::Editor& stream,
                            const IdempotencyKey& message, StreamId id);

// XIDMPRECORD key producer name id, with which Redis stores these messages in an append-only file.
// It is not a command for clients.
void xidmprecord(DataContext& context);

struct LiveIdmpCounts {
  uint64_t producers = 0;
  uint64_t messages = 0;
};
// Counts the unexpired IDMP messages and their producers. O(N log N) with N stored messages.
LiveIdmpCounts count_live_messages(const DataContext& context,
                                   const data::StreamProducers& producers);

}  // namespace raftkv::server::stream
