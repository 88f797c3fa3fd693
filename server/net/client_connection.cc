#include "server/net/client_connection.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/prefetch.h"
#include "resp/peek_keys.h"
#include "server/command/core/command.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server {
namespace {

// How many bytes are parsed per turn for all unauthenticated connections together. Each such
// connection is also charged kLoginOverheadBytes for its system calls.
constexpr size_t kLoginTurnBytes = size_t{32} << 10;
constexpr size_t kLoginOverheadBytes = 128;
// Replies are charged, too: at the Sentinel port a request of 13 bytes can get one of 20 KiB.
constexpr size_t kReplyBytesPerLoginByte = 8;
// A client that has closed its sending side is disconnected after this time, unless replies
// are on their way to it. The time is short because a client that crashed looks the same.
constexpr uint64_t kHalfClosedMs = 1000;
constexpr uint64_t kLingerMs = 1000;
// While a relay still holds replies for a client that reads nothing.
constexpr uint64_t kLingerWithRepliesMs = 10'000;
constexpr uint64_t kPublishersWaitMs = 1000;
constexpr uint64_t kQuietMs = 2000;
constexpr uint64_t kGuessPauseMs = 1000;
// A client that only logs in and sends one request would cost more to move than to serve.
constexpr uint8_t kDeclinedMoves = 2;
// How far a connection in the overload queue reads ahead; and how far if input memory is scarce.
constexpr size_t kQueuedInputBytes = size_t{64} << 10;
constexpr size_t kScarceQueuedInputBytes = size_t{2} << 10;
// Any command may take this much, so that small ones still run when the memory for clients is full.
constexpr size_t kAllowanceMin = size_t{1} << 20;
constexpr size_t kModerateBytes = size_t{256} << 10;  // of a large request
constexpr size_t kTransactionGrowthMax = size_t{1} << 20;

// True for BLPOP and its relatives, outside of a transaction.
bool would_pop(const ClientState& client, Args args) {
  const CommandSpec* spec = CommandTable::instance().resolve(args);
  return spec != nullptr && (spec->flags & kBlocking) != 0 && spec->is_write() &&
         client.multi_queued < 0;
}

// True for plain reads, and for the commands with which a pool sets up or checks a connection.
bool is_repeatable(const CommandSpec& spec) {
  if ((spec.flags & (kBlocking | kAdmin)) != 0 || spec.runs_script() || spec.is_write())
    return false;
  return (spec.flags & kReadonly) != 0 || spec.group == std::string_view("connection");
}

// A pipeline is judged as a whole, because some clients do not resend one that was partly answered.
bool has_only_repeatable_requests(std::string_view input) {
  constexpr size_t kScannedBytesMax = size_t{16} << 10;  // the scan is repeated in every turn
  if (input.size() > kScannedBytesMax) return false;
  for (resp::RequestParser parser; !input.empty(); input.remove_prefix(parser.consumed())) {
    if (parser.parse(input) != resp::ParseStatus::kRequest) return false;
    const CommandSpec* spec = CommandTable::instance().resolve(parser.args());
    if (spec == nullptr || !is_repeatable(*spec)) return false;
  }
  return true;
}

// How many keys of a pipeline are prefetched together, so that their cache misses overlap.
constexpr size_t kPrefetchedKeys = 16;
void prefetch_keys(const RequestSink& sink, std::string_view input) {
  std::string_view keys[kPrefetchedKeys];
  const size_t count = resp::peek_keys(input, keys);
  if (count > 1) sink.prefetch_keys({keys, count});
}

}  // namespace

void DirtyConnections::drop_front(size_t count) {
  slots_.erase(slots_.begin(), slots_.begin() + static_cast<ptrdiff_t>(count));
  for (size_t slot = 0; slot < slots_.size(); ++slot) {
    if (slots_[slot] != nullptr) slots_[slot]->moved_to_slot(slot);
  }
}

ClientConnection::ClientConnection(ConnectionContext& context, uint64_t id, ClientRoute route)
    : context_(context),
      id_(id),
      input_(context),
      multiplexed_(context.loop, *this),
      output_(context),
      route_(route) {
  if (route == ClientRoute::kDirect) {
    stream_ = &socket_.emplace(context.loop, static_cast<DuplexStream::Owner&>(*this));
  }
  output_.set_stream(*stream_);
}

