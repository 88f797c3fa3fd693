#include "client/changes/change_reader.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/parse_number.h"
#include "base/plural.h"

namespace raftkv::client {
namespace {

// Well below ClientOptions::attempt_timeout, so that a quiet stream is not taken for a hung node.
constexpr std::chrono::milliseconds kChangeWait{500};
constexpr int64_t kChangeBatchMax = 256;

ChangeEvent parse_change_event(const Reply& entry) {
  if (entry.elements.size() != 2) return {};
  ChangeEvent event{.id = ChangeId::parse(entry.elements[0].text).value_or(ChangeId())};
  const std::vector<Reply>& words = entry.elements[1].elements;
  for (size_t i = 0; i + 1 < words.size(); i += 2)
    event.fields.emplace_back(words[i].text, words[i + 1].text);
  return event;
}

bool is_end_event(const ChangeEvent& event) {
  return !event.fields.empty() && event.fields[0].first == "op" && event.fields[0].second == "end";
}

}  // namespace

std::optional<ChangeId> ChangeId::parse(std::string_view text) {
  ChangeId id;
  const size_t dash = text.find('-');
  const bool valid = dash != text.npos && parse_number(text.substr(0, dash), id.unix_ms) &&
                     parse_number(text.substr(dash + 1), id.number);
  return valid || text == "0" ? std::optional(id) : std::nullopt;
}

std::string ChangeId::text() const {
  return fmt::format("{}-{}", unix_ms, number);
}

ChangeReader::ChangeReader(std::vector<Address> nodes, ClientOptions options, std::string stream)
    : given_nodes_(std::move(nodes)), options_(options), stream_(std::move(stream)) {
  options_.command_timeout += kChangeWait;
  client_.emplace(given_nodes_, options_);
}

Result<bool> ChangeReader::seek(std::optional<ChangeId> after) {
  const auto info =
      client_->command({.args = {"XINFO", "STREAM", stream_}, .retry = Retry::kRead, .key_at = 2});
  if (!info && info.error().text == "ERR no such key") return false;
  if (!info) return std::unexpected(info.error());
  const ChangeId last = ChangeId::parse(info->field("last-generated-id").text).value_or(ChangeId());
  const bool is_empty = info->field("length").integer == 0;
  saw_end_ = is_end_event(parse_change_event(info->field("last-entry")));
  position_ = after.value_or(last);
  if (is_empty && position_ != ChangeId() && position_ < last)
    return std::unexpected(describe_jump({last.unix_ms, last.number + 1}));
  if (position_ <= last) return true;
  return std::unexpected(
      fmt::format("{} is beyond the stream's last ID, {}. Either the ID belongs to another stream, "
                  "or the cluster was restored to an earlier time",
                  position_.text(), last.text()));
}

Result<std::vector<ChangeEvent>> ChangeReader::read(int64_t count_max) {
  if (client_->leader() && client_->leader() != leader_) discover_nodes();
  const Command xread{
      .args = {"XREAD", "COUNT", std::to_string(std::min(count_max, kChangeBatchMax)), "BLOCK",
               std::to_string(kChangeWait.count()), "STREAMS", stream_, position_.text()},
      .retry = Retry::kRead,
      .key_at = 6};
  const Reply reply = RAFTKV_TRY(client_->command(xread));
  std::vector<ChangeEvent> events;
  has_ended_ = saw_end_ && reply.elements.empty();
  if (reply.elements.empty()) {
    // XREAD also waits for a stream that was lost or rolled back with its shard.
    if (has_ended_ || RAFTKV_TRY(seek(position_))) return events;
    return std::unexpected(
        "the stream no longer exists: it was deleted, or its shard was replaced. Run 'raftkv-cli "
        "changes list', and resynchronize any data derived from the stream");
  }
  for (const Reply& entry : reply.elements[0].elements.at(1).elements) {
    ChangeEvent event = parse_change_event(entry);
    if (position_ != ChangeId() && event.id.number != position_.number + 1) {
      if (events.empty()) return std::unexpected(describe_jump(event.id));
      break;  // the next call reports the jump
    }
    position_ = event.id;
    saw_end_ = is_end_event(event);
    events.push_back(std::move(event));
  }
  return events;
}

// A ClusterClient learns of other nodes from redirects, but a leader that has crashed sends none.
void ChangeReader::discover_nodes() {
  leader_ = client_->leader();
  const auto slots = client_->command({"CLUSTER", "SLOTS"}, Retry::kRead);
  if (!slots) return;
  SlotRoutes routes(given_nodes_);
  routes.learn(*slots, *leader_, /*surely_shards=*/true);
  std::vector<Address> nodes = routes.owner_of(stream_).nodes();
  nodes.insert(nodes.end(), given_nodes_.begin(), given_nodes_.end());
  client_.emplace(std::move(nodes), options_);
}

std::string ChangeReader::describe_jump(ChangeId next) const {
  if (next.number == 0)
    return fmt::format("the entry {} is not an event of a change stream", next.text());
  return fmt::format(
      "the stream jumps from {} to {}: {}. Resynchronize any data derived from the stream, then "
      "continue with --after {}",
      position_.text(), next.text(),
      next.number > position_.number
          ? "this reader has missed " + plural(next.number - position_.number - 1, "event")
          : "the cluster was restored, or the stream was recreated",
      ChangeId{next.unix_ms, next.number - 1}.text());
}

}  // namespace raftkv::client
