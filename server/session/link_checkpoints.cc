#include "server/session/link_checkpoints.h"

#include <algorithm>
#include <array>
#include <utility>
#include <variant>
#include <vector>

#include "base/parse_number.h"
#include "base/wire.h"
#include "server/command/pubsub/handlers.h"
#include "server/replica/replica.h"

namespace raftkv::server {

namespace sidecar = resp::sidecar;
using sidecar::FrameKind;

namespace {

// A copy of one client's subscriptions, through which past messages reach only that client.
class CatchUp final : private Subscriber {
 public:
  explicit CatchUp(SessionContext& context) : context_(context) {
    for (const auto kind : {ChannelKind::kChannel, ChannelKind::kPattern, ChannelKind::kShard}) {
      for (const auto& [name, subscription] : context.client.subscriber->names(kind))
        subscriptions_.add(*this, kind, name);
    }
    subscriptions_.limit_time(context.replica.options().delivery_ns_max());
  }

  // Both return false after a limit on time or output was reached.
  bool ignores(const Publication& publication) {
    return subscriptions_.subscribers_of(publication) == 0 && !failed_;
  }
  bool deliver(const Publication& publication) {
    subscriptions_.deliver(publication);
    return !failed_;
  }

 private:
  resp::Protocol push_protocol() const override { return context_.client.protocol; }
  void push(PushMessage& message) override {
    failed_ = failed_ || !context_.replies.push(message, FrameKind::kMessage);
  }
  void disconnect() override { failed_ = true; }

