#include "server/net/client_connection.h"

#include <glog/logging.h>
#include <time.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/prefetch.h"
#include "resp/peek_keys.h"
#include "server/command/args/local_text.h"

namespace raftkv::server {
namespace {

// An incomplete request up to this size is copied to the shared buffer before more of it is read. A
// longer one grows in the connection's own buffer.
constexpr size_t kJoinBytesMax = size_t{16} << 10;
static_assert(kJoinBytesMax < ConnectionContext::kReadBufferBytes / 2);
// A connection reads about so much in one turn at most, so that the others get their share.
constexpr size_t kTurnBytesMax = size_t{1} << 20;
// The limit once the turn's time is over. It is not 0, because sockets are reported in the same
// order in each turn, and the last ones would never be read.
constexpr size_t kLateTurnBytesMax = size_t{16} << 10;
// For connections that have not logged in: one read, and what is parsed for all of them in a turn.
// Each also counts with kLoginOverheadBytes, for its system calls.
constexpr size_t kLoginReadBytes = size_t{4} << 10;
constexpr size_t kLoginTurnBytes = size_t{32} << 10;
constexpr size_t kLoginOverheadBytes = 128;
// Commands that need no data, such as INFO, run at once. So a pipeline of them could take any time.
constexpr uint64_t kTurnMs = 5;
// An empty input buffer up to this size is kept until the client has sent nothing for a while.
constexpr size_t kKeptInputBytes = size_t{64} << 10;
// With so many bytes of unsent replies, the commands of a client that has not logged in wait.
constexpr size_t kUnauthenticatedOutputBytes = size_t{16} << 10;
// A client that has closed its sending side is disconnected after this time, unless it still takes
// bytes of its replies. The time is short because a client that crashed looks the same.
constexpr uint64_t kHalfClosedMs = 1000;
constexpr uint64_t kLingerMs = 1000;
constexpr uint64_t kQuietMs = 2000;
// A large request waits for memory until no other one has ended for this time.
constexpr uint64_t kMemoryWaitMs = 1000;
// Then none waits for this time, or stalled clients could delay each large request.
constexpr uint64_t kNoMemoryWaitMs = 30'000;
constexpr uint64_t kShortageMs = 10'000;

resp::ParserLimits parser_limits(const ClientOptions& options) {
  resp::ParserLimits limits;
  limits.request_bytes_max = options.query_buffer_bytes_max;
  if (options.buffer_bytes_max == 0) return limits;
  // A command that needs no data, such as ECHO, takes some times its size, without a ceiling.
  const size_t share = std::max(options.buffer_bytes_max / 4, options.request_bytes_min);
  limits.request_bytes_max = std::min({limits.request_bytes_max, options.buffer_bytes_max, share});
  const auto views = static_cast<int64_t>(options.buffer_bytes_max / sizeof(std::string_view));
  limits.args_max = std::min(limits.args_max, views / 2);
  return limits;
}

// By the address of the client itself, also if another node passes it on.
uint64_t source_of_client(const ClientState& client) {
  const auto address = numeric_address(std::string(split_address(client.address).host), 0);
  return address ? source_of(*address) : 0;
}

// In a large dataset each lookup waits for memory, but a group of prefetches waits only once.
constexpr size_t kPrefetchedKeys = 16;
void prefetch_keys(const RequestSink& sink, std::string_view input) {
  std::string_view keys[kPrefetchedKeys];
  const size_t count = resp::peek_keys(input, keys);
  if (count > 1) sink.prefetch_keys({keys, count});
}

// Asked after each command. The exact clock would take longer than some commands.
uint64_t coarse_clock_ms() {
  timespec time{};
  clock_gettime(CLOCK_MONOTONIC_COARSE, &time);
  return static_cast<uint64_t>(time.tv_sec) * 1000 +
         static_cast<uint64_t>(time.tv_nsec) / 1'000'000;
}

}  // namespace

bool ConnectionContext::turn_is_over() {
  const uint64_t now_ms = coarse_clock_ms();
  if (std::exchange(timed_turn, turn) != turn) turn_began_ms = now_ms;
  return now_ms - turn_began_ms >= kTurnMs;
}

void ConnectionContext::note_shortage() {
  LOG_EVERY_T(WARNING, 10) << "the system has refused memory, so clients get only a quarter of "
                           << "maxmemory-clients; lower maxmemory, or give this node more memory";
  shortage_until_ms = uv_now(loop) + kShortageMs;
}

size_t ConnectionContext::buffer_limit() const {
  return options.buffer_bytes_max / (uv_now(loop) < shortage_until_ms ? 4 : 1);
}

void DirtyConnections::drop_front(size_t count) {
  slots_.erase(slots_.begin(), slots_.begin() + static_cast<ptrdiff_t>(count));
  for (size_t slot = 0; slot < slots_.size(); ++slot) {
    if (slots_[slot] != nullptr) slots_[slot]->moved_to_slot(slot);
  }
}

ClientConnection::ClientConnection(ConnectionContext& context, uint64_t id)
    : context_(context),
      id_(id),
      parser_(parser_limits(context.options)),
      stream_(context.loop, *this),
      writer_(stream_) {}

int ClientConnection::accept(ListeningSocket& listener) {
  const int error = stream_.accept(listener);
  if (error == 0) stream_.set_tcp_options(context_.options.keepalive_s);
  return error;
}

int ClientConnection::open(OpenSocket& socket, ClientRoute route) {
  route_ = route;
  return stream_.attach(socket);
}

void ClientConnection::refuse(std::string_view reply) {
  const ByteStream::Piece piece = ByteStream::piece(reply);
  stream_.try_write({&piece, 1});
}

ClientState ClientConnection::describe() const {
  ClientState state;
  state.id = id_;
  state.address = format_address(stream_.remote_end());
  state.local_address = format_address(stream_.local_end());
  state.fd = stream_.descriptor();
  return state;
}

void ClientConnection::start(RequestSink* sink) {
  CHECK(sink_ == nullptr && sink != nullptr);
  sink_ = sink;
  started_ms_ = active_ms_ = uv_now(context_.loop);
  logged_in_ = sink->state().authenticated;
  if (!logged_in_) context_.not_logged_in.push(*this, source_of_client(sink->state()));
  stream_.set_reading(true);
}

void ClientConnection::prefetch() const {
  prefetch_object(*this);
  sink_->prefetch();
}

// --- input ------------------------------------------------------------------------------------

std::span<char> ClientConnection::space() {
  const std::span<char> shared(context_.read_buffer.get(), ConnectionContext::kReadBufferBytes);
  if (phase_ != Phase::kOpen) return shared.first(std::min(shared.size(), read_allowance()));
  prefetch();  // while the system call reads
  if (stopped() && !reads_ahead()) {
    // Reading stops here, and not already when the command began to wait: most waits end before the
    // client sends more, and stopping and starting costs two system calls.
    stream_.set_reading(false);
    return {};
  }
  const size_t allowance = read_allowance();
  if (allowance == 0) return {};  // reading goes on in the next turn
  std::span<char> room;
  if (reads_into_shared()) {
    if (!input_.empty()) std::memcpy(shared.data(), input_.view().data(), input_.size());
    room = shared.subspan(input_.size());
  } else {
    // The last bytes of a large request must not double its buffer.
    const size_t needed = std::max<size_t>(parser_.bytes_needed(), 1);
    const size_t next =
        input_.growth_for(needed) == 0 ? needed : input_.room_for(needed, kJoinBytesMax);
    room = own_space(logged_in_ ? next : allowance);
  }
  return room.first(std::min(room.size(), allowance));
}

// Empty while the buffer can't grow, because the large requests of others take the memory. If those
// make no progress, the end of the turn evicts the largest client, which may be this one.
std::span<char> ClientConnection::own_space(size_t bytes) {
  const size_t capacity = input_.growth_for(bytes);
  if (capacity <= kKeptInputBytes) return input_.prepare(bytes);
  // All that is announced counts at once. Otherwise many half-received requests could block each
  // other.
  const size_t whole = std::max(capacity, input_.size() + parser_.bytes_needed());
  if (!admit_input(whole - std::min(whole, input_.capacity()))) return {};
  const std::span<char> room = input_.prepare(bytes);
  wanted_ = whole - capacity;
  account_memory();
  return room;
}

bool ClientConnection::admit_input(size_t more) {
  const size_t limit = context_.buffer_limit();
  if (limit == 0 || (waits_since_ms_ == 0 && more <= wanted_)) return true;
  // The last quarter is left for replies and small requests.
  if (context_.memory.buffers - wanted_ + more > limit - limit / 4) {
    const uint64_t now = uv_now(context_.loop);
    if (waits_since_ms_ == 0) waits_since_ms_ = now;
    if (now >= context_.no_wait_until_ms) {
      if (now - std::max(waits_since_ms_, context_.input_freed_ms) < kMemoryWaitMs) return false;
      context_.no_wait_until_ms = now + kNoMemoryWaitMs;
    }
    wanted_ = more;
    account_memory();
    need_attention();
    if (context_.memory.buffers > limit) return false;
  }
  waits_since_ms_ = 0;
  return true;
}

// How many more bytes this connection may read in this turn.
size_t ClientConnection::read_allowance() {
  if (std::exchange(turn_, context_.turn) != context_.turn) turn_bytes_ = 0;
  size_t limit = kTurnBytesMax;
  if (!logged_in_) {
    limit = kLoginReadBytes;
  } else if (context_.turn_is_over()) {
    // The bytes of a long argument are not parsed, so they cost little.
    limit = std::clamp(parser_.bytes_needed(), kLateTurnBytesMax, kTurnBytesMax);
  }
  return limit - std::min(limit, turn_bytes_);
}

bool ClientConnection::reads_into_shared() const {
  return logged_in_ && !stopped() && input_.size() <= kJoinBytesMax;
}

void ClientConnection::on_received(size_t bytes) {
  ++context_.stats->socket_reads;
  context_.stats->input_bytes += bytes;
  sink_->state().total_input_bytes += bytes;
  active_ms_ = uv_now(context_.loop);
  turn_bytes_ += bytes;
  if (phase_ != Phase::kOpen || killed_) return;
  if (sink_->state().close_after_reply) return no_more_requests();
  if (reads_into_shared()) {
    return execute_from({context_.read_buffer.get(), input_.size() + bytes}, true);
  }
  input_.commit(bytes);
  if (!logged_in_) {
    held_ = true;
    need_attention();
  }
  if (!stopped()) return execute_from(input_.view(), false);
  sink_->state().input_bytes = input_.size();
}

void ClientConnection::on_input_end(int status) {
  if (status != UV_EOF || phase_ != Phase::kOpen) return close();
  // Received requests are still answered: the client may have closed only its sending side.
  input_over_ = true;
  deadline_ms_ = uv_now(context_.loop) + kHalfClosedMs;
  if (sink_->awaits_element()) return close();
  if (!stopped()) no_more_requests();
  if (over() && sink_->output().empty() && !writer_.busy()) close();
}

// --- requests ---------------------------------------------------------------------------------

// `input` is a suffix of input_. Or, if `shared`, it is in the shared buffer and begins with a copy
// of input_.
void ClientConnection::execute_from(std::string_view input, bool shared) {
  // Each connection may execute one command in each turn, so none waits for ever. One that has not
  // logged in executes all of its short input, so that it goes to the end of the attention list.
  bool turn_over = false;
  for (size_t executed = 0; !turn_over && execute_next(input); ++executed) {
    turn_over = logged_in_ && context_.turn_is_over();
    if (executed % kPrefetchedKeys == 0 && !input.empty()) prefetch_keys(*sink_, input);
  }
  held_ |= turn_over && !input.empty();
  keep(input, shared);
  sink_->state().input_bytes = input_.size();
  account_memory();
  if (turn_over || !sink_->output().empty() || phase_ != Phase::kOpen) need_attention();
  if (!stopped() && input_.size() > context_.options.query_buffer_bytes_max) {
    LOG(WARNING) << "client " << name() << " closed: its request takes more than "
                 << context_.options.query_buffer_bytes_max << " bytes (client-query-buffer-limit)";
    ++context_.stats->query_limit_disconnections;
    kill();
  }
}

// Executes the first request of `input` and removes it. False if no other one can be executed now.
bool ClientConnection::execute_next(std::string_view& input) {
  if (input.empty()) return false;
  if (held_back()) {
    held_ = true;
    return false;
  }
  parser_.set_unauthenticated(!sink_->state().authenticated);
  const resp::ParseStatus status = parser_.parse(input);
  if (!logged_in_) context_.login_bytes += parser_.consumed();
  switch (status) {
    case resp::ParseStatus::kNeedMore:
      return false;
    case resp::ParseStatus::kEmpty:
      input.remove_prefix(parser_.consumed());
      return true;
    case resp::ParseStatus::kError:
      input.remove_prefix(input.size());
      if (parser_.too_large()) ++context_.stats->query_limit_disconnections;
      sink_->protocol_error(parser_.error());
      no_more_requests();
      return false;
    case resp::ParseStatus::kRequest:
      break;
  }
  const size_t outstanding = sink_->state().outstanding;
  const Execution execution = sink_->execute(parser_.args());
  asked_later_ += std::max(sink_->state().outstanding, outstanding) - outstanding;
  if (execution == Execution::kWait) {
    // The request stays in the input, and is parsed again after may_resume().
    blocked_ = true;
    return false;
  }
  if (execution == Execution::kHangUp) hang_up();
  if (!logged_in_) note_login();
  if (asked_ns_ == 0 && sink_->state().outstanding != 0) {
    asked_ns_ = uv_hrtime();
    asked_later_ = 0;
  }
  input.remove_prefix(parser_.consumed());
  if (sink_->state().close_after_reply) no_more_requests();
  return phase_ == Phase::kOpen && !killed_;
}

void ClientConnection::note_login() {
  logged_in_ = sink_->state().authenticated;
  if (logged_in_) context_.not_logged_in.remove(*this);
}

// A web page can make its reader's browser send an HTTP request to any address that the browser
// reaches, with commands in its body. The session recognizes the first lines of such a request.
void ClientConnection::hang_up() {
  LOG_EVERY_T(WARNING, 60) << "client " << name()
                           << " closed: it speaks HTTP. A web page may have tried to send commands "
                              "to this node through somebody's browser";
  hung_up_ = true;
  kill();
}

// Keeps the input that is not executed yet.
void ClientConnection::keep(std::string_view input, bool shared) {
  if (phase_ != Phase::kOpen) {
    input_.reset();
    return;
  }
  if (shared) {
    input_.consume(input_.size());
    input_.append(input);
  } else {
    input_.consume(input_.size() - input.size());
  }
  if (!input_.empty() || input_.capacity() <= kKeptInputBytes) return;
  input_.reset();
  wanted_ = 0;
  context_.input_freed_ms = uv_now(context_.loop);
}

bool ClientConnection::can_proceed() const {
  if (phase_ != Phase::kOpen || killed_ || sink_->state().close_after_reply) return false;
  if (!blocked_) return held_ && !held_back();
  return resume_ && !output_full();
}

void ClientConnection::proceed() {
  if (!can_proceed()) return;
  if (!logged_in_) {
    if (context_.login_bytes >= kLoginTurnBytes) return;
    context_.login_bytes += kLoginOverheadBytes;
  }
  blocked_ = resume_ = held_ = false;
  execute_from(input_.view(), false);
  if (input_over_ && sink_->awaits_element()) return close();
  if (phase_ != Phase::kOpen || stopped()) return;
  if (input_over_) {
    no_more_requests();
  } else {
    stream_.set_reading(true);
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
  stream_.set_reading(false);
  need_attention();
}

void ClientConnection::send_off() {
  if (phase_ != Phase::kOpen) return;
  sink_->send_off();
  if (sink_->state().close_after_reply) no_more_requests();
}

bool ClientConnection::held_back() const {
  return sink_->state().outstanding >= context_.options.outstanding_commands_max || output_full();
}

bool ClientConnection::output_full() const {
  const size_t bytes = unsent_bytes();
  return bytes >= context_.options.output_bytes_soft ||
         (bytes >= kUnauthenticatedOutputBytes && !sink_->state().authenticated);
}

bool ClientConnection::reads_ahead() const {
  // Otherwise a client without the password could fill a whole query buffer on each connection.
  if (!sink_->state().authenticated) return false;
  return (output_full() || sink_->may_wait_for_ever()) &&
         input_.size() < context_.options.query_buffer_bytes_max;
}

void ClientConnection::may_resume() {
  resume_ = true;
  need_attention();
}

// --- memory -----------------------------------------------------------------------------------

size_t ClientConnection::unsent_bytes() const {
  return sink_->held_bytes() + sink_->output().size() + writer_.unsent();
}

void ClientConnection::account_memory() {
  const size_t input =
      input_.capacity() + wanted_ + parser_.args().capacity() * sizeof(std::string_view);
  const size_t unsent = unsent_bytes();
  set_memory({input + sink_->buffer_bytes() + writer_.buffer_bytes(),
              unsent == 0 ? 0 : std::max(unsent, memory_.unsent)});
}

void ClientConnection::trim() {
  if (input_.empty()) {
    input_.reset();
    parser_ = resp::RequestParser(parser_limits(context_.options));
  }
  if (sink_->output().empty()) sink_->output().reset();
  sink_->rest();
  account_memory();
}

void ClientConnection::set_memory(ClientMemory memory) {
  context_.memory.buffers += memory.buffers - memory_.buffers;
  context_.memory.unsent += memory.unsent - memory_.unsent;
  memory_ = memory;
}

// One PUBLISH may fill any number of buffers before the turn ends and evicts the largest clients.
// The margin lets small messages pass until then.
bool ClientConnection::reserve(size_t bytes) {
  const size_t limit = context_.buffer_limit();
  if (limit == 0) return true;
  if (context_.memory.buffers + bytes > limit + limit / 4) {
    ++context_.stats->evicted_clients;
    return false;
  }
  set_memory({memory_.buffers + bytes, memory_.unsent});
  return true;
}

// --- output and the end -----------------------------------------------------------------------

void ClientConnection::write_replies() {
  context_.attention.remove(std::exchange(attention_slot_, DirtyConnections::kNone));
  // The output may have messages from after the moment in which its user lost the right to them.
  const bool gets_pushes = sink_->awaits_messages() || sink_->state().tracker != nullptr;
  if (hung_up_ || (killed_ && gets_pushes)) return close();
  if (sink_->overrun()) {
    LOG_EVERY_T(WARNING, 1) << "client " << name()
                            << " closed: it reads its messages too slowly, or all clients "
                            << "together have no memory left for them (maxmemory-clients)";
    return close_for_output();
  }
  if (exceeds_output_limit()) return close_for_output();
  if (!blocked_) resume_ = false;
  resp::ReplyBuffer& output = sink_->output();
  if (!output.empty() && !writer_.busy()) {
    taken_ms_ = active_ms_ = uv_now(context_.loop);
    if (writer_.write(output) != 0) return close();
    account_sent();
  }
  if (output.empty()) time_reply();
  sink_->state().output_bytes = output.size() + writer_.unsent() + stream_.encrypted_bytes();
  account_memory();
  if (killed_) return close();
  if (over() && output.empty() && !writer_.busy()) return finish();
  if (can_proceed()) return need_attention();
  if (phase_ == Phase::kOpen && stopped() && reads_ahead()) stream_.set_reading(true);
}

// One command of a connection is timed at a time, so a pipeline does not read the clock for each
// command. Replies come in order: that command is answered when only later ones are outstanding.
void ClientConnection::time_reply() {
  if (asked_ns_ == 0 || sink_->state().outstanding > asked_later_) return;
  context_.reply_times.add((uv_hrtime() - std::exchange(asked_ns_, 0)) / 1000);
}

void ClientConnection::on_written(int status) {
  if (writer_.written(status) != 0) return close();
  if (writer_.busy()) return;
  account_sent();
  need_attention();
}

void ClientConnection::account_sent() {
  const uint64_t sent = writer_.sent();
  if (sent == accounted_) return;
  taken_ms_ = active_ms_ = uv_now(context_.loop);
  ++context_.stats->socket_writes;
  context_.stats->output_bytes += sent - accounted_;
  sink_->state().total_output_bytes += sent - accounted_;
  accounted_ = sent;
}

// Whether the client has left too many bytes of replies unread for too long. Replies that were not
// offered to the socket yet do not count.
bool ClientConnection::takes_nothing() const {
  const ClientOptions& options = context_.options;
  const uint64_t quiet_ms = uv_now(context_.loop) - taken_ms_;
  const bool scarce = context_.output_is_scarce && !sink_->state().no_evict;
  const size_t limit = scarce ? options.output_bytes_soft : options.output_bytes_hard;
  if (writer_.unsent() <= limit || quiet_ms < options.output_patience_ms) return false;
  LOG(WARNING) << "client " << name() << " closed: for " << quiet_ms / 1000
               << " s it has read nothing of " << writer_.unsent()
               << " bytes of replies, more than " << limit
               << (scarce ? ", and memory is short" : " (client-output-hard-bytes)");
  return true;
}

// Redis's client-output-buffer-limit. Also keeps the time since the soft limit was reached.
bool ClientConnection::exceeds_output_limit() {
  const OutputLimits& limits = context_.options.output_limits;
  const OutputLimit& limit = sink_->awaits_messages() ? *limits.pubsub : *limits.normal;
  const size_t bytes = sink_->output().size() + writer_.unsent();
  const uint64_t now = uv_now(context_.loop);
  const bool above_soft = limit.soft_bytes != 0 && bytes >= limit.soft_bytes;
  if (!above_soft || above_soft_ms_ == 0) above_soft_ms_ = above_soft ? now : 0;
  const bool exceeds = (limit.hard_bytes != 0 && bytes >= limit.hard_bytes) ||
                       (above_soft && (now - above_soft_ms_) / 1000 > limit.soft_s);
  LOG_IF(WARNING, exceeds) << "client " << name() << " closed: it has not read " << bytes
                           << " bytes (client-output-buffer-limit)";
  return exceeds;
}

void ClientConnection::close_for_output() {
  ++context_.stats->output_limit_disconnections;
  close();
}

bool ClientConnection::over() const {
  return sink_->finished() || (phase_ == Phase::kDraining && sink_->state().outstanding == 0);
}

// Everything is answered and sent.
void ClientConnection::finish() {
  if (phase_ == Phase::kLingering) return;
  if (input_over_ || !linger_) return close();
  phase_ = Phase::kLingering;
  sink_->stop_listening();
  deadline_ms_ = uv_now(context_.loop) + kLingerMs;
  stream_.end_output();
  // Without a login the input stays in the socket: even dropping it would take time.
  stream_.set_reading(logged_in_);
}

void ClientConnection::kill() {
  killed_ = true;
  if (sink_ != nullptr) sink_->stop_blocking();
  need_attention();
}

void ClientConnection::close() {
  if (phase_ == Phase::kClosed) return;
  phase_ = Phase::kClosed;
  set_memory({});
  if (attention_slot_ != DirtyConnections::kNone) context_.attention.remove(attention_slot_);
  if (!logged_in_) context_.not_logged_in.remove(*this);
  if (sink_ != nullptr) std::exchange(sink_, nullptr)->close();
  // The side that ends a connection first keeps its port for a minute (TIME_WAIT), unless it gets a
  // reset. A node that passes on many short connections would have no port left. Linux lets that
  // node still read the bytes that it has acknowledged.
  const bool frees_port = route_ == ClientRoute::kRelayed && input_over_ && stream_.delivered();
  if (writer_.busy() || frees_port) {
    stream_.reset();
  } else {
    stream_.close();
  }
  context_.on_closing(*this);
}

void ClientConnection::housekeep() {
  const uint64_t now = uv_now(context_.loop);
  account_sent();
  const bool must_log_in = !logged_in_ && !sink_->state().password_optional;
  if (must_log_in && now - started_ms_ >= context_.options.login_timeout_ms) {
    VLOG(1) << "client " << name() << " closed: it has not logged in";
    return close();
  }
  if (input_over_ || phase_ == Phase::kLingering) {
    // A client that still takes bytes of its replies has not crashed.
    if (now >= deadline_ms_ && now - taken_ms_ >= kHalfClosedMs) close();
    return;
  }
  if (takes_nothing() || exceeds_output_limit()) return close_for_output();
  // A client that waits for the reply to a command (WAIT, SAVE, RAFT.MEMBERS ...) is not idle.
  const bool idle = sink_->state().outstanding == 0 && !blocked_ && !sink_->awaits_messages();
  const uint64_t idle_limit_s = context_.options.idle_timeout_s;
  if (idle_limit_s != 0 && idle && now - active_ms_ >= idle_limit_s * 1000) {
    VLOG(1) << "client " << name() << " closed: idle for " << (now - active_ms_) / 1000 << " s";
    return close();
  }
  if (now - active_ms_ >= kQuietMs && input_.empty()) trim();
}

void ClientConnection::need_attention() {
  if (attention_slot_ != DirtyConnections::kNone || phase_ == Phase::kClosed) return;
  attention_slot_ = context_.attention.add(*this);
}

std::string ClientConnection::name() const {
  return "id=" + std::to_string(id_) + " addr=" + sink_->state().address;
}

}  // namespace raftkv::server
