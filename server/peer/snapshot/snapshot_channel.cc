#include "server/peer/snapshot/snapshot_channel.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace raftkv::server {
namespace {

// The most incoming snapshot connections. Only one at a time transfers data; the rest are about to
// be refused or closed.
constexpr size_t kReceiversMax = 16;

}  // namespace

SnapshotChannel::SnapshotChannel(uv_loop_t* loop, const PeerOptions& options,
                                 PeerRegistry& registry, Dialer& dialer)
    : loop_(loop),
      options_(options),
      registry_(registry),
      shared_{.loop = loop,
              .options = options,
              .dialer = dialer,
              .pacer = RateLimiter(options.snapshots.rate_bytes_per_s)},
      alive_(std::make_shared<SnapshotChannel*>(this)) {}

SnapshotChannel::~SnapshotChannel() {
  *alive_ = nullptr;
}

// --- sending ----------------------------------------------------------------------------------

void SnapshotChannel::send(uint64_t to, std::shared_ptr<SnapshotSource> source, Done done) {
  RAFTKV_CHECK(source != nullptr && done, "a snapshot transfer lacks a source or a callback");
  RAFTKV_CHECK(to != registry_.self_id(), "a node tried to send a snapshot to itself");
  outgoing_.push_back({.to = to, .source = std::move(source), .done = std::move(done)});
  schedule();
}

bool SnapshotChannel::may_start(const Outgoing& transfer) const {
  if (transfer.sender != nullptr) return false;
  const auto pause = not_before_ms_.find(transfer.to);
  if (pause != not_before_ms_.end() && uv_now(loop_) < pause->second) return false;
  return std::ranges::none_of(outgoing_, [&](const Outgoing& other) {
    return other.to == transfer.to && other.sender != nullptr;
  });
}

void SnapshotChannel::schedule() {
  if (stopping_) return;
  auto active = static_cast<size_t>(std::ranges::count_if(
      outgoing_, [](const Outgoing& each) { return each.sender != nullptr; }));
  for (Outgoing& each : outgoing_) {
    if (active >= options_.snapshots.transfers_max) return;
    if (!may_start(each)) continue;
    const Member* const member = registry_.reachable_member(each.to);
    if (member == nullptr) continue;  // check() ends this transfer with an error
    ++active;
    each.sender = std::make_unique<SnapshotSender>(
        shared_, *member, each.source, [this](SnapshotSender& sender) { finished(sender); });
    each.sender->start();
  }
}

void SnapshotChannel::finished(SnapshotSender& sender) {
  const auto found = std::ranges::find_if(
      outgoing_, [&](const Outgoing& each) { return each.sender.get() == &sender; });
  RAFTKV_CHECK(found != outgoing_.end(), "an unknown sender has finished");
  const SnapshotResult result = sender.result();
  const Done done = std::move(found->done);
  if (!result) not_before_ms_[found->to] = uv_now(loop_) + options_.snapshots.retry_ms;
  outgoing_.erase(found);
  if (stopping_) return stop_if_idle();
  schedule();
  done(result);
}

void SnapshotChannel::members_changed() {
  for (Outgoing& each : outgoing_) {
    if (each.sender == nullptr) continue;
    const Member* const member = registry_.reachable_member(each.to);
    if (member == nullptr) {
      each.sender->stop(fmt::format("node {} is no longer a member", each.to));
    } else if (member->peer_host != each.sender->peer().peer_host ||
               member->peer_port != each.sender->peer().peer_port) {
      each.sender->stop(fmt::format("the address of node {} has changed", each.to));
    }
  }
}

void SnapshotChannel::check() {
  if (stopping_) return;
  const uint64_t now_ms = uv_now(loop_);
  std::erase_if(not_before_ms_, [&](const auto& each) { return each.second <= now_ms; });
  std::vector<std::pair<uint64_t, Done>> unreachable;
  std::erase_if(outgoing_, [&](Outgoing& each) {
    if (each.sender != nullptr || registry_.reachable_member(each.to) != nullptr) return false;
    unreachable.emplace_back(each.to, std::move(each.done));
    return true;
  });
  schedule();
  for (auto& [to, done] : unreachable) {
    done(std::unexpected(fmt::format("node {} is not a member", to)));
  }
}

void SnapshotChannel::flush() {
  for (Outgoing& each : outgoing_) {
    if (each.sender != nullptr) each.sender->flush();
  }
}

std::vector<SnapshotProgress> SnapshotChannel::progress() const {
  std::vector<SnapshotProgress> all;
  for (const Outgoing& each : outgoing_) {
    if (each.sender != nullptr) {
      all.push_back(each.sender->progress());
    } else {
      all.push_back({.peer = each.to,
                     .outgoing = true,
                     .bytes = 0,
                     .total = each.source->offer().size,
                     .phase = "queued"});
    }
  }
  if (current_ != nullptr) {
    all.push_back(current_->progress());
  } else if (installing_) {
    all.push_back({.peer = installing_->from,
                   .outgoing = false,
                   .bytes = installing_->offer.size,
                   .total = installing_->offer.size,
                   .phase = "installing"});
  }
  return all;
}

