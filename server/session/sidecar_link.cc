#include "server/session/sidecar_link.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/parse_number.h"
#include "resp/sidecar_protocol.h"
#include "server/command/pubsub/handlers.h"
#include "server/replica/replica.h"
#include "server/session/blocked_command.h"

namespace raftkv::server {

namespace sidecar = resp::sidecar;
using sidecar::FrameKind;

namespace {

// Receipts may exceed --max_entry_bytes by twice this, which is less than an import may.
constexpr size_t kWindowBytesMax = kImportSlackBytes / 4;
constexpr size_t kAlwaysStoredReplyBytes = 256;

constexpr std::string_view kReplyNotStored =
    "-UNKNOWN the command was executed, but its reply was lost in a failover because it was too "
    "large to store; see --sessions_bytes_max and --max_entry_bytes\r\n";

std::string tracking_command(const Tracker& tracker) {
  std::vector<std::string_view> words = {"CLIENT", "TRACKING", "ON"};
  if (tracker.options.broadcast) words.emplace_back("BCAST");
  if (tracker.options.opt_in) words.emplace_back("OPTIN");
  if (tracker.options.opt_out) words.emplace_back("OPTOUT");
  if (tracker.options.no_loop) words.emplace_back("NOLOOP");
  for (const std::string& prefix : tracker.prefixes) words.insert(words.end(), {"PREFIX", prefix});
  return sidecar::encode_request(words);
}

// The settings are restored by ordinary commands, so that the ACL applies to them.
std::string settings_frame(const ClientState& client, bool caching_requested) {
  std::string commands;
  uint8_t count = 0;
  const auto add = [&](const auto&... words) {
    commands += sidecar::request_of(words...);
    ++count;
  };
  const bool resp3 = client.protocol == resp::Protocol::kResp3;
  if (resp3 || !client.name.empty()) add("HELLO", resp3 ? "3" : "2", "SETNAME", client.name);
  if (client.database != 0) add("SELECT", client.database);
  if (!client.library_name.empty()) add("CLIENT", "SETINFO", "LIB-NAME", client.library_name);
  if (!client.library_version.empty()) add("CLIENT", "SETINFO", "LIB-VER", client.library_version);
  if (client.no_evict) add("CLIENT", "NO-EVICT", "ON");
  if (client.no_touch) add("CLIENT", "NO-TOUCH", "ON");
  if (client.tracker != nullptr) {
    commands += tracking_command(*client.tracker);
    ++count;
    if (caching_requested) add("CLIENT", "CACHING", client.tracker->options.opt_in ? "YES" : "NO");
  }
  if (client.reply_mode == ReplyMode::kOff) add("CLIENT", "REPLY", "OFF");
  if (client.reply_mode == ReplyMode::kSkipNext) add("CLIENT", "REPLY", "SKIP");
  return sidecar::encode_frame(FrameKind::kSettings, commands, count);
}

// True for the commands that take over the connection, or whose effects no receipt can record.
bool needs_direct_connection(const CommandSpec& spec) {
  return spec.session == SessionOperation::kSync || spec.session == SessionOperation::kMigrate ||
         spec.session >= SessionOperation::kAddMember || spec.concerns_shards();
}

// The receipts of proxies that have probably crashed, because their renewal is overdue by a third.
size_t abandoned_receipt_bytes(const OnceTable& table, uint64_t now_us) {
  size_t bytes = 0;
  for (const OnceTable::SessionInfo& session : table.list(0, SIZE_MAX, now_us)) {
    const OnceTable::ProxySession proxy = *table.proxy_session(session.id);
    const uint64_t overdue_us = proxy.renewal_due_us + (proxy.renewal_due_us - session.used_us) / 3;
    if (proxy.key != 0 && now_us >= overdue_us) bytes += session.reply_bytes;
  }
  return bytes;
}

}  // namespace

SidecarLink::SidecarLink(SessionContext& context, Transaction& transaction, uint64_t key,
                         uint64_t connection)
    : context_(context),
      watches_(transaction.watches()),
      key_(key),
      connection_(connection),
      term_(context.replica.consensus().term()),
      checkpoints_(context, transaction, {key, connection}, term_) {
  context.replica.sidecar_links().attach({key, connection}, *this);
  context.replies.set_framer(*this);
  context.requester.receipts = this;
  context.client.standalone = context.client.proxied = true;
  // The client gets the rights of neither the proxy's user nor its certificate.
  context.replica.access().reset_login(context.client);
}

void SidecarLink::close() {
  // The session forgets its watches, tracking and subscriptions now, but the receipt of a paused
  // script must still report them.
  watched_at_close_ = (status() & sidecar::kWatching) != 0;
  pinned_ = (status() & (sidecar::kCaching | sidecar::kPinned)) != 0;
  context_.replica.sidecar_links().detach({key_, connection_}, *this);
}

size_t SidecarLink::memory() const {
  return window_bytes_ + window_.capacity() * sizeof(Unacknowledged) + settings_.capacity();
}

// --- requests ------------------------------------------------------------------------------------

bool SidecarLink::logs_messages() const {
  return checkpoints_.has(sidecar::kResumesSubscriptions) &&
         context_.replica.state().cluster_version() >= sidecar::kResumptionVersion;
}

std::optional<Execution> SidecarLink::begin_request(Args args) {
  const Replica& replica = context_.replica;
  // If this node leads again in a later term, another leader may have run these requests since.
  if (replica.consensus().term() != term_ || replica.state().shard().checks_slots()) {
    context_.close_unanswered();
  } else if (checkpoints_.is_resuming() && !replica.executor().is_ready_leader()) {
    if (replica.is_leader()) return context_.wait.begin(WaitReason::kWritable);
    context_.close_unanswered();
  } else if (announced_ == 0) {
    if (LinkCheckpoints::is_directive(args)) return restore(args);
    if (!follow_directive(args)) context_.close_unanswered();
  } else if (mode_ == Mode::kIgnoring || mode_ == Mode::kRefused) {
    --announced_;
  } else {
    executing_ = true;
  }
  return executing_ ? std::nullopt : std::optional(Execution::kDone);
}

Execution SidecarLink::end_request(Execution execution) {
  if (execution == Execution::kHangUp) {
    execution = context_.close_unanswered();
    context_.replies.add_text("");
  }
  executing_ = false;
  if (execution == Execution::kDone) --announced_;
  return execution;
}

Execution SidecarLink::restore(Args directive) {
  if (mode_ == Mode::kRefused) return Execution::kDone;
  if (mode_ != Mode::kReplaying) return context_.close_unanswered();
  const std::optional<Execution> execution = checkpoints_.restore(directive);
  if (!execution) mode_ = Mode::kRefused;
  return execution.value_or(Execution::kDone);
}

// False if the directive is malformed, or not allowed now.
bool SidecarLink::follow_directive(Args args) {
  std::array<uint64_t, 4> numbers{};
  for (size_t i = 1; i < args.size(); ++i) {
    if (i > numbers.size() || !parse_number(args[i], numbers[i - 1]) || numbers[i - 1] > INT64_MAX)
      return false;
  }
  if (mode_ == Mode::kReplaying || mode_ == Mode::kRefused) {
    if (!context_.replies.drained()) return false;
    if (args[0] == sidecar::kReplay) announced_ = numbers[0];
    if (args[0] == sidecar::kStart) start(numbers[0], numbers[1], numbers[2], numbers[3]);
    return args[0] == sidecar::kReplay || args[0] == sidecar::kStart;
  }
  const auto [session, acknowledged, first, count] = numbers;
  if (args[0] != sidecar::kSend || acknowledged > next_) return false;
  session_ = session;
  acknowledge(acknowledged);
  announced_ = count;
  mode_ = first == next_ ? Mode::kServing : Mode::kIgnoring;
  return true;
}

void SidecarLink::start(uint64_t number, uint64_t status, uint64_t blocked_ms, uint64_t features) {
  if (mode_ == Mode::kRefused ||
      !checkpoints_.start(features, (status & sidecar::kWatching) != 0)) {
    // The reason may be a write that is not committed yet.
    context_.replies.add_frames(sidecar::encode_frame(FrameKind::kRefused),
                                {.batch = context_.replica.batches().newest()});
    context_.close_unanswered();
    return;
  }
  mode_ = Mode::kServing;
  next_ = acknowledged_ = number;
  blocked_ms_ = blocked_ms;
  settings_ = settings_frame(context_.client, context_.client.caching_requested);
  settings_expire_ = true;
  // The keys were not tracked between the two links.
  if ((status & sidecar::kCaching) != 0)
    context_.replies.add_frames(sidecar::encode_frame(FrameKind::kPush, sidecar::kInvalidateAll));
  if ((status & sidecar::kMultiFailed) != 0) context_.multi.set_failed();
  if (number != 0) context_.replies.set_last_write_index(context_.replica.consensus().last_index());
}

void SidecarLink::acknowledge(uint64_t number) {
  acknowledged_ = std::max(acknowledged_, number);
  const auto kept = static_cast<ptrdiff_t>(std::min(window_.size(), next_ - acknowledged_));
  for (const Unacknowledged& reply : std::span(window_.begin(), window_.end() - kept))
    window_bytes_ -= reply.bytes;
  window_.erase(window_.begin(), window_.end() - kept);
}

std::optional<Execution> SidecarLink::intercept(const Verdict& verdict, Args args) {
  const CommandSpec& spec = *verdict.spec;
  if (needs_direct_connection(spec)) {
    return context_.refuse(
        fmt::format("ERR '{}' cannot run through the sidecar proxy; connect to a node instead",
                    CommandTable::instance().full_name(spec)),
        &spec);
  }
  const auto credentials = spec.credentials != nullptr ? spec.credentials(args) : std::nullopt;
  if (context_.multi.active() && (spec.flags & kNotQueuedInMulti) == 0) {
    // To restore such a login, the receipt of EXEC would have to contain the password.
    pinned_ |= credentials.has_value();
    // The proxy learns of subscriptions only from the replies to their own commands.
    pinned_ |= changes_subscriptions(spec) && checkpoints_.has(sidecar::kResumesSubscriptions);
    return std::nullopt;
  }
  if (credentials) {
    const auto& [user, password] = *credentials;
    login_ =
        sidecar::encode_frame(FrameKind::kLogin, sidecar::request_of("AUTH", user, password), 1);
  }
  // Commands such as CONFIG GET and ACL GENPASS may reply with secrets.
  is_private_ = spec.local != nullptr && spec.group == std::string_view("server");
  checkpoints_.begin_command(spec);
  const bool is_exec = (spec.flags & kEndsMulti) != 0;
  if (is_exec && logs_messages() && context_.multi.any(is_publish))
    context_.multi.add_needs(kNeedsData | kNeedsLoaded | kNeedsDisk);
  const Needs needs = is_exec ? context_.multi.needs() : verdict.needs;
  const bool writes = (needs & kNeedsDisk) != 0 || (is_publish(spec) && logs_messages());
  if (!writes || acknowledged_ + window_.size() == next_) return std::nullopt;
  // The write cannot simply wait, because the acknowledgement would arrive behind it.
  mode_ = Mode::kIgnoring;
  context_.wait.end();
  context_.replies.add_frames(sidecar::encode_frame(FrameKind::kResend));
  return Execution::kDone;
}

void SidecarLink::on_blocked(BlockedCommand& command, Gate gate) {
  command.shorten_timeout(blocked_ms_);
  // XREAD has resolved "$", which a new leader must not do again.
  const bool reads = !context_.client.last_command->is_write();
  const std::string request = reads ? sidecar::encode_request(command.args()) : "";
  context_.replies.add_frames(sidecar::encode_frame(FrameKind::kBlocked, request), gate);
}

void SidecarLink::on_reset() {
  login_ = sidecar::encode_frame(FrameKind::kLogin);
  pinned_ = false;
  checkpoints_.on_reset();
}

void SidecarLink::on_protocol_error(std::string_view error) {
  context_.close_unanswered();
  if (mode_ != Mode::kServing || announced_ == 0) return;
  executing_ = true;
  context_.replies.add_error(error);
}

// --- replies -------------------------------------------------------------------------------------

// The reply to EXEC is made before the transaction ends.
bool SidecarLink::stays_in_multi() const {
  return context_.multi.active() && (context_.client.last_command->flags & kEndsMulti) == 0;
}

uint8_t SidecarLink::status() const {
  const ClientState& client = context_.client;
  const bool in_multi = stays_in_multi();
  const bool ends_multi = context_.multi.active() && !in_multi;
  const bool watches = watched_at_close_ || !watches_.empty() || watches_.broken();
  const bool tracks = client.tracker != nullptr;
  // Redirected invalidations are addressed to the client ID, which ends with the link.
  const bool needs_link =
      checkpoints_.has(sidecar::kResumesSubscriptions)
          ? client.subscriber->names(ChannelKind::kChannel).contains("__redis__:invalidate")
          : client.subscriber->subscribed_to_any();
  const bool listens =
      client.monitors || needs_link || (tracks && client.tracker->options.redirect != 0);
  uint8_t status = 0;
  if (in_multi) status |= sidecar::kInMulti;
  if (in_multi && context_.multi.failed()) status |= sidecar::kMultiFailed;
  if (watches && !ends_multi) status |= sidecar::kWatching;
  if (tracks && client.protocol == resp::Protocol::kResp3) status |= sidecar::kCaching;
  if (client.reply_mode != ReplyMode::kOn) status |= sidecar::kSilent;
  if (pinned_ || listens) status |= sidecar::kPinned;
  // Only the client's own command, such as QUIT, ends its connection to the proxy.
  if (executing_ && client.close_after_reply) status |= sidecar::kClosing;
  if (stored_end_ > acknowledged_) status |= sidecar::kStored;
  return status;
}

// Returns a frame if the current command has changed the connection's settings.
std::string SidecarLink::changed_settings() const {
  const ClientState& client = context_.client;
  const bool is_data = client.last_command != nullptr && client.last_command->is_data();
  if ((is_data && !settings_expire_) || stays_in_multi()) return {};
  std::string frame = settings_frame(client, client.caching_requested && !context_.multi.active());
  if (frame == settings_) frame.clear();
  return frame;
}

std::optional<std::string> SidecarLink::frame_reply(const resp::ReplyBuffer& reply, bool silent,
                                                    Gate gate) {
  std::string login = std::exchange(login_, {});
  const bool is_private = std::exchange(is_private_, false) || !login.empty();
  if (mode_ != Mode::kServing) {
    check_replayed(reply.front());
    return std::nullopt;
  }
  const size_t size = silent ? 0 : reply.size();
  std::string head = changed_settings();
  if (!head.empty()) settings_ = head;
  settings_expire_ =
      context_.client.caching_requested || context_.client.reply_mode == ReplyMode::kSkipNext;
  const bool failed = reply.front().starts_with('-');
  if (!failed) head += login;
  // In a receipt, a checkpoint would skip the messages that were lost with the link.
  const std::string checkpoint = checkpoints_.frames_for_reply(failed, gate);
  head += checkpoint;
  head += sidecar::frame_header(FrameKind::kReply, size, status());

  blocked_ms_ = 0;
  const bool stored = ++next_ == stored_end_;
  const size_t bytes = head.size() + size + (stored ? OnceTable::kReceiptBytes : 0);
  window_bytes_ += bytes;
  if (is_private || !checkpoint.empty() || window_bytes_ > window_bytes_max()) {
    window_.clear();
    window_bytes_ = 0;
  } else {
    window_.push_back({bytes, stored ? "" : head + (silent ? "" : reply.str())});
  }
  return head;
}

// An error within MULTI needs no handling, because it makes EXEC fail.
void SidecarLink::check_replayed(std::string_view reply) {
  if (reply.starts_with("-BUSY ") || reply.starts_with("-LOADING ")) {
    context_.close_unanswered();
  } else if (reply.starts_with('-') && !context_.multi.active()) {
    mode_ = Mode::kRefused;
  }
}

// --- receipts ------------------------------------------------------------------------------------

size_t SidecarLink::receipt_bytes_max() const {
  return std::min<size_t>(context_.replica.state().once().bytes_max(),
                          context_.replica.memory().receipt_bytes_max());
}

// When memory is short, each connection has one write in flight at a time.
size_t SidecarLink::window_bytes_max() const {
  const Replica& replica = context_.replica;
  if (replica.state().once().receipt_bytes() > receipt_bytes_max() / 2) return 0;
  return std::min<size_t>(replica.options().once.reply_bytes_max, kWindowBytesMax);
}

void SidecarLink::write_receipt(Item& item) {
  const auto session = context_.replica.state().once().proxy_session(session_);
  if (!session || session->key != key_ || acknowledged_ + window_.size() != next_)
    return item.stop("CLUSTERDOWN the sidecar proxy must attach again");
  const uint64_t first = std::max(acknowledged_, stored_end_);
  std::string frames;
  for (const Unacknowledged& reply : std::span(window_).subspan(first - acknowledged_))
    frames += reply.frames;
  // XREADGROUP may create its consumer and then block. To repeat that is harmless.
  const bool answered = (context_.client.last_command->flags & kBlocking) == 0 ||
                        !BlockedCommand::found_nothing(item);
  if (answered) frames += reply_for_receipt(item);
  if (item.stopped()) return;
  const uint64_t end = next_ + (answered ? 1 : 0);
  if (!item.log_proxy_record({.session = session_,
                              .connection = connection_,
                              .acknowledged = acknowledged_,
                              .first = first,
                              .end = end,
                              .frames = frames})) {
    return item.stop(
        "OOM the replies stored for sidecar proxies have reached --sessions_bytes_max; increase "
        "the limit on every node. No changes were made");
  }
  stored_end_ = end;
}

// Large replies leave a quarter of the memory to small ones, so that they cannot stop all writes.
std::string SidecarLink::reply_for_receipt(Item& item) const {
  const Replica& replica = context_.replica;
  const bool silent = context_.replies.silent();
  const std::string settings = changed_settings();
  const size_t size = settings.size() + (silent ? 0 : item.reply().size());
  // The ceiling has been checked already, so a large reply must not add to the entry's charge.
  const size_t entry_bytes = item.records().size() + size - std::min(size, kWindowBytesMax);
  const bool fits_entry =
      entry_bytes <= replica.options().command_bytes_max &&
      (size <= kWindowBytesMax || replica.memory().charge_for_entry(entry_bytes) == 0);
  const OnceTable& table = replica.state().once();
  const size_t bytes_max = receipt_bytes_max() / 4 * 3;
  const bool fits_table = table.receipt_bytes() + size <= bytes_max;
  const bool fits = size <= kAlwaysStoredReplyBytes || (fits_entry && fits_table);
  // Back-pressure: this error undoes the write and ends the link, and the proxy retries. The write
  // must not wait for abandoned receipts, which expire only after its timeout.
  if (!fits && fits_entry && size <= receipt_bytes_max() / 2 &&
      abandoned_receipt_bytes(table, item.time_us()) + size <= bytes_max)
    item.stop("CLUSTERDOWN other receipts must be acknowledged first");
  const uint8_t detail = status() | sidecar::kStored;
  if (!fits) {
    return sidecar::encode_frame(FrameKind::kReply, silent ? "" : kReplyNotStored,
                                 settings.empty() ? detail : detail | sidecar::kPinned);
  }
  return settings +
         sidecar::encode_frame(FrameKind::kReply, silent ? "" : item.reply().str(), detail);
}

}  // namespace raftkv::server
