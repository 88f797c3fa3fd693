#include "server/replica/memory/memory_limits.h"

#include <algorithm>
#include <utility>

#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {

namespace {

constexpr auto kLimitMessageType = static_cast<uint8_t>(SideMessageType::kMemoryLimit);
constexpr raft::MonotonicUs kLimitResendUs = 10'000'000;

}  // namespace

void MemoryLimits::set_own(uint64_t bytes) {
  if (std::exchange(own_, bytes) == bytes) return;
  changed_ = true;
  find_smallest();
}

void MemoryLimits::learn(raft::NodeId member, uint64_t bytes) {
  others_[member] = bytes;
  find_smallest();
}

void MemoryLimits::follow(const raft::Membership& membership) {
  std::erase_if(others_,
                [&](const auto& other) { return !membership.contexts.contains(other.first); });
  changed_ = true;
  find_smallest();
}

void MemoryLimits::find_smallest() {
  smallest_ = own_;
  for (const auto& [member, bytes] : others_) {
    if (bytes != 0 && (smallest_ == 0 || bytes < smallest_)) smallest_ = bytes;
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
  const bool new_leader = std::exchange(leader_, leader) != leader && leader != 0;
  if (!changed_ && !new_leader && now < resend_at_us_) return std::nullopt;
  changed_ = false;
  resend_at_us_ = now + kLimitResendUs;
  std::string message;
  put_byte(message, kLimitMessageType);
  put_varint(message, own_);
  return message;
}

std::optional<uint64_t> MemoryLimits::decode(std::string_view message) {
  WireReader in(message);
  if (in.byte("the message's type") != kLimitMessageType) return std::nullopt;
  const uint64_t bytes = in.varint("the limit");
  if (in.failed() || !in.rest().empty()) return std::nullopt;
  return bytes;
}

}  // namespace raftkv::server