// --- receiving --------------------------------------------------------------------------------

Result<std::unique_ptr<SnapshotReceiver>> SnapshotChannel::accept(FrameStream& stream,
                                                                  uint64_t from) {
  if (stopping_) return std::unexpected(std::string("this node is shutting down"));
  if (receivers_ >= kReceiversMax) {
    return std::unexpected(std::string("too many snapshot connections"));
  }
  stream.set_payload_bytes_max(
      std::max(options_.snapshots.chunk_bytes_max + 8, kSnapshotMetaBytesMax + 16));
  ++receivers_;
  return std::make_unique<SnapshotReceiver>(loop_, stream, options_, from, *this);
}

void SnapshotChannel::offered(SnapshotReceiver& receiver) {
  if (!options_.snapshots.offered || stopping_)
    return receiver.refuse("not accepting snapshots right now");
  const bool same_sender = current_ != nullptr && current_->from() == receiver.from();
  if (installing_) {
    if (installing_->from != receiver.from() || installing_->offer != receiver.offer()) {
      return receiver.refuse(
          fmt::format("already installing a snapshot from node {}", installing_->from));
    }
    // The sender of the snapshot that is being installed has reconnected. Its new connection waits
    // for the result.
    if (current_ != nullptr) current_->replace();
    current_ = &receiver;
    return receiver.wait_for_installation();
  }
  if (current_ != nullptr && !same_sender) {
    return receiver.refuse(
        fmt::format("already receiving a snapshot from node {}", current_->from()));
  }
  if (same_sender) current_->replace();
  current_ = &receiver;
  receiver_waits_for_sinks_ = true;
  if (ending_sinks_ == 0) begin();
}

// Asks the host for a sink and starts the current receiver. Call this only when the sinks of
// earlier connections have finished their disk work.
void SnapshotChannel::begin() {
  receiver_waits_for_sinks_ = false;
  auto sink = options_.snapshots.offered(current_->from(), current_->offer());
  if (!sink) return current_->refuse(sink.error().text);
  RAFTKV_CHECK(*sink != nullptr, "a snapshot offer was accepted without a sink");
  LOG(INFO) << "receiving a snapshot of " << current_->offer().size << " bytes from peer "
            << current_->from();
  current_->start(std::move(*sink));
}

void SnapshotChannel::complete(SnapshotReceiver& receiver, std::unique_ptr<SnapshotSink> sink) {
  RAFTKV_CHECK(options_.snapshots.received,
               "the host accepts snapshot offers but has no callback for received snapshots");
  RAFTKV_CHECK(!installing_ && current_ == &receiver,
               "a snapshot receiver completed twice, or after it was replaced");
  installing_ = {.from = receiver.from(), .offer = receiver.offer()};
  LOG(INFO) << "received the snapshot from peer " << receiver.from();
  // The receiver may be gone when the host answers.
  options_.snapshots.received(receiver.from(), installing_->offer, std::move(sink),
                              [alive = alive_](SnapshotResult result) {
                                if (*alive != nullptr) (*alive)->installed(result);
                              });
}

void SnapshotChannel::installed(const SnapshotResult& result) {
  if (stopping_) return;
  RAFTKV_CHECK(installing_, "a snapshot's result was reported while none was being installed");
  if (result) {
    LOG(INFO) << "installed the snapshot from peer " << installing_->from << " at index "
              << *result;
  } else {
    LOG(WARNING) << "could not install the snapshot from peer " << installing_->from << ": "
                 << result.error();
  }
  installing_.reset();
  if (current_ != nullptr) current_->conclude(result);
}

void SnapshotChannel::on_transfer_ended(SnapshotReceiver& receiver,
                                        std::unique_ptr<SnapshotSink> sink, bool keep) {
  if (current_ == &receiver) current_ = nullptr;
  if (sink == nullptr) return;
  ++ending_sinks_;
  SnapshotSink& ending = *sink;
  // The callback owns the sink, and so keeps it alive until abort() has completed.
  ending.abort(keep,
               [this, owned = std::make_shared<std::unique_ptr<SnapshotSink>>(std::move(sink))] {
                 --ending_sinks_;
                 if (stopping_) return stop_if_idle();
                 if (ending_sinks_ == 0 && current_ != nullptr && receiver_waits_for_sinks_)
                   begin();
               });
}

// --- the end ----------------------------------------------------------------------------------

void SnapshotChannel::stop(std::function<void()> stopped) {
  stopping_ = true;
  stopped_ = std::move(stopped);
  std::erase_if(outgoing_, [](const Outgoing& each) { return each.sender == nullptr; });
  for (Outgoing& each : outgoing_) each.sender->stop("this node is shutting down");
  if (current_ != nullptr) current_->replace();
  stop_if_idle();
}

void SnapshotChannel::stop_if_idle() {
  if (!outgoing_.empty() || ending_sinks_ != 0 || !stopped_) return;
  const auto stopped = std::exchange(stopped_, nullptr);
  stopped();
}

}  // namespace raftkv::server
