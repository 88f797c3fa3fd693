#include "server/command/acl/denial_log.h"

#include <algorithm>
#include <ranges>
#include <tuple>
#include <utility>

#include "server/command/core/local_text.h"

namespace raftkv::server::acl {
namespace {

// As in Redis, a repeated denial is merged into an equal entry of ACL LOG only if that is among the
// newest kMergeLookbackEntries, and was updated within kMergeWindowMs.
constexpr size_t kMergeLookbackEntries = 10;
constexpr uint64_t kMergeWindowMs = 60'000;

}  // namespace

void DenialLog::add(const DeniedAttempt& denied, uint64_t now_ms) {
  if (length_max_ == 0) return clear();
  const auto cut = [](std::string_view text) { return std::string(text.substr(0, kTextBytesMax)); };
  Entry entry{cut(denied.reason), cut(denied.context), cut(denied.object), cut(denied.user)};
  const auto kind = [](const Entry& of) {
    return std::tie(of.reason, of.context, of.object, of.user);
  };
  const auto recent = std::views::take(entries_, kMergeLookbackEntries);
  const auto same = std::ranges::find_if(recent, [&](const Entry& earlier) {
    return kind(earlier) == kind(entry) && now_ms <= earlier.updated_ms + kMergeWindowMs;
  });
  if (same != recent.end()) {
    entry = std::move(*same);
    entries_.erase(same);
  } else {
    entry.id = next_id_++;
    entry.created_ms = now_ms;
  }
  ++entry.count;
  entry.updated_ms = now_ms;
  entry.client = cut(denied.client);
  entries_.push_front(std::move(entry));
  if (entries_.size() > length_max_) entries_.resize(length_max_);
}

void DenialLog::reply(resp::ReplyWriter& reply, size_t count, uint64_t now_ms) const {
  count = std::min(count, entries_.size());
  reply.array(count);
  for (const Entry& entry : std::views::take(entries_, count)) {
    reply.map(10);
    number_field(reply, "count", entry.count);
    text_field(reply, "reason", entry.reason);
    text_field(reply, "context", entry.context);
    text_field(reply, "object", entry.object);
    text_field(reply, "username", entry.user);
    reply.bulk("age-seconds");
    reply.double_value(static_cast<double>(now_ms - std::min(now_ms, entry.updated_ms)) / 1000);
    text_field(reply, "client-info", entry.client);
    number_field(reply, "entry-id", entry.id);
    number_field(reply, "timestamp-created", entry.created_ms);
    number_field(reply, "timestamp-last-updated", entry.updated_ms);
  }
}

}  // namespace raftkv::server::acl
