#include "client/proxy/core/resumable_state.h"

#include <algorithm>
#include <span>
#include <utility>

#include "base/ascii.h"
#include "base/check.h"
#include "resp/request_parser.h"

namespace raftkv::client::proxy {

namespace sidecar = resp::sidecar;
using sidecar::FrameKind;

namespace {

constexpr std::string_view kUnsubscribeCommands[] = {"unsubscribe", "punsubscribe", "sunsubscribe"};

size_t memory_of_name(std::string_view name) {
  constexpr size_t kNodeBytes = 80;
  return kNodeBytes + name.size();
}

}  // namespace

void ResumableState::on_frame(const sidecar::Frame& frame, ByteQueue& to_client) {
  if (frame.kind == FrameKind::kMessage) {
    messages_.append(frame.body);
    suspended_ = false;
  } else if (frame.kind == FrameKind::kSubscribed) {
    announced_.subscriptions = true;
  } else if (frame.kind == FrameKind::kWatched) {
    announced_.watches = frame.body;
  } else if (frame.detail != 0) {
    announced_.checkpoint = frame.body;
  } else {
    to_client.append(messages_.view());
    messages_.clear();
    checkpoint_ = frame.body;
    suspended_ = false;
  }
}

void ResumableState::on_reply(std::string_view request, bool watching) {
  if (announced_.checkpoint) {
    const Announced announced = std::exchange(announced_, {});
    if (announced.subscriptions) change_subscriptions(request);
    watches_ += announced.watches;
    checkpoint_ = *announced.checkpoint;
    suspended_ = false;
  }
  if (watching) return;
  if (!watches_.empty()) std::string().swap(watches_);
  if (!subscribes()) checkpoint_.clear();
}

void ResumableState::change_subscriptions(std::string_view request) {
  resp::RequestParser parser;
  parser.parse(request);
  const std::string_view command = parser.args().front();
  const auto arguments = std::span(parser.args()).subspan(1);
  for (size_t kind = 0; kind < names_.size(); ++kind) {
    std::set<std::string>& names = names_[kind];
    if (same_word(command, sidecar::kSubscribeCommands[kind])) {
      for (const std::string_view name : arguments)
        name_bytes_ += names.emplace(name).second ? memory_of_name(name) : 0;
    } else if (same_word(command, kUnsubscribeCommands[kind]) || same_word(command, "reset")) {
      for (const std::string_view name : arguments)
        name_bytes_ -= names.erase(std::string(name)) * memory_of_name(name);
      if (!arguments.empty()) continue;
      for (const std::string& name : std::exchange(names, {})) name_bytes_ -= memory_of_name(name);
    }
  }
  RAFTKV_CHECK(subscribes() != std::ranges::all_of(names_, &std::set<std::string>::empty),
               "the subscriptions are miscounted");
}

void ResumableState::on_link_lost() {
  messages_.clear();
  announced_ = {};
  suspended_ = true;
}

void ResumableState::resume(ByteQueue& to_leader) const {
  RAFTKV_CHECK(messages_.empty(), "a message of the previous link would arrive twice");
  RAFTKV_CHECK(has_checkpoint() || !subscribes(), "a subscriber would silently miss messages");
  if (!has_checkpoint()) return;
  to_leader.append(sidecar::request_of(sidecar::kResume, checkpoint_));
  for (size_t kind = 0; kind < names_.size(); ++kind) {
    for (const std::string& name : names_[kind]) {
      to_leader.append(
          sidecar::request_of(sidecar::kResubscribe, sidecar::kSubscribeCommands[kind], name));
    }
  }
  to_leader.append(watches_);
}

size_t ResumableState::memory() const {
  return name_bytes_ + watches_.capacity() + announced_.watches.capacity() + messages_.memory();
}

}  // namespace raftkv::client::proxy
