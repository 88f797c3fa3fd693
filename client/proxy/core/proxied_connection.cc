#include "client/proxy/core/proxied_connection.h"

#include <algorithm>
#include <utility>

#include "base/ascii.h"
#include "base/check.h"

namespace raftkv::client::proxy {

namespace sidecar = resp::sidecar;
using sidecar::FrameKind;

namespace {

constexpr size_t kPipelineBytesMax = size_t{1} << 20;
constexpr size_t kShortPipelineBytesMax = size_t{32} << 10;
// A reply that the proxy has not read keeps its receipt in the leader's table, which all clients
// share. So slow readers are throttled early only if memory is short.
constexpr size_t kUnreadReplyBytesMax = size_t{16} << 20;
constexpr size_t kShortUnreadReplyBytesMax = size_t{64} << 10;
constexpr uint64_t kRetryDelayMinMs = 10;
constexpr uint64_t kRetryDelayMaxMs = 1000;
// How long a pop may be delayed, as by CLIENT PAUSE, after its client has stopped sending.
constexpr uint64_t kOrphanedPopMs = 500;
// The queue for links counts as moving for this long after a link has attached.
constexpr uint64_t kQueueProgressMs = 1000;
// A longer gap between two calls means that the proxy itself was suspended.
constexpr uint64_t kClockStepMaxMs = 1000;

constexpr std::string_view kUnknownReply =
    "-UNKNOWN the sidecar proxy could not learn the outcome of this command; it may or may not "
    "take effect\r\n";
constexpr std::string_view kNotSentReply =
    "-CLUSTERDOWN the sidecar proxy could not reach a leader in time; the command did not take "
    "effect\r\n";

bool is_one_of(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::any_of(names, [name](std::string_view one) { return same_word(name, one); });
}

std::string_view command_name(std::string_view multibulk_request) {
  resp::RequestParser parser;
  parser.parse(multibulk_request);
  return parser.args().front();
}

bool is_blocking_pop(std::string_view request) {
  return is_one_of(command_name(request), {"blpop", "brpop", "blmpop", "blmove", "brpoplpush",
                                           "bzpopmin", "bzpopmax", "bzmpop", "xreadgroup"});
}

bool is_ping(std::string_view request) {
  return same_word(command_name(request), "ping");
}

// Libraries differ in what they assume after such a command has failed. The last two names begin
// lines of an HTTP request, which a web page can make a browser send. Its body must not run.
bool changes_connection_state(std::string_view request) {
  return is_one_of(command_name(request),
                   {"multi", "watch", "unwatch", "auth", "hello", "select", "reset", "client",
                    "subscribe", "psubscribe", "ssubscribe", "monitor", "quit", "post", "host:"});
}

}  // namespace

void ProxiedConnection::advance() {
  read_leader();
  if (!finished_) follow_route();
  read_client();
  check_timeout();
  finish_if_done();
  if (link_ == Link::kServing) send_requests();
  check_invariants();
}

void ProxiedConnection::check_invariants() const {
  RAFTKV_CHECK(in_doubt_ <= requests_.size(), "a request was sent, but cannot be resent");
  RAFTKV_CHECK(requests_.size() <= kPipelineMax, "the pipeline exceeds its limit");
  RAFTKV_CHECK(pipeline_max_ != 0 && pipeline_max_ <= kPipelineMax, "the send window is invalid");
  RAFTKV_CHECK(requests_.empty() == (request_bytes_ == 0), "the request bytes are miscounted");
  RAFTKV_CHECK(!blocked_since_ms_ || !requests_.empty(), "an answered request is still blocked");
  RAFTKV_CHECK(transaction_.count == 0 || has(sidecar::kInMulti),
               "the next link would replay a transaction that has ended");
  RAFTKV_CHECK(has_link() || (from_leader.empty() && to_leader.empty()),
               "the next link would inherit bytes of the previous one");
  RAFTKV_CHECK(!finished_ || !has_link(), "a finished connection could still execute requests");
  RAFTKV_CHECK(finished_ || has_link() || in_doubt_ != 0 || !is_pinned(),
               "a connection stays open although no link can restore its state");
}

// --- the link ------------------------------------------------------------------------------------

void ProxiedConnection::follow_route() {
  const Route before = std::exchange(route_, context_.route);
  if (route_ == before) return;
  if (route_.epoch != before.epoch) drop_link();
  // Only a later term proves anything about an earlier one. The cluster must have been replaced.
  if (route_.term < before.term) fail_requests(in_doubt_);
  if (route_.term < before.term || route_.cluster != before.cluster) resumable_.forget_checkpoint();
  retry_at_ms_ = retry_delay_ms_ = 0;
}

bool ProxiedConnection::wants_link() const {
  // The first link also tells which limits apply to an incomplete request.
  const bool begins = first_number_ == 0 && !from_client.empty();
  return !has_link() && !finished_ && route_.reachable && !route_.starting &&
         context_.now_ms >= retry_at_ms_ &&
         (begins || !requests_.empty() || has(sidecar::kCaching) || resumable_.has_checkpoint());
}

LinkPriority ProxiedConnection::link_priority() const {
  // Some libraries check each subscription every few seconds, which must not make them all urgent.
  const bool checks_health = resumable_.subscribes() && std::ranges::all_of(requests_, is_ping);
  if (first_number_ == 0 || (!requests_.empty() && !blocked_since_ms_ && !checks_health))
    return LinkPriority::kRequest;
  return resumable_.subscribes() ? LinkPriority::kSubscriber : LinkPriority::kOther;
}

bool ProxiedConnection::awaits_resumption() const {
  return !finished_ && resumable_.subscribes() &&
         (resumable_.is_suspended() || route_.epoch != context_.route.epoch);
}

// True if the connection cannot continue on another link.
bool ProxiedConnection::is_pinned() const {
  return has(sidecar::kPinned) || (resumable_.subscribes() && !resumable_.has_checkpoint());
}

void ProxiedConnection::open_link() {
  RAFTKV_CHECK(!has_link() && !finished_, "a link was opened for a connection that needs none");
  link_ = Link::kAttaching;
  to_leader.append(context_.login);
  to_leader.append(sidecar::request_of("RAFT.PROXY", "ATTACH", context_.secret,
                                       in_doubt_ != 0 ? session_ : 0, route_.term, id_,
                                       first_number_));
}

void ProxiedConnection::drop_link() {
  const Link dropped = std::exchange(link_, Link::kNone);
  from_leader.clear();
  to_leader.clear();
  if (dropped == Link::kNone || finished_) return;
  context_.attach_failed |= dropped == Link::kAttaching;
  next_login_.reset();
  next_settings_.reset();
  resumable_.on_link_lost();
  context_.link_lost_at_ms = context_.now_ms;
  retry_at_ms_ = context_.now_ms + retry_delay_ms_;
  retry_delay_ms_ = std::clamp(2 * retry_delay_ms_, kRetryDelayMinMs, kRetryDelayMaxMs);
  if (dropped != Link::kServing) return;
  ++context_.counters.lost_links;
  if (has(sidecar::kCaching)) to_client.append(sidecar::kInvalidateAll);
}

// --- from the leader -----------------------------------------------------------------------------

void ProxiedConnection::read_leader() {
  while (!from_leader.empty() && !finished_) {
    const std::string_view bytes = from_leader.view();
    size_t size = 0;
    // AUTH, and a refused ATTACH, have ordinary replies.
    if (bytes.front() == '+' || bytes.front() == '-') {
      size = bytes.find('\n') + 1;
      if (size != 0 && bytes.front() == '-') on_attach_error(bytes.substr(0, size));
    } else if (const auto frame = sidecar::peek_frame(bytes)) {
      size = frame->size();
      on_frame(*frame);
    }
    if (size == 0 || !has_link()) return;
    from_leader.consume(size);
  }
}

// A new client is told why the leader refuses it, such as for maxclients. Others keep trying.
void ProxiedConnection::on_attach_error(std::string_view error) {
  if (first_number_ == 0 && in_doubt_ == 0 && error.starts_with("-ERR ")) {
    to_client.append(error);
    finished_ = true;
  }
  drop_link();
}

void ProxiedConnection::on_frame(const sidecar::Frame& frame) {
  switch (frame.kind) {
    case FrameKind::kReply:
      return in_doubt_ != 0 ? on_reply(frame) : drop_link();
    case FrameKind::kBlocked:
      return in_doubt_ != 0 ? on_blocked(frame.body) : drop_link();
    case FrameKind::kPush:
      return to_client.append(frame.body);
    case FrameKind::kMessage:
    case FrameKind::kCheckpoint:
    case FrameKind::kSubscribed:
    case FrameKind::kWatched:
      return resumable_.on_frame(frame, to_client);
    case FrameKind::kLogin:
      next_login_ = Replay{frame.detail, std::string(frame.body)};
      return;
    case FrameKind::kSettings:
      next_settings_ = Replay{frame.detail, std::string(frame.body)};
      return;
    case FrameKind::kResend:
      pipeline_max_ = pipeline_max_ / 2 + 1;
      context_.counters.resent += std::exchange(in_doubt_, 0);
      return;
    case FrameKind::kAttached:
      if (link_ != Link::kAttaching) break;
      needs_login_ = frame.detail != 0;
      return on_attached();
    case FrameKind::kForgotten:
      if (context_.route.session == session_) context_.route.session = 0;
      return fail_requests(in_doubt_);
    case FrameKind::kRefused:
      return finish_unresumable();
  }
  drop_link();
}

void ProxiedConnection::on_reply(const sidecar::Frame& frame) {
  to_client.append(frame.body);
  status_ = frame.detail;
  resumable_.on_reply(requests_.front(), has(sidecar::kWatching));
  if (next_login_) login_ = *std::exchange(next_login_, std::nullopt);
  has_ever_logged_in_ |= login_.count != 0;
  if (next_settings_) settings_ = *std::exchange(next_settings_, std::nullopt);
  if (!has(sidecar::kInMulti)) {
    if (transaction_.count != 0) std::exchange(transaction_, {});  // frees its memory
  } else if (!has(sidecar::kMultiFailed)) {
    transaction_.requests += requests_.front();
    ++transaction_.count;
  }
  if (link_ == Link::kAttaching) {
    ++context_.counters.recovered;
    // No leader tracks the keys of a recovered reply.
    if (has(sidecar::kCaching)) to_client.append(sidecar::kInvalidateAll);
  }
  has_receipts_ |= has(sidecar::kStored);
  finished_ = has(sidecar::kClosing);
  pipeline_max_ = std::min(pipeline_max_ + 1, kPipelineMax);
  pop_request();
}

void ProxiedConnection::on_blocked(std::string_view replacement) {
  blocked_since_ms_ = blocked_since_ms_.value_or(context_.now_ms);
  stalled_ms_ = retry_delay_ms_ = 0;
  if (replacement.empty()) return;
  request_bytes_ = request_bytes_ - requests_.front().size() + replacement.size();
  requests_.front() = replacement;
}

void ProxiedConnection::on_attached() {
  context_.attached_at_ms = context_.now_ms;
  context_.counters.resent += std::exchange(in_doubt_, 0);
  if (is_pinned()) return finish_unresumable();
  link_ = Link::kServing;
  if (requests_.empty() && !resumable_.is_suspended()) stalled_ms_ = 0;
  for (const Replay* replay : {&login_, &settings_, &transaction_}) {
    if (replay->count == 0) continue;
    to_leader.append(sidecar::request_of(sidecar::kReplay, replay->count));
    to_leader.append(replay->requests);
  }
  resumable_.resume(to_leader);
  const uint64_t features =
      sidecar::kResumesWatches | (context_.logs_messages ? sidecar::kResumesSubscriptions : 0);
  const uint64_t blocked_ms = context_.now_ms - blocked_since_ms_.value_or(context_.now_ms);
  to_leader.append(
      sidecar::request_of(sidecar::kStart, first_number_, status_, blocked_ms, features));
}

// --- from the client -----------------------------------------------------------------------------

bool ProxiedConnection::in_transaction() const {
  return has(sidecar::kInMulti) || has(sidecar::kWatching);
}

bool ProxiedConnection::lacks_login() const {
  return needs_login_ && login_.count == 0;
}

void ProxiedConnection::read_client() {
  while (!finished_ && !from_client.empty() && requests_.size() < kPipelineMax &&
         request_bytes_ < pipeline_bytes_max()) {
    if (cuts_pipeline() && !(requests_.empty() && in_transaction())) return;
    // An unanswered request may be a login.
    const bool strict = lacks_login() && requests_.empty();
    if (std::exchange(parser_is_strict_, strict) != strict) {
      parser_ = resp::RequestParser(context_.limits);
      parser_.set_unauthenticated(strict);
    }
    const std::string_view bytes = from_client.view();
    const resp::ParseStatus parsed = parser_.parse(bytes);
    if (parsed == resp::ParseStatus::kNeedMore || parsed == resp::ParseStatus::kError) return;
    if (parsed == resp::ParseStatus::kRequest) {
      requests_.push_back(bytes.front() == '*' ? std::string(bytes.substr(0, parser_.consumed()))
                                               : sidecar::encode_request(parser_.args()));
      request_bytes_ += requests_.back().size();
      ++context_.counters.requests;
    }
    from_client.consume(parser_.consumed());
  }
}

void ProxiedConnection::send_requests() {
  RAFTKV_CHECK(route_.epoch == context_.route.epoch, "a request would go to a former leader");
  const size_t end = std::min(requests_.size(), pipeline_max_);
  if (end <= in_doubt_) return;
  if (in_doubt_ == 0 || session_ == 0) session_ = route_.session;
  to_leader.append(sidecar::request_of(sidecar::kSend, session_, first_number_,
                                       first_number_ + in_doubt_, end - in_doubt_));
  for (; in_doubt_ < end; ++in_doubt_) to_leader.append(requests_[in_doubt_]);
}

void ProxiedConnection::pop_request() {
  RAFTKV_CHECK(!requests_.empty(), "a reply answers no request");
  request_bytes_ -= requests_.front().size();
  requests_.pop_front();
  ++first_number_;
  if (in_doubt_ != 0) --in_doubt_;
  blocked_since_ms_.reset();
  stalled_ms_ = retry_delay_ms_ = 0;
}

// --- failing and ending --------------------------------------------------------------------------

// A command may take any time while its link works, as BLPOP does.
void ProxiedConnection::check_timeout() {
  if (const auto last = std::exchange(last_stalled_at_ms_, std::nullopt))
    stalled_ms_ += std::min(context_.now_ms - *last, kClockStepMaxMs);
  const bool listens =
      resumable_.subscribes() || (has_link() && (has(sidecar::kPinned) || has(sidecar::kCaching)));
  const bool works = link_ == Link::kServing && route_.reachable &&
                     ((!client_eof_ && !resumable_.is_suspended()) || is_backlogged());
  if (works ? requests_.empty() || blocked_since_ms_ : requests_.empty() && !listens)
    stalled_ms_ = 0;
  // An idle connection that is queued behind other links is not waiting for a leader.
  const bool queued = wants_link() && context_.now_ms - context_.attached_at_ms < kQueueProgressMs;
  if (finished_ || works || (requests_.empty() && (!listens || queued))) return;
  last_stalled_at_ms_ = context_.now_ms;
  if (stalled_ms_ < context_.outcome_timeout_ms) return;
  resumable_.forget_checkpoint();
  fail_requests(SIZE_MAX);
}

// Answers up to `count` requests with an error, including all that are in doubt. If the errors
// leave the connection's state ambiguous, the other requests fail too, and the connection ends.
void ProxiedConnection::fail_requests(size_t count) {
  drop_link();
  if (count == 0 || requests_.empty()) return;
  abandoned_requests_ |= in_doubt_ != 0;
  // The proxy cannot tell which of the requests expect a reply.
  if (has(sidecar::kSilent)) return finish_unresumable();
  // A client may or may not continue a transaction, and CLIENT CACHING applies to one command only.
  bool ambiguous = has(sidecar::kInMulti) || has(sidecar::kCaching) || has(sidecar::kPinned) ||
                   resumable_.subscribes();
  for (size_t failed = 0; (failed < count || ambiguous) && !requests_.empty(); ++failed) {
    if (in_doubt_ == 0 && is_backlogged()) break;
    ++(in_doubt_ != 0 ? context_.counters.unknown : context_.counters.refused);
    to_client.append(in_doubt_ != 0 ? kUnknownReply : kNotSentReply);
    ambiguous |= changes_connection_state(requests_.front());
    pop_request();
    read_client();
  }
  if (ambiguous) finish_unresumable();
}

void ProxiedConnection::finish_if_done() {
  // After RESET, the unread replies may be those of the earlier login.
  if (needs_login_ && !has_ever_logged_in_ && is_backlogged()) {
    to_client.clear();
    finished_ = true;
  }
  if (!finished_ && requests_.empty() && !parser_.error().empty()) {
    to_client.append("-" + parser_.error() + "\r\n");
    finished_ = true;
  }
  if (!finished_ && !has_link() && in_doubt_ == 0 && is_pinned()) finish_unresumable();
  // A client that has left must not pop an element, whether now or after an outage.
  const bool interrupted = !has_link() && (in_doubt_ != 0 || !route_.reachable);
  finished_ |= client_eof_ && (requests_.empty() || blocked_since_ms_ || interrupted);
  finished_ |= client_eof_ && stalled_ms_ >= kOrphanedPopMs &&
               std::ranges::any_of(requests_, is_blocking_pop);
  if (draining_ && blocked_since_ms_) {
    // The next link cancels the command, or recovers the element that it has just taken.
    finished_ |= in_doubt_ == 0;
    if (link_ == Link::kServing) drop_link();
  }
  finished_ |= draining_ && requests_.empty() && !in_transaction() &&
               (from_client.empty() || cuts_pipeline());
  if (!finished_) return;
  drop_link();
  from_client.clear();
}

void ProxiedConnection::finish_unresumable() {
  ++context_.counters.unresumable;
  finished_ = true;
}

// Some clients resend a whole pipeline if only a part of it was answered. The wait is limited,
// because concurrent calls that share a connection may never leave a gap.
void ProxiedConnection::drain() {
  constexpr uint64_t kPipelineGraceMs = 4000;
  draining_ = true;
  cut_pipeline_at_ms_ = context_.now_ms + kPipelineGraceMs;
}

void ProxiedConnection::abort() {
  if (!finished_) fail_requests(requests_.size());
  finished_ = true;
}

// --- resources -----------------------------------------------------------------------------------

bool ProxiedConnection::is_backlogged() const {
  const bool strict = context_.memory_is_short || lacks_login();
  return to_client.size() >= (strict ? kShortUnreadReplyBytesMax : kUnreadReplyBytesMax);
}

size_t ProxiedConnection::pipeline_bytes_max() const {
  return context_.memory_is_short ? kShortPipelineBytesMax : kPipelineBytesMax;
}

// Many clients send a whole pipeline before they read, and a blocked client may hang up behind any
// amount of input. In these cases only the proxy's memory limit applies.
bool ProxiedConnection::reads_client() const {
  return !client_eof_ && (from_client.size() < pipeline_bytes_max() || requests_.empty() ||
                          !reads_leader() || blocked_since_ms_);
}

// If a client sends without reading, one of its two buffers must grow. It is the smaller one.
// A resumption is confirmed even for a client that does not read, because publishers wait for it.
bool ProxiedConnection::reads_leader() const {
  return !is_backlogged() || to_client.size() < from_client.size() || link_ == Link::kAttaching ||
         awaits_resumption();
}

size_t ProxiedConnection::memory() const {
  return from_client.memory() + to_client.memory() + from_leader.memory() + to_leader.memory() +
         request_bytes_ + requests_.size() * sizeof(std::string) + login_.requests.capacity() +
         settings_.requests.capacity() + transaction_.requests.capacity() + resumable_.memory() +
         parser_.args().capacity() * sizeof(std::string_view);
}

std::optional<uint64_t> ProxiedConnection::take_acknowledgement() {
  const bool had_receipts = std::exchange(has_receipts_, false);
  if (finished_ && (in_doubt_ != 0 || abandoned_requests_)) return sidecar::kClosed;
  return had_receipts ? std::optional(first_number_) : std::nullopt;
}

}  // namespace raftkv::client::proxy
