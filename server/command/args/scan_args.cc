#include "server/command/args/scan_args.h"

#include <algorithm>

#include "base/parse_number.h"
#include "server/command/args/args.h"

namespace raftkv::server {
namespace {

// The limit for COUNT, which is only a hint: the client continues from the cursor in any case. A
// call that visits millions of elements would delay all other clients, and Raft's heartbeats.
constexpr uint64_t kScanCountMax = 100'000;

// A sign is accepted, as in Redis, but no number below 0.
std::optional<uint64_t> parse_cursor(std::string_view text) {
  const bool minus = text.starts_with('-');
  if (minus || text.starts_with('+')) text.remove_prefix(1);
  uint64_t cursor = 0;
  if (!parse_number(text, cursor) || (minus && cursor != 0)) return std::nullopt;
  return cursor;
}

}  // namespace

bool ScanOptions::matches(std::string_view text) const {
  return !pattern || pattern->matches(text);
}

std::optional<Glob> read_pattern(ArgReader& in) {
  if (in.option("*")) return std::nullopt;
  auto glob = Glob::compile(in.word());
  if (glob) return *std::move(glob);
  in.fail(glob.error().text);
  return std::nullopt;
}

std::optional<uint64_t> cursor_or_reply(DataContext& context, std::string_view text) {
  const std::optional<uint64_t> cursor = parse_cursor(text);
  if (!cursor) context.reply.error("ERR invalid cursor");
  return cursor;
}

ScanOptions read_scan_options(ArgReader& in, ScanTarget scanned) {
  ScanOptions options;
  while (in.more()) {
    if (in.option("COUNT", 1)) {
      options.count = std::min<uint64_t>(in.integer({.min = 1}, kSyntaxError), kScanCountMax);
    } else if (in.option("MATCH", 1)) {
      options.pattern = read_pattern(in);
    } else if (scanned == ScanTarget::kKeys && in.option("TYPE", 1)) {
      options.type = in.word();
    } else if (in.flag("NOVALUES", options.only_names)) {
      if (scanned != ScanTarget::kHash) in.fail("ERR NOVALUES option can only be used in HSCAN");
    } else if (scanned != ScanTarget::kSortedSet || !in.flag("NOSCORES", options.only_names)) {
      in.fail(kSyntaxError);
    }
  }
  return options;
}

void reply_scanned(DataContext& context, uint64_t next, std::span<const std::string_view> found) {
  context.reply.array(2);
  context.reply.bulk(std::to_string(next));
  context.reply.array(found.size());
  for (const std::string_view text : found) context.reply.bulk(text);
}

}  // namespace raftkv::server
