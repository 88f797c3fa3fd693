#include "server/replica/memory/memory_limits.h"

#include <algorithm>
#include <utility>

#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {

namespace {

constexpr auto kLimitMessageType = static_cast<uint8_t>(SideMessageType::kMemoryLimit);
constexpr auto kSizeMessageType = static_cast<uint8_t>(SideMessageType::kMemorySize);
constexpr raft::MonotonicUs kLimitResendUs = 10'000'000;

}  // namespace

void MemoryLimits::set_own(uint64_t bytes) {
  if (std::exchange(own_, bytes) == bytes) return;
  changed_ = true;
  update();
}

void MemoryLimits::learn(raft::NodeId member, uint64_t bytes) {
  others_[member] = bytes;
  update();
}

void MemoryLimits::learn_size(raft::NodeId member, uint64_t memory) {
  sizes_[member] = memory;
  update();
}

void MemoryLimits::follow(const raft::Membership& membership, raft::NodeId self) {
  const auto has_left = [&](const auto& other) {
    return !membership.contexts.contains(other.first);
  };
  std::erase_if(others_, has_left);
  std::erase_if(sizes_, has_left);
  other_members_ = membership.contexts.size() - membership.contexts.count(self);
  changed_ = true;
  update();
}

void MemoryLimits::update() {
  smallest_ = own_;
  for (const auto& [member, bytes] : others_) {
    if (bytes != 0 && (smallest_ == 0 || bytes < smallest_)) smallest_ = bytes;
  }
  own_plan_ = plan_memory(memory_, own_);
  MemoryPlan& common = common_plan_ = plan_memory(memory_, smallest_);
  for (const auto& [member, memory] : sizes_) {
    const MemoryPlan theirs = plan_memory(memory, smallest_);
    for (const auto figure : {&MemoryPlan::headroom, &MemoryPlan::base_entry_bytes,
                              &MemoryPlan::entry_bytes, &MemoryPlan::affordable_entry_bytes}) {
      common.*figure = std::min(common.*figure, theirs.*figure);
    }
  }
  // A member whose memory is unknown is sent no more than a leader of release 1.3 would send it.
  if (has_unknown_member()) {
    common.headroom = std::min(common.headroom, plan_memory(0, smallest_).headroom);
    common.entry_bytes = common.base_entry_bytes;
  }
}

std::optional<MemoryLimits::Reduction> MemoryLimits::take_changed_reduction() {
  Reduction current;
  if (smallest_ != own_) {
    const auto is_smallest = [this](const auto& other) { return other.second == smallest_; };
    current = {.member = std::ranges::find_if(others_, is_smallest)->first, .bytes = smallest_};
  }
  if (std::exchange(reported_, current) == current) return std::nullopt;
  return current;
}

std::optional<std::string> MemoryLimits::take_due_message(raft::MonotonicUs now,
                                                          raft::NodeId leader) {
  if (withheld_) return std::nullopt;
  const bool new_leader = std::exchange(leader_, leader) != leader && leader != 0;
  if (!changed_ && !new_leader && now < resend_at_us_) return std::nullopt;
  changed_ = false;
  resend_at_us_ = now + kLimitResendUs;
  std::string message;
  put_byte(message, kLimitMessageType);
  put_varint(message, own_);
  return message;
}

std::optional<std::string> MemoryLimits::size_message() const {
  if (memory_ == 0) return std::nullopt;
  std::string message;
  put_byte(message, kSizeMessageType);
  put_varint(message, memory_);
  return message;
}

std::optional<uint64_t> MemoryLimits::decode_size(std::string_view message) {
  WireReader in(message);
  if (in.byte("the message's type") != kSizeMessageType) return std::nullopt;
  const uint64_t memory = in.varint("the memory");
  if (in.failed() || memory == 0) return std::nullopt;
  return memory;
}

std::optional<uint64_t> MemoryLimits::decode(std::string_view message) {
  WireReader in(message);
  if (in.byte("the message's type") != kLimitMessageType) return std::nullopt;
  const uint64_t bytes = in.varint("the limit");
  if (in.failed() || !in.rest().empty()) return std::nullopt;
  return bytes;
}

}  // namespace raftkv::server