void ClientConnection::start(RequestSink* sink) {
  RAFTKV_CHECK(sink_ == nullptr && sink != nullptr,
               "a connection was started twice, or without a sink");
  sink_ = sink;
  anonymous_since_ms_ = received_ms_ = uv_now(context_.loop);
  on_login();
  if (!logged_in_) {
    context_.not_logged_in.push(*this, source_of_formatted(address()));
    account_memory();
  }
  stream_->set_reading(true);
}

void ClientConnection::prefetch() const {
  prefetch_object(*this);
  sink_->prefetch();
}

// The first keys of several clients are prefetched together, like those of a pipeline. Most clients
// use the same database.
void ClientConnection::preview(std::span<const std::string_view> inputs) const {
  if (!logged_in_) return;
  std::string_view keys[Multiplexer::kPreviewsMax];
  size_t count = 0;
  for (const std::string_view input : inputs) count += resp::peek_keys(input, {keys + count, 1});
  sink_->prefetch_keys({keys, count});
}

// --- input ------------------------------------------------------------------------------------

std::span<char> ClientConnection::space() {
  if (phase_ != Phase::kOpen) {  // the bytes are dropped
    return {context_.read_buffer.get(),
            std::min(ConnectionContext::kReadBufferBytes, input_.allowance(logged_in_))};
  }
  prefetch();  // while the system call reads
  if (is_execution_paused() && !reads_ahead()) {
    // Reading stops here, and not already when the command began to wait: most waits end before the
    // client sends more, and stopping and starting costs two system calls.
    stream_->set_reading(false);
    return {};
  }
  const size_t allowance = input_.allowance(logged_in_);
  if (allowance == 0) return {};  // reading goes on in the next turn
  if (in_large_transaction() && !std::exchange(was_admitted_, false) && !admit_input(0))
      [[unlikely]]
    return {};
  const std::span<char> room =
      reads_into_shared() ? input_.shared_space() : private_read_space(allowance);
  return room.first(std::min(room.size(), allowance));
}

// Returns room to read into in the connection's own buffer. Empty if the request must wait.
std::span<char> ClientConnection::private_read_space(size_t allowance) {
  const size_t bytes = logged_in_ ? input_.next_read_bytes() : allowance;
  if (!input_.grows_large(bytes)) return input_.prepare(bytes);
  if (logged_in_ && !admit_input(bytes)) return {};
  const std::span<char> room = input_.prepare_large(bytes);
  account_memory();
  return room;
}

// Reserves the memory for a large read of `bytes`, or with 0 asks whether a large transaction may
// go on. If that is not possible, stops reading and returns false.
bool ClientConnection::admit_input(size_t bytes, bool forced) {
  begin_large_request();
  const size_t more = bytes == 0 ? 0 : input_.unreserved_growth(bytes);
  const bool is_reserved =
      more == 0 && (bytes != 0 || input_.expected_bytes() > ClientInput::kLargeBytes);
  // Only moderate requests overtake the oldest one, which could otherwise wait for ever.
  const ClientConnection* oldest = context_.large_requests.front();
  const bool is_moderate = !in_large_transaction() && input_.memory() + more <= kModerateBytes;
  const size_t needed = more + (awaits_room_ ? transaction_growth() : 0);
  const bool admitted = forced || is_reserved ||
                        ((oldest == this || is_moderate || !oldest->awaits_room_) &&
                         context_.has_room(memory_, needed, oldest == this, is_moderate));
  const bool waited = std::exchange(awaits_room_, !admitted);
  if (admitted) {
    if (bytes != 0) input_.reserve(bytes);
    if (waited) hold_ = {};
  } else {
    if (!waited) ++context_.stats->memory_waits;
    stream_->set_reading(false);
  }
  account_memory();
  return admitted;
}

void ClientConnection::retry_large_request(bool forced) {
  const size_t bytes = input_.next_read_bytes();
  if (!admit_input(input_.grows_large(bytes) ? bytes : 0, forced)) return;
  was_admitted_ = true;
  received_ms_ = uv_now(context_.loop);
  if (phase_ == Phase::kOpen && !input_ended_) stream_->set_reading(true);
}

