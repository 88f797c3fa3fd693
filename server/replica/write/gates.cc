#include "server/replica/write/gates.h"

#include "base/check.h"

namespace raftkv::server {

void Gates::wait(GatedOutput& output, Gate gate) {
  if (output.slot_ != GatedOutput::kNoSlot) return;
  output.slot_ = waiting_.size();
  waiting_.push_back({&output, gate});
}

void Gates::forget(GatedOutput& output) {
  const size_t slot = std::exchange(output.slot_, GatedOutput::kNoSlot);
  if (slot != GatedOutput::kNoSlot) waiting_[slot] = {};
}

void Gates::committed(BatchNumber batch, raft::Index index) {
  RAFTKV_CHECK(batch == committed_ + 1 && batch <= proposed_,
               "a batch committed out of order, or before it was proposed");
  committed_ = batch;
  committed_index_ = index;
  opened_ = true;
}

void Gates::confirmed(ReadRound round) {
  if (round <= confirmed_) return;
  confirmed_ = round;
  opened_ = true;
}

void Gates::release() {
  if (!std::exchange(opened_, false)) return;
  size_t kept = 0;
  for (size_t slot = 0; slot < waiting_.size(); ++slot) {
    const auto [output, gate] = waiting_[slot];
    if (output == nullptr) continue;
    const std::optional<Gate> next = is_open(gate) ? output->release() : gate;
    if (!next) {
      output->slot_ = GatedOutput::kNoSlot;
      continue;
    }
    if (kept != slot) output->slot_ = kept;
    waiting_[kept++] = {output, *next};
  }
  waiting_.resize(kept);
}

bool Gates::roll_back(BatchNumber last) {
  opened_ = true;
  release();
  const std::vector<Waiting> held = std::exchange(waiting_, {});
  for (const Waiting& one : held) {
    one.output->slot_ = GatedOutput::kNoSlot;
    one.output->roll_back();
  }
  proposed_ = committed_ = last;
  return !held.empty();
}

}  // namespace raftkv::server
