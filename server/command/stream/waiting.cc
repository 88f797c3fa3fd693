#include "server/command/stream/waiting.h"

#include <algorithm>

#include "server/command/stream/group_args.h"
#include "server/command/stream/read_call.h"

namespace raftkv::server::stream {
namespace {

const data::Entry* find(const data::Keyspace& keyspace, data::TimeMs now, std::string_view key) {
  data::Clock clock = data::Clock::at(now);
  return keyspace.find(key, clock);
}

bool is_stream(const data::Entry* entry) {
  return entry != nullptr && data::type_of(*entry) == Stream::kType;
}

// How long until the call can claim an entry of this group that is pending now.
uint64_t until_claim_ms(const Stream& stream, uint64_t group, data::TimeMs now,
                        const ReadCall& call) {
  if (!call.claim_idle_ms) return UINT64_MAX;
  auto entry = stream.groups().pending_by_time(group);
  if (!skip_deleted(stream, entry)) return UINT64_MAX;
  return until_idle_ms(now, entry.delivery(), *call.claim_idle_ms);
}

}  // namespace

bool blocks(const CommandSpec& spec, Args args) {
  if (!(spec.flags & kBlocking) || spec.group != std::string_view("stream")) return false;
  const auto call = parse_read_call(args);
  return call && call->block_ms;
}

uint64_t timeout_us(Args args) {
  constexpr uint64_t kLongestMs = 10'000'000'000'000;  // some 300 years
  return std::min(*parse_read_call(args)->block_ms, kLongestMs) * 1000;
}

std::string_view group_of(Args args) {
  return parse_read_call(args)->group;
}

bool has_entries(const data::Keyspace& keyspace, data::TimeMs now, Args args) {
  const auto call = parse_read_call(args);
  const bool in_group = call->in_group;
  for (size_t i = 0; i < call->keys.size(); ++i) {
    const data::Entry* entry = find(keyspace, now, call->keys[i]);
    if (!is_stream(entry)) {
      if (in_group) return true;
      continue;
    }
    const auto stream = data::view_of<Stream>(entry);
    std::optional<StreamId> after = parse_id(call->ids[i]);
    if (in_group) {
      const auto group = stream.groups().find(call->group);
      if (!group || call->ids[i] != ">") return true;
      if (until_claim_ms(stream, group->number, now, *call) == 0) return true;
      after = group->last_id;
    }
    if (after && stream.count_after(*after) != 0) return true;
  }
  return false;
}

uint64_t claim_delay_us(const data::Keyspace& keyspace, data::TimeMs now, Args args) {
  const auto call = parse_read_call(args);
  // Check again after min-idle-time (clamped): no entry delivered from now on is claimable sooner.
  uint64_t delay_ms = std::clamp<uint64_t>(*call->claim_idle_ms, 100, 60'000);
  for (const std::string_view key : call->keys) {
    const data::Entry* entry = find(keyspace, now, key);
    const auto found = is_stream(entry) ? find_group(entry, call->group) : std::nullopt;
    if (!found) continue;
    delay_ms = std::min(delay_ms, until_claim_ms(found->stream, found->group.number, now, *call));
  }
  return std::max<uint64_t>(delay_ms, 10) * 1000;
}

std::vector<std::string> with_last_ids(const data::Keyspace& keyspace, data::TimeMs now,
                                       Args args) {
  const auto call = parse_read_call(args);
  std::vector<std::string> words(args.begin(), args.end());
  const size_t first_id = args.size() - call->ids.size();
  for (size_t i = 0; i < call->ids.size(); ++i) {
    if (call->ids[i] != "$" && call->ids[i] != "+") continue;
    const data::Entry* entry = find(keyspace, now, call->keys[i]);
    const StreamId last =
        is_stream(entry) ? data::view_of<Stream>(entry).head().last_id : StreamId{};
    words[first_id + i] = id_text(last);
  }
  return words;
}

}  // namespace raftkv::server::stream