// The queue of a transaction doubles when it is full. Memory is set aside for that while the
// transaction is being read, or all waiting transactions would be admitted to the same free bytes.
size_t ClientConnection::transaction_growth() const {
  if (!in_large_transaction()) return 0;
  const size_t doubled = 2 * (state().multi_bytes + ClientInput::kLargeBytes);
  return std::min(doubled - std::min(doubled, sink_->buffer_bytes()), kTransactionGrowthMax);
}

void ClientConnection::begin_large_request() {
  if (large_request_) return;
  large_request_ = context_.large_requests.insert(context_.large_requests.end(), this);
}

void ClientConnection::end_large_request() {
  if (large_request_) context_.large_requests.erase(*std::exchange(large_request_, std::nullopt));
  awaits_room_ = false;
  hold_.input_ms = 0;
}

// Keeps the connection's place among the large requests until the request, or its transaction, is
// complete. The next request of a pipeline goes to the end.
void ClientConnection::follow_large_request(bool executed) {
  if ((executed || blocked_ || phase_ != Phase::kOpen) && !in_large_transaction()) {
    end_large_request();
    if (blocked_ || context_.memory.waiting != 0) input_.release_large();
  }
  if (logged_in_ && input_.is_large() && (!is_execution_paused() || waits_by_choice()))
    begin_large_request();
  // A transaction also grows by commands that were read earlier, so it must not count as admitted
  // until its next read.
  if (in_large_transaction() && phase_ == Phase::kOpen && !blocked_ && !awaits_room_) {
    account_memory();
    admit_input(0);
  }
}

bool ClientConnection::reads_into_shared() const {
  return logged_in_ && !is_execution_paused() && input_.may_share();
}

void ClientConnection::on_received(size_t bytes) {
  ++context_.stats->socket_reads;
  context_.stats->input_bytes += bytes;
  sink_->state().total_input_bytes += bytes;
  received_ms_ = uv_now(context_.loop);
  input_.count_received(bytes);
  if (phase_ != Phase::kOpen || killed_) return;
  if (sink_->state().close_after_reply) return no_more_requests();
  if (reads_into_shared()) {
    return execute_from({context_.read_buffer.get(), input_.size() + bytes}, true);
  }
  input_.commit(bytes);
  if (!logged_in_) {
    throttled_ = true;
    mark_dirty();
  }
  if (!is_execution_paused()) return execute_from(input_.view(), false);
  sink_->state().input_bytes = input_.size();
}

void ClientConnection::on_input_end(int status) {
  if (status == UV_EOF && phase_ == Phase::kLingering && awaits_relay()) return;
  if (status != UV_EOF || phase_ != Phase::kOpen) return close();
  // Received requests are still answered: the client may have closed only its sending side.
  input_ended_ = true;
  deadline_ms_ = uv_now(context_.loop) + kHalfClosedMs;
  if (sink_->awaits_element()) return close();
  if (!is_execution_paused()) no_more_requests();
  if (has_no_more_work() && sink_->output().empty() && !output_.busy()) finish();
}

// --- requests ---------------------------------------------------------------------------------

// `input` is a suffix of input_. Or, if `shared`, it is in the shared buffer and begins with a copy
// of input_.
void ClientConnection::execute_from(std::string_view input, bool shared, bool may_queue) {
  bool turn_over = false;
  const size_t size_before = input.size();
  if (may_queue && logged_in_ && !input.empty() && context_.is_overloaded()) [[unlikely]] {
    queued_ = context_.overload_queue.push(*this, execution_ms_ + sending_ms_);
    throttled_ = was_queued_ = true;
  } else {
    turn_over = execute_some(input);
  }
  if (phase_ == Phase::kOpen) {
    input_.keep(input, shared);
  } else {
    input_.discard();
  }
  if (large_request_ || input_.is_large() || in_large_transaction()) [[unlikely]]
    follow_large_request(input.size() != size_before);
  sink_->state().input_bytes = input_.size();
  account_memory();
  if (turn_over || !sink_->output().empty() || phase_ != Phase::kOpen) mark_dirty();
  if (!is_execution_paused() && input_.size() > context_.options.query_buffer_bytes_max) {
    record_large_request("its buffered requests exceed client-query-buffer-limit");
    kill();
  }
}

void ClientConnection::record_large_request(std::string_view reason) {
  ++context_.stats->query_limit_disconnections;
  LOG_EVERY_T(WARNING, 1) << "client " << name_in_log(state()) << " closed: " << reason;
}

