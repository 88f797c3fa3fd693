// The arguments of XREAD and XREADGROUP.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/command/core/command.h"
#include "storage/data/type/stream.h"

namespace raftkv::server::stream {

// What MAXCOUNT and MAXSIZE still allow, for all streams of a call together. The first entry always
// fits, and after an entry that does not fit, no other does. Sizes do not depend on the client's
// protocol, because every replica must deliver the same entries.
class ReadBudget {
 public:
  ReadBudget() = default;
  ReadBudget(uint64_t entries, uint64_t bytes) : entries_(entries), bytes_(bytes) {}

  bool is_limited() const { return entries_ != kUnlimited || bytes_ != kUnlimited; }
  bool is_spent() const { return entries_ == 0; }
  // Charges one entry, which is null if it was deleted. False if it does not fit.
  bool take(const data::Stream::Iterator& entry);
  // Charges up to `count` entries from `rank` on, and returns how many of them fit.
  uint64_t take(const data::Stream& stream, uint64_t rank, uint64_t count);

  static constexpr uint64_t kUnlimited = UINT64_MAX;

 private:
  uint64_t entries_ = kUnlimited;
  uint64_t bytes_ = kUnlimited;
  uint64_t used_bytes_ = 0;
};

struct ReadCall {
  std::optional<uint64_t> block_ms;  // 0: forever. Nothing: it does not wait
  uint64_t count = 0;                // of each stream; 0: all
  std::string_view group;            // XREADGROUP
  std::string_view consumer;
  bool in_group = false;
  bool no_ack = false;
  std::optional<uint64_t> claim_idle_ms;  // CLAIM: also takes entries idle for this long
  ReadBudget budget;
  Args keys;
  Args ids;  // one for each key
};

// True if the call has the option CLAIM, even if its arguments are wrong.
bool has_claim(Args args);
// Parses an XREAD or XREADGROUP call, or returns the error message.
Result<ReadCall> parse_read_call(Args args);

}  // namespace raftkv::server::stream
