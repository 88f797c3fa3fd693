#include "server/command/stream/read_call.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "server/command/args/container_args.h"
#include "server/command/core/local_text.h"

namespace raftkv::server::stream {
namespace {

// Takes an option that only XREADGROUP may have.
bool group_option(ArgReader& in, const ReadCall& call, std::string_view name, size_t values) {
  if (!in.option(name, values)) return false;
  if (!call.in_group) {
    in.fail(fmt::format(
        "ERR The {} option is only supported by XREADGROUP. You called XREAD instead.", name));
  }
  return true;
}

// Reads all arguments after STREAMS.
void read_streams(ArgReader& in, ReadCall& call) {
  if (in.left() % 2 != 0) {
    in.fail(fmt::format(
        "ERR Unbalanced '{}' list of streams: for each stream key an ID or '{}' must be specified.",
        call.in_group ? "xreadgroup" : "xread", call.in_group ? '>' : '$'));
  }
  call.keys = in.words(in.left() / 2);
  call.ids = in.words(in.left());
  if (call.claim_idle_ms &&
      std::set(call.keys.begin(), call.keys.end()).size() != call.keys.size()) {
    in.fail("ERR with CLAIM, each stream can be specified only once");
  }
  if (repeats_too_often(std::vector(call.keys.begin(), call.keys.end()))) {
    in.fail("ERR the same stream cannot be specified more than 16 times");
  }
}

}  // namespace

bool ReadBudget::take(const data::Stream::Iterator& entry) {
  // The typical sizes in RESP of an ID with the array headers, and of the framing of a field.
  constexpr uint64_t kEntryOverheadBytes = 30;
  constexpr uint64_t kFieldOverheadBytes = 14;
  if (!is_limited()) return true;
  const bool first = used_bytes_ == 0;
  used_bytes_ += kEntryOverheadBytes;
  if (entry) {
    for (data::Stream::Fields fields = entry.fields(); fields.left() != 0;) {
      const data::Stream::Field field = fields.next();
      used_bytes_ += field.name.size() + field.value.size() + kFieldOverheadBytes;
    }
  }
  const bool fits = !is_spent() && (first || used_bytes_ <= bytes_);
  entries_ = fits ? entries_ - 1 : 0;
  return fits;
}

uint64_t ReadBudget::take(const data::Stream& stream, uint64_t rank, uint64_t count) {
  if (!is_limited() || count == 0) return count;
  uint64_t taken = 0;
  for (auto entry = stream.at(rank); taken < count && take(entry); entry.next()) ++taken;
  return taken;
}

bool has_claim(Args args) {
  for (size_t i = 1; i < args.size() && !same_word(args[i], "STREAMS"); ++i) {
    if (same_word(args[i], "CLAIM")) return true;
    if (same_word(args[i], "GROUP")) i += 2;
  }
  return false;
}

Result<ReadCall> parse_read_call(Args args) {
  ReadCall call;
  call.in_group = CommandTable::instance().resolve(args)->is_write();
  bool has_group = false;
  uint64_t entries_max = ReadBudget::kUnlimited;
  uint64_t bytes_max = ReadBudget::kUnlimited;
  ArgReader in(args, 1);
  while (in.more()) {
    if (in.option("BLOCK", 1)) {
      call.block_ms = in.integer({.min = 0}, "ERR timeout is negative",
                                 "ERR timeout is not an integer or out of range");
    } else if (in.option("COUNT", 1)) {
      call.count = std::max<int64_t>(in.integer(), 0);
    } else if (in.option("MAXCOUNT", 1)) {
      entries_max = in.integer({.min = 1}, "ERR MAXCOUNT must be a positive integer");
    } else if (in.option("MAXSIZE", 1)) {
      bytes_max = in.integer({.min = 1}, "ERR MAXSIZE must be a positive integer");
    } else if (in.option("STREAMS", 1)) {
      read_streams(in, call);
    } else if (group_option(in, call, "GROUP", 2)) {
      call.group = in.word();
      call.consumer = in.word();
      has_group = true;
    } else if (group_option(in, call, "CLAIM", 1)) {
      call.claim_idle_ms = in.integer({.min = 0}, "ERR min-idle-time must be a positive integer",
                                      "ERR min-idle-time is not an integer or out of range");
    } else if (group_option(in, call, "NOACK", 0)) {
      call.no_ack = true;
    } else {
      in.fail(kSyntaxError);
    }
  }
  if (call.keys.empty()) in.fail(kSyntaxError);
  if (call.in_group && !has_group) in.fail("ERR Missing GROUP option for XREADGROUP");
  if (entries_max < call.count) in.fail("ERR MAXCOUNT must be greater than or equal to COUNT");
  call.budget = ReadBudget(entries_max, bytes_max);
  return in.result(call);
}

}  // namespace raftkv::server::stream