// Executes at least one command if that is possible, so that no connection waits for ever. One that
// has not logged in executes all of its short input, so that it goes to the end of the dirty list.
// True if the turn's time is over.
bool ClientConnection::execute_some(std::string_view& input) {
  const uint64_t began_ms = context_.clock_ms;  // before the bytes were read and decrypted
  bool turn_over = false;
  for (size_t executed = 0; !turn_over && execute_next(input); ++executed) {
    turn_over = logged_in_ && context_.turn_is_over();
    if (executed % kPrefetchedKeys == 0 && !input.empty()) prefetch_keys(*sink_, input);
  }
  if (is_execution_paused()) context_.advance_clock();  // a script may have run before it paused
  execution_ms_ = context_.clock_ms - began_ms;
  context_.turn_sending_ms += std::exchange(sending_ms_, 0);
  throttled_ |= turn_over && !input.empty();
  return turn_over;
}

// Executes the first request of `input` and removes it. False if no other one can be executed now.
bool ClientConnection::execute_next(std::string_view& input) {
  if (input.empty()) return false;
  if (must_throttle()) {
    throttled_ = true;
    return false;
  }
  resp::RequestParser& parser = input_.parser();
  const bool was_authenticated = sink_->state().authenticated;
  parser.set_unauthenticated(!was_authenticated);
  const resp::ParseStatus status = parser.parse(input);
  if (!logged_in_) context_.login_bytes += parser.consumed();
  switch (status) {
    case resp::ParseStatus::kNeedMore:
      return false;
    case resp::ParseStatus::kEmpty:
      input.remove_prefix(parser.consumed());
      return true;
    case resp::ParseStatus::kError:
      input.remove_prefix(input.size());
      if (parser.too_large()) {
        ++context_.stats->size_refusals;
        record_large_request(parser.error());
      }
      sink_->protocol_error(parser.error());
      no_more_requests();
      return false;
    case resp::ParseStatus::kRequest:
      break;
  }
  // The command may have been delayed until after the client had left, so the element that it would
  // take may be newer than that. This includes input that has waited in the socket.
  if (was_queued_ && would_pop(sink_->state(), parser.args()) && has_client_left()) [[unlikely]] {
    no_more_requests();
    return false;
  }
  const size_t outstanding = sink_->state().outstanding;
  const Execution execution = sink_->execute(parser.args());
  awaits_replies_ = true;
  output_.time_command(execution, outstanding, sink_->state().outstanding);
  if (execution == Execution::kWait) {
    // The request stays in the input, and is parsed again after may_resume().
    blocked_ = true;
    return false;
  }
  if (execution == Execution::kHangUp) hang_up();
  if (!logged_in_) on_login();
  if (was_authenticated && !sink_->state().authenticated) {  // RESET, RAFT.PROXY ATTACH
    anonymous_since_ms_ = uv_now(context_.loop);
    // The login was that of the proxy, whose client may be a stranger.
    if (is_sidecar_link() && std::exchange(logged_in_, false))
      context_.not_logged_in.push(*this, source_of_formatted(address()));
  }
  input.remove_prefix(parser.consumed());
  if (sink_->state().close_after_reply) no_more_requests();
  return phase_ == Phase::kOpen && !killed_;
}

// Also finds an end of the input that has not been read yet, because reading ahead is limited.
bool ClientConnection::has_client_left() {
  if (input_ended_) return true;
  return stream_ == &multiplexed_ ? multiplexed_.has_all_input() : socket_->socket().has_hung_up();
}

void ClientConnection::on_login() {
  logged_in_ = sink_->state().authenticated;
  if (!logged_in_) return;
  context_.not_logged_in.remove(*this);
  if (route_ == ClientRoute::kProxied) multiplexed_.report_login();
}

void ClientConnection::end_pause_after_guess(uint64_t now_ms) {
  if (paused_until_ms_ == 0) paused_until_ms_ = now_ms + kGuessPauseMs;
  if (now_ms < paused_until_ms_) return;
  paused_until_ms_ = 0;
  sink_->state().guesses_passwords = false;
  mark_dirty();
}

// A web page can make its reader's browser send an HTTP request to any address that the browser
// reaches, with commands in its body. The session recognizes the first lines of such a request.
void ClientConnection::hang_up() {
  LOG_EVERY_T(WARNING, 60) << "client " << name_in_log(state())
                           << " closed: received an HTTP request. A web page may be trying to send "
                              "commands to this node through a user's browser";
  hung_up_ = true;
  kill();
}

