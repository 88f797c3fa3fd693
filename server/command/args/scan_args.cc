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

bool set_pattern_or_reply(DataContext& context, ScanOptions& options, std::string_view pattern) {
  auto glob = Glob::compile(pattern);
  if (!glob) {
    context.reply.error(glob.error());
    return false;
  }
  options.pattern = pattern == "*" ? std::nullopt : std::optional(*std::move(glob));
  return true;
}

std::optional<uint64_t> cursor_or_reply(DataContext& context, std::string_view text) {
  const std::optional<uint64_t> cursor = parse_cursor(text);
  if (!cursor) context.reply.error("ERR invalid cursor");
  return cursor;
}

std::optional<ScanOptions> scan_options_or_reply(DataContext& context, Args words,
                                                 ScanTarget scanned) {
  ScanOptions options;
  for (size_t i = 0; i < words.size(); ++i) {
    const bool has_value = i + 1 < words.size();
    if (has_value && same_word(words[i], "COUNT")) {
      const std::optional<int64_t> count = integer_or_reply(context, words[++i]);
      if (!count) return std::nullopt;
      if (*count < 1) {
        context.reply.error(kSyntaxError);
        return std::nullopt;
      }
      options.count = std::min(static_cast<uint64_t>(*count), kScanCountMax);
    } else if (has_value && same_word(words[i], "MATCH")) {
      if (!set_pattern_or_reply(context, options, words[++i])) return std::nullopt;
    } else if (has_value && scanned == ScanTarget::kKeys && same_word(words[i], "TYPE")) {
      options.type = words[++i];
    } else if ((scanned == ScanTarget::kHash && same_word(words[i], "NOVALUES")) ||
               (scanned == ScanTarget::kSortedSet && same_word(words[i], "NOSCORES"))) {
      options.only_names = true;
    } else {
      const bool misplaced = same_word(words[i], "NOVALUES");
      context.reply.error(misplaced ? "ERR NOVALUES option can only be used in HSCAN"
                                    : kSyntaxError);
      return std::nullopt;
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