  SessionContext& context_;
  Subscriptions subscriptions_;
  bool failed_ = false;
};

}  // namespace

std::string LinkCheckpoint::encode() const {
  std::string out;
  for (const uint64_t number : {session, term, position.index, position.messages, position.changes})
    put_varint(out, number);
  put_flags(out, watches_intact, false);
  return out;
}

std::optional<LinkCheckpoint> LinkCheckpoint::decode(std::string_view bytes) {
  WireReader reader(bytes);
  LinkCheckpoint read;
  for (uint64_t* number : {&read.session, &read.term, &read.position.index, &read.position.messages,
                           &read.position.changes})
    *number = reader.varint("a number");
  read.watches_intact = reader.flags(1, "flags") != 0;
  return reader.failed() ? std::nullopt : std::optional(read);
}

// --- restoring -----------------------------------------------------------------------------------

bool LinkCheckpoints::is_directive(Args args) {
  return args[0] == sidecar::kResume || args[0] == sidecar::kResubscribe ||
         args[0] == sidecar::kRewatch;
}

std::optional<Execution> LinkCheckpoints::restore(Args directive) {
  const auto done_if = [](bool valid) {
    return valid ? std::optional(Execution::kDone) : std::nullopt;
  };
  if (directive[0] == sidecar::kResume && directive.size() == 2) {
    previous_ = LinkCheckpoint::decode(directive[1]);
    return done_if(is_resuming());
  }
  if (!is_resuming()) return std::nullopt;
  if (directive[0] == sidecar::kResubscribe)
    return done_if(directive.size() == 3 && resubscribe(directive.subspan(1)));
  uint32_t database = 0;
  if (directive.size() != 4 || !parse_number(directive[1], database)) return std::nullopt;
  if (database < context_.replica.state().database_count() &&
      admit(std::array<std::string_view, 2>{"WATCH", directive[3]}).error.empty())
    return transaction_.resume_watch({database, directive[3]}, directive[2] == "1");
  watches_.set_broken();
  return Execution::kDone;
}

// The command first ran before any MULTI or subscription that this link has already restored, so
// only the login is taken from the connection.
Verdict LinkCheckpoints::admit(Args command) const {
  ClientState original;
  original.login = context_.client.login;
  original.authenticated = context_.client.authenticated;
  original.standalone = context_.client.standalone;
  return Admission(context_.replica).admit(original, command);
}

bool LinkCheckpoints::resubscribe(Args command) {
  if (std::ranges::count(sidecar::kSubscribeCommands, command[0]) == 0) return false;
  const Verdict verdict = admit(command);
  // A long script does not end existing subscriptions.
  if (!verdict.error.empty() && !verdict.error.starts_with("BUSY ")) return false;
  resp::ReplyBuffer reply;
  return context_.run_local_handler(*verdict.spec, command, reply) &&
         !reply.front().starts_with('-');
}

bool LinkCheckpoints::start(uint64_t features, bool was_watching) {
  Replica& replica = context_.replica;
  const std::optional<LinkCheckpoint> from = std::exchange(previous_, std::nullopt);
  const bool known = from && replica.history().active() &&
                     replica.state().once().proxies().contains({id_.first, from->session});
  std::vector<DatabaseKeyView> keys;
  watches_.for_each_from(0, [&keys](const DatabaseKeyView& key, bool) { keys.push_back(key); });
  if (was_watching &&
      (!known || !from->watches_intact || replica.history().may_have_changed(from->position, keys)))
    watches_.set_broken();

  features_ = features;
  if (!from) return true;
  batch_ = replica.batches().newest();
  bool complete = true;
  replica.gates().push_behind({.batch = batch_}, [&] {
    complete = !subscribes() || (known && send_missed_messages(*from));
    if (complete) push_checkpoint();
  });
  if (subscribes()) replica.sidecar_links().proxy_progressed(id_.first);
  if (complete && subscribes() && !stopped_) replica.sidecar_links().subscriber_arrived(id_);
  return complete;
}

bool LinkCheckpoints::send_missed_messages(const LinkCheckpoint& from) {
  const EventHistory& history = context_.replica.history();
  CatchUp client(context_);
  const auto ignores = [&client](const Publication& unlogged) { return client.ignores(unlogged); };
  const auto allows_resumption = [&](const EventHistory::Message& message) {
    const auto* cutoff = std::get_if<SubscriberCutoff>(&message);
    if (cutoff == nullptr) return true;
    if (cutoff->proxy == 0) return cutoff->connection == 0 && from.term >= cutoff->term;
    return cutoff->proxy != id_.first ||
           (cutoff->connection != id_.second && cutoff->connection != kEveryProxyConnection);
  };
  const auto deliver = [&client](const EventHistory::Message& message) {
    const auto* publication = std::get_if<Publication>(&message);
    return publication == nullptr || client.deliver(*publication);
  };
  // The cutoffs are checked first, because a refused link must not see the messages before them.
  return history.visit_messages(from.position, allows_resumption) &&
         history.visit_unlogged(from.position, ignores) &&
         history.visit_messages(from.position, deliver);
}

// --- reporting -----------------------------------------------------------------------------------

bool LinkCheckpoints::subscribes() const {
  return has(sidecar::kResumesSubscriptions) && context_.client.subscriber->subscribed_to_any();
}

// Empty if the next link cannot continue from here.
std::string LinkCheckpoints::checkpoint() const {
  const Replica& replica = context_.replica;
  const auto& proxies = replica.state().once().proxies();
  const auto proxy = proxies.lower_bound({id_.first, 0});
  if (!replica.history().active() || proxy == proxies.end() || proxy->first != id_.first ||
      got_unlogged_)
    return {};
  return LinkCheckpoint{.session = proxy->second,
                        .term = term_,
                        .position = replica.history().position(batch_),
                        .watches_intact = !watches_.empty() && !watches_.broken()}
      .encode();
}

void LinkCheckpoints::begin_command(const CommandSpec& spec) {
  if (changes_subscriptions(spec) && has(sidecar::kResumesSubscriptions))
    change_ = Change::kSubscriptions;
  if (spec.session == SessionOperation::kWatch && has(sidecar::kResumesWatches))
    change_ = Change::kWatches;
  watched_before_ = watches_.size();
}

std::string LinkCheckpoints::frames_for_reply(bool failed, Gate gate) {
  batch_ = std::max(batch_, gate.batch);
  got_unlogged_ = got_unlogged_ && subscribes();
  const Change change = std::exchange(change_, Change::kNone);
  if (change == Change::kNone) return {};
  std::string frames;
  if (change == Change::kWatches) {
    std::string directives;
    watches_.for_each_from(watched_before_, [&](const DatabaseKeyView& key, bool existed) {
      directives +=
          sidecar::request_of(sidecar::kRewatch, key.database, existed ? "1" : "0", key.key);
    });
    frames = sidecar::encode_frame(FrameKind::kWatched, directives);
  } else if (!failed) {
    frames = sidecar::encode_frame(FrameKind::kSubscribed);
    if (!stopped_) context_.replica.sidecar_links().subscriber_arrived(id_);
  }
  return frames + sidecar::encode_frame(FrameKind::kCheckpoint, checkpoint(), 1);
}

void LinkCheckpoints::on_reset() {
  if (has(sidecar::kResumesSubscriptions)) change_ = Change::kSubscriptions;
}

std::optional<FrameKind> LinkCheckpoints::frame_for_push() {
  LocalDelivery& delivery = context_.replica.delivery();
  if (!delivery.in_progress()) return FrameKind::kPush;
  if (is_resuming()) return std::nullopt;  // start() will find the message in the history
  if (!has(sidecar::kResumesSubscriptions)) return FrameKind::kPush;
  if (!std::exchange(in_message_, true)) delivery.observe(*this);
  return FrameKind::kMessage;
}

void LinkCheckpoints::on_delivered(bool logged) {
  in_message_ = false;
  // Until the upgrade is finished, even the messages of proxies are not logged.
  got_unlogged_ |= !logged && context_.replica.history().active();
  batch_ = std::max(batch_, context_.replica.gates().push_gate().batch);
  push_checkpoint();
}

void LinkCheckpoints::refresh(raft::Index index) {
  const bool is_due = std::exchange(refreshed_index_, index) != index;
  if ((is_due && subscribes()) || (has(sidecar::kResumesWatches) && !watches_.empty()))
    push_checkpoint();
}

void LinkCheckpoints::push_checkpoint() {
  // A closing link may have skipped messages.
  if (stopped_ || context_.client.close_after_reply) return;
  const std::string bytes = checkpoint();
  PushMessage frame{bytes};
  // A deposed leader must not move a checkpoint past the cutoff of its successor.
  if (context_.replica.consensus().leading_term() != term_ ||
      !context_.replies.push(frame, FrameKind::kCheckpoint))
    context_.client.subscriber->disconnect();
}

void LinkCheckpoints::stop() {
  if (std::exchange(stopped_, true) || !subscribes()) return;
  if (context_.replica.consensus().leading_term() == term_)
    context_.replica.sidecar_links().subscriber_left(id_);
}

}  // namespace raftkv::server