bool ClientConnection::can_proceed() const {
  if (phase_ != Phase::kOpen || killed_ || queued_ || sink_->state().close_after_reply)
    return false;
  if (!blocked_) return throttled_ && !must_throttle();
  return resume_ && !output_.full(*sink_);
}

void ClientConnection::proceed() {
  if (can_proceed()) resume_execution(true);
}

void ClientConnection::proceed_from_queue() {
  queued_.reset();
  if (can_proceed()) resume_execution(false);
}

void ClientConnection::resume_execution(bool may_queue) {
  if (!logged_in_) {
    if (context_.login_bytes >= kLoginTurnBytes) return;
    context_.login_bytes += kLoginOverheadBytes;
  }
  blocked_ = resume_ = throttled_ = false;
  received_ms_ = uv_now(context_.loop);  // input may have arrived while the socket was not read
  context_.update_turn_clock();
  execute_from(input_.view(), false, may_queue);
  if (!logged_in_) context_.login_bytes += sink_->output().size() / kReplyBytesPerLoginByte;
  if (input_ended_ && sink_->awaits_element()) return close();
  if (phase_ != Phase::kOpen || is_execution_paused()) return;
  if (input_ended_) {
    no_more_requests();
  } else {
    stream_->set_reading(true);
  }
}

void ClientConnection::no_more_requests() {
  linger_ = true;
  drain();
}

void ClientConnection::drain() {
  if (phase_ != Phase::kOpen) return;
  phase_ = Phase::kDraining;
  sink_->stop_blocking();
  stream_->set_reading(false);
  mark_dirty();
}

void ClientConnection::force_reconnect() {
  if (phase_ != Phase::kOpen) return;
  sink_->force_reconnect();
  if (sink_->state().close_after_reply) no_more_requests();
}

bool ClientConnection::must_throttle() const {
  return sink_->state().outstanding >= context_.options.outstanding_commands_max ||
         sink_->state().guesses_passwords || safe_point_ == SafePoint::kHeld ||
         output_.full(*sink_);
}

bool ClientConnection::reads_ahead() const {
  // No read-ahead before AUTH, or anybody could fill a whole query buffer on each connection.
  if (!sink_->state().authenticated) return false;
  const size_t queued_max =
      context_.is_input_scarce() ? kScarceQueuedInputBytes : kQueuedInputBytes;
  if (queued_ && input_.size() < queued_max) return true;  // to notice a disconnect
  return (output_.full(*sink_) || sink_->may_wait_forever() ||
          (output_.busy() && sink_->awaits_memory())) &&
         !awaits_room_ && input_.size() < context_.options.query_buffer_bytes_max;
}

void ClientConnection::may_resume() {
  resume_ = true;
  mark_dirty();
}

// --- the safe point ---------------------------------------------------------------------------

bool ClientConnection::seek_safe_point(uint64_t waited_ms) {
  if (safe_point_ == SafePoint::kHeld) return true;
  if (!is_at_safe_point(waited_ms)) {
    if (waited_ms < context_.options.safe_point_timeout_ms) {
      safe_point_ = SafePoint::kSeeking;
      return false;
    }
    LOG_EVERY_T(WARNING, 1) << "client " << name_in_log(state())
                            << " did not finish its transaction or pipeline within "
                               "--safe_point_timeout_ms; it may lose or repeat updates";
  }
  release();
  return true;
}

bool ClientConnection::is_at_safe_point(uint64_t waited_ms) const {
  if (phase_ != Phase::kOpen || !logged_in_ || state().total_input_bytes == 0) return true;
  if (in_transaction()) return false;
  // Waiting is futile for a command such as BLPOP, or the RAFT.TRANSFER that caused all this.
  if (state().subscriber != nullptr && state().subscriber->blocked()) return true;
  if (input_.size() != 0) return false;
  // RESP does not mark the end of a pipeline, so it is inferred from silence. A client that shares
  // one connection between concurrent calls may never fall silent, and is not waited for as long.
  const uint64_t timeout_ms = context_.options.safe_point_timeout_ms;
  return uv_now(context_.loop) - received_ms_ >= timeout_ms / 10 || waited_ms >= timeout_ms / 2;
}

// A busy client answers its replies with the next pipeline at once. Without them it falls silent
// as soon as it has sent the current one.
bool ClientConnection::withholds_replies() const {
  if (safe_point_ != SafePoint::kSeeking) [[likely]]
    return false;
  return phase_ == Phase::kOpen && !killed_ && !in_transaction() && input_.size() == 0 &&
         !sink_->awaits_messages();
}

// A command that has begun must be able to finish. Its connection is held by a later call.
void ClientConnection::hold() {
  if (!blocked_) safe_point_ = SafePoint::kHeld;
}

void ClientConnection::serve_held_reads() {
  if (safe_point_ != SafePoint::kHeld || !throttled_) return;
  if (!has_only_repeatable_requests(input_.view())) return;
  release();
  proceed();
  hold();
}

void ClientConnection::release() {
  if (std::exchange(safe_point_, SafePoint::kNone) != SafePoint::kNone) mark_dirty();
}

// --- memory -----------------------------------------------------------------------------------

void ClientConnection::account_memory() {
  const size_t unsent = output_.unsent_bytes(*sink_);
  ClientMemory now{.buffers = input_.memory() + stream_->buffered_input() + sink_->buffer_bytes() +
                              output_.buffer_bytes(),
                   .unsent = unsent == 0 ? 0 : std::max(unsent, memory_.unsent)};
  if (!logged_in_) [[unlikely]] {
    const tls::Stream* tls = socket_ ? socket_->tls() : nullptr;
    now.before_login =
        now.buffers + socket_bytes_ + (tls ? tls->memory() - tls->input_memory() : 0);
  }
  if (!awaits_room_ && logged_in_) {
    now.read_ahead = multiplexed_.buffered_input();
    if (queued_ && !input_.is_large()) now.read_ahead += input_.memory();
  }
  if (large_request_ || input_.is_large()) [[unlikely]] {
    if (awaits_room_) now.waiting = now.buffers;
    if (!awaits_room_ && !blocked_) now.buffers += transaction_growth();
    if (in_large_transaction() || input_.memory() > kModerateBytes) {
      (awaits_room_ ? now.large_waiting : now.large) = now.buffers;
    } else if (!awaits_room_) {
      now.moderate = now.buffers;
    }
  }
  context_.set_memory(memory_, now);
  account_backlog(unsent);
}

// Publishers wait for a subscriber whose relay is slow; a relay reports when its client is the slow
// one. They wait only for messages, and not for long, or one client could stop them all.
void ClientConnection::account_backlog(size_t unsent) {
  if (unsent < context_.options.output_bytes_soft) [[likely]] {
    backlog_since_ms_ = 0;
    awaits_replies_ &= sink_->state().outstanding != 0;
    return set_delayed(false);
  }
  const uint64_t now = uv_now(context_.loop);
  if (backlog_since_ms_ == 0) backlog_since_ms_ = now;
  const Subscriber* subscriber = sink_->state().subscriber;
  set_delayed(stream_ == &multiplexed_ && multiplexed_.buffered_output() == 0 &&
              subscriber != nullptr && subscriber->subscribed_to_any() && !awaits_replies_ &&
              now - backlog_since_ms_ < kPublishersWaitMs);
}

void ClientConnection::set_delayed(bool delayed) {
  if (std::exchange(delayed_, delayed) == delayed) return;
  context_.delayed_subscribers += delayed ? 1 : -1;
}

bool ClientConnection::holds_temporary_memory() const {
  if (awaits_room_) return false;
  return large_request_ || output_.busy() || multiplexed_.buffered_output() != 0 ||
         (is_execution_paused() && !waits_by_choice() &&
          (input_.is_large() || in_large_transaction()));
}

// Counts only the time in which it is the client's turn to send or to read.
bool ClientConnection::exceeds_hold_time(uint64_t elapsed_ms, uint64_t stall_ms) {
  const bool must_send =
      large_request_ && !awaits_room_ && (!is_execution_paused() || waits_by_choice());
  const bool must_read = output_.busy() || multiplexed_.buffered_output() != 0;
  output_.account_sent(sink_->state());
  const uint64_t bytes = state().total_input_bytes + state().total_output_bytes;
  const bool stalled = std::exchange(hold_.transferred_bytes, bytes) == bytes;
  hold_.input_ms += must_send ? elapsed_ms : 0;
  hold_.output_ms = must_read ? hold_.output_ms + elapsed_ms : 0;
  hold_.stalled_ms = stalled && (must_send || must_read) ? hold_.stalled_ms + elapsed_ms : 0;
  return hold_.stalled_ms >= stall_ms ||
         std::max(hold_.input_ms, hold_.output_ms) >= context_.options.hold_ms;
}

void ClientConnection::trim() {
  input_.trim();
  if (sink_->output().empty()) sink_->output().reset();
  sink_->release_idle_buffers();
  account_memory();
}

// What is left until all clients exceed maxmemory-clients by a quarter. Eviction runs only at the
// end of the turn, and one command may fill any number of buffers before that. The extra quarter
// lets small ones pass until then.
size_t ClientConnection::free_client_memory() const {
  const size_t limit = context_.buffer_limit();
  if (limit == 0) return SIZE_MAX;
  const size_t used = context_.memory.buffers - context_.tolerated_bytes(context_.memory.waiting);
  return std::max(limit + limit / 4, used) - used;
}

size_t ClientConnection::memory_allowance() const {
  return std::max(free_client_memory(), kAllowanceMin);
}

bool ClientConnection::reserve(size_t bytes) {
  if (bytes > free_client_memory()) {
    ++context_.stats->evicted_clients;
    return false;
  }
  ClientMemory now = memory_;
  now.buffers += bytes;
  context_.set_memory(memory_, now);
  return true;
}

// --- output and the end -----------------------------------------------------------------------

void ClientConnection::write_replies() {
  context_.dirty.remove(std::exchange(dirty_slot_, DirtyConnections::kNone));
  // A killed subscriber or tracking client is closed without a last write: its output may have
  // messages from after its ACL user lost the right to them.
  const bool gets_pushes = sink_->awaits_messages() || sink_->state().tracker != nullptr;
  if (hung_up_ || (killed_ && gets_pushes)) return close();
  if (sink_->overrun()) {
    LOG_EVERY_T(WARNING, 1) << "client " << name_in_log(state())
                            << " closed: its pending messages exceed client-output-buffer-limit "
                            << "or maxmemory-clients";
    return close_for_output();
  }
  if (output_.exceeds_limit(*sink_)) return close_for_output();
  if (!blocked_) resume_ = false;
  if (!withholds_replies() && output_.flush(*sink_) != 0) return close();
  sending_ms_ = std::max(sending_ms_, context_.advance_clock());
  account_memory();
  if (killed_) return close();
  if (has_no_more_work() && sink_->output().empty() && !output_.busy()) return finish();
  if (can_proceed()) return mark_dirty();
  if (phase_ == Phase::kOpen && is_execution_paused() && reads_ahead()) stream_->set_reading(true);
}

void ClientConnection::move_to(IoThreads& threads) {
  if (stream_ == &multiplexed_ || !logged_in_) return;
  if (phase_ != Phase::kOpen || input_ended_ || output_.busy()) return;
  if (declined_moves_ < kDeclinedMoves) {
    ++declined_moves_;
    return;
  }
  OpenSocket socket = socket_->detach();
  if (socket.descriptor() < 0) return;
  sink_->state().fd = socket.descriptor();
  socket_->close();
  threads.adopt(std::move(socket), multiplexed_);
  ++open_streams_;
  stream_ = &multiplexed_;
  output_.set_stream(multiplexed_);
  multiplexed_.set_reading(true);
}

void ClientConnection::on_closed() {
  if (--open_streams_ == 0) context_.on_closed(*this);
}

void ClientConnection::on_written(int status) {
  if (output_.written(status, sink_->state()) != 0) return close();
  if (output_.busy()) return;
  hold_.output_ms = 0;
  mark_dirty();
}

void ClientConnection::on_output_progress() {
  output_.record_progress();
  account_memory();
}

void ClientConnection::close_for_output() {
  ++context_.stats->output_limit_disconnections;
  close();
}

bool ClientConnection::has_no_more_work() const {
  return sink_->finished() || (phase_ == Phase::kDraining && sink_->state().outstanding == 0);
}

// A relay closes its stream when it has passed all replies on. A stranger gets no time for that.
bool ClientConnection::awaits_relay() const {
  return logged_in_ && stream_ == &multiplexed_ && !multiplexed_.has_hung_up();
}

// Ends the connection once all replies are sent: closes it, or lingers if the client may still
// send. It also lingers until a relay has passed the replies on, which are counted until then.
void ClientConnection::finish() {
  if (phase_ == Phase::kLingering) return;
  if (!linger_ || (input_ended_ && !awaits_relay())) return close();
  phase_ = Phase::kLingering;
  sink_->stop_listening();
  deadline_ms_ = uv_now(context_.loop) + kLingerMs;
  stream_->end_output();
  // Input is read and dropped only for a client that has logged in: even dropping it costs CPU
  // time.
  stream_->set_reading(logged_in_);
}

void ClientConnection::kill() {
  killed_ = true;
  if (sink_ != nullptr) sink_->stop_blocking();
  mark_dirty();
}

void ClientConnection::shed(std::string_view reply) {
  const DuplexStream::Piece piece = DuplexStream::piece(reply);
  if (!reply.empty()) stream_->try_write({&piece, 1});
  close();
}

void ClientConnection::close() {
  if (phase_ == Phase::kClosed) return;
  // No limit counts the replies that a relay keeps after this. So it goes on sending them only for
  // a user whose connection ends in order.
  const bool in_order = logged_in_ && phase_ != Phase::kOpen;
  const bool drops_replies = output_.busy() || (!in_order && multiplexed_.buffered_output() != 0);
  phase_ = Phase::kClosed;
  context_.set_memory(memory_, {});
  end_large_request();
  set_delayed(false);
  if (dirty_slot_ != DirtyConnections::kNone) context_.dirty.remove(dirty_slot_);
  if (queued_) context_.overload_queue.remove(*queued_);
  if (!logged_in_) context_.not_logged_in.remove(*this);
  if (sink_ != nullptr) std::exchange(sink_, nullptr)->close();
  if (drops_replies) {
    stream_->reset();
  } else {
    stream_->close();
  }
  context_.on_closing(*this);
}

void ClientConnection::housekeep() {
  const uint64_t now = uv_now(context_.loop);
  output_.account_sent(sink_->state());
  // The delay is over, so later commands need no extra lookup in would_pop().
  if (was_queued_ && !is_execution_paused() && !has_client_left()) was_queued_ = false;
  if (sink_->state().guesses_passwords) end_pause_after_guess(now);
  if (!logged_in_ && socket_) socket_bytes_ = queued_bytes(socket_->socket().descriptor());
  account_memory();  // TLS may have buffered a part of a record
  const bool must_log_in = !sink_->state().authenticated && !sink_->state().password_optional;
  if (must_log_in && now - anonymous_since_ms_ >= context_.options.login_timeout_ms) {
    VLOG(1) << "client " << name_in_log(state()) << " closed: authentication timed out";
    return close();
  }
  // The kernel of a client that has crashed would reject unsent replies, so only a slow one has
  // any. A stranger gets no more time for them.
  const bool delivering = logged_in_ && (output_.busy() || multiplexed_.buffered_output() != 0);
  const bool awaits_turn = queued_ || awaits_room_ || can_proceed();
  if ((input_ended_ && !delivering && !awaits_turn) || phase_ == Phase::kLingering) {
    const uint64_t patience_ms = delivering ? kLingerWithRepliesMs : kHalfClosedMs;
    if (now >= deadline_ms_ && now - output_.last_send_progress_ms() >= patience_ms) close();
    return;
  }
  if (output_.stalled(sink_->state()) || output_.exceeds_limit(*sink_)) return close_for_output();
  // A client that waits for the reply to a command (WAIT, SAVE, RAFT.MEMBERS ...) is not idle.
  const bool idle =
      sink_->state().outstanding == 0 && !blocked_ && !awaits_turn && !sink_->awaits_messages();
  const uint64_t quiet_ms = now - std::max(received_ms_, output_.last_send_progress_ms());
  const uint64_t idle_limit_s = context_.options.idle_timeout_s;
  if (idle_limit_s != 0 && idle && quiet_ms >= idle_limit_s * 1000) {
    VLOG(1) << "client " << name_in_log(state()) << " closed: idle for " << quiet_ms / 1000 << " s";
    return close();
  }
  if (quiet_ms >= kQuietMs && input_.size() == 0) trim();
}

void ClientConnection::mark_dirty() {
  if (dirty_slot_ != DirtyConnections::kNone || phase_ == Phase::kClosed) return;
  dirty_slot_ = context_.dirty.add(*this);
}

}  // namespace raftkv::server
