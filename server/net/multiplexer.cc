#include "server/net/multiplexer.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/check.h"
#include "base/wire.h"

namespace raftkv::server {
namespace {

// The most data in one record. Streams with more take turns.
constexpr size_t kDataRecordBytesMax = size_t{128} << 10;
constexpr size_t kShortWriteBytes = size_t{16} << 10;
// The most credit for Owner::expected_bytes().
constexpr size_t kExpectedBytesMax = size_t{1} << 20;
// See Multiplexer::kBorrowedBytesMax. The server grants credit in steps of a quarter of the window.
constexpr size_t kBorrowableBytes = Multiplexer::kRequestWindowBytes / 4 * 3;

size_t total_bytes(std::span<const DuplexStream::Piece> pieces) {
  size_t bytes = 0;
  for (const DuplexStream::Piece& piece : pieces) bytes += piece.len;
  return bytes;
}

template <typename Handle>
Multiplexer& multiplexer_of(Handle* handle) {
  return *static_cast<Multiplexer*>(handle->data);
}

}  // namespace

Multiplexer::Multiplexer(uv_loop_t* loop, Role role, Carrier& carrier)
    : role_(role), carrier_(carrier) {
  RAFTKV_CHECK(uv_idle_init(loop, &before_poll_) == 0, "could not initialize a libuv handle");
  RAFTKV_CHECK(uv_check_init(loop, &after_poll_) == 0, "could not initialize a libuv handle");
  before_poll_.data = after_poll_.data = this;
  // A relay's requests leave as soon as all sockets are read, and not after the rest of the turn.
  if (role == Role::kServer) return;
  uv_check_start(&after_poll_, [](uv_check_t* check) { multiplexer_of(check).flush(); });
}

Multiplexer::~Multiplexer() {
  RAFTKV_CHECK(open_handles_ == 0, "a multiplexer was destroyed before on_finished()");
}

Result<> Multiplexer::receive(std::string_view batches) {
  for (WireReader reader(batches); !reader.rest().empty();) {
    std::array<Received, kPreviewsMax> group;
    size_t count = 0;
    while (count < group.size() && !reader.rest().empty()) {
      auto& [type, id, number, bytes] = group[count++];
      type = Record{reader.byte("a record's type")};
      id = reader.varint("a stream's ID");
      number = reader.varint("a record's number");
      if (type == Record::kOpen || type == Record::kData)
        bytes = reader.take(number, "a record's bytes");
    }
    if (reader.failed()) return std::unexpected("could not decode a batch: " + reader.error());
    const std::span<const Received> records(group.data(), count);
    if (role_ == Role::kServer) preview(records);
    for (const Received& record : records) {
      if (dispatch(record)) continue;
      return std::unexpected(fmt::format("unexpected record of type {} for stream {}",
                                         std::to_underlying(record.type), record.id));
    }
  }
  return {};
}

void Multiplexer::preview(std::span<const Received> records) const {
  std::array<std::string_view, kPreviewsMax> inputs;
  size_t count = 0;
  uint64_t id = 0;
  for (const Received& record : records) {
    if (record.type != Record::kData) continue;
    inputs[count++] = record.bytes;
    id = record.id;
  }
  if (count < 2) return;
  const auto found = streams_.find(id);
  if (found != streams_.end()) found->second->owner_->preview({inputs.data(), count});
}

// False if the record breaks the protocol.
bool Multiplexer::dispatch(const Received& record) {
  const auto& [type, id, number, bytes] = record;
  if (type == Record::kOpen) {
    if (id <= std::exchange(last_id_, id)) return false;
    // The carrier may accept the stream and close it again. A second kClose does no harm.
    carrier_.on_open(id, bytes);
    if (!streams_.contains(id)) put(Record::kClose, id);
    return true;
  }
  const auto found = streams_.find(id);
  if (found == streams_.end()) return id <= last_id_;
  MultiplexedStream& stream = *found->second;
  switch (type) {
    case Record::kAccept:
      if (!stream.stop_opening()) return false;
      stream.reports_login_ = number != 0;
      stream.owner_->on_connected(0);
      return true;
    case Record::kLogin:
      stream.owner_->on_login_reported();
      return true;
    case Record::kData:
      return stream.on_data(bytes);
    case Record::kCredit:
      stream.on_report(number, 0);
      return true;
    case Record::kStalled:
      stream.on_report(0, number);
      return true;
    case Record::kPending:
      stream.pending_bytes_ = number;
      stream.owner_->on_buffered();
      return true;
    case Record::kEnd:
      stream.input_status_ = UV_EOF;
      stream.schedule();
      break;
    case Record::kClose:
      stream.on_close_record();
      break;
    case Record::kReset:
      stream.hang_up(UV_ECONNRESET);
      break;
    default:
      return false;
  }
  // The server learns of an end before it executes the requests that follow in the batch. Otherwise
  // a blocked client that has left would get the element that another one pushes afterwards.
  if (role_ == Role::kServer) stream.report_end();
  return true;
}

void Multiplexer::put(Record type, uint64_t id, uint64_t number) {
  if (disconnected_) return;
  if (batch_.empty()) wake();
  put_byte(batch_, std::to_underlying(type));
  put_varint(batch_, id);
  put_varint(batch_, number);
}

void Multiplexer::wake() {
  if (uv_is_closing(reinterpret_cast<uv_handle_t*>(&before_poll_)) != 0) return;
  uv_idle_start(&before_poll_, [](uv_idle_t* idle) { multiplexer_of(idle).run(); });
}

// The idle handle stops only in a turn in which no owner was called, so that the loop does not
// sleep before the owners have finished the turn.
void Multiplexer::run() {
  flush();
  size_t bytes = 0;
  for (; bytes < kTurnBytes && continue_writes(); flush()) bytes += kBatchBytes / 2;
  if (bytes != 0 || !due_.empty()) {
    for (MultiplexedStream* stream : std::exchange(due_, {})) stream->serve();
    return flush();
  }
  uv_idle_stop(&before_poll_);
  if (!streams_.empty()) return;
  if (disconnected_) return finish();
  if (batch_.empty() && std::exchange(draining_, false)) carrier_.on_drained();
}

void Multiplexer::flush() {
  if (batch_.empty()) return;
  carrier_.send(batch_);
  // A carrier that has found room by itself does not call on_ready().
  if (batch_.empty() && !writers_.empty()) wake();
}

// Long writes fill only half of a batch, so that short replies pass them. True if there was any.
bool Multiplexer::continue_writes() {
  bool any = false;
  for (; !writers_.empty() && batch_.size() < kBatchBytes / 2; any = true) {
    const auto found = streams_.find(writers_.front());
    writers_.pop_front();
    if (found != streams_.end()) found->second->continue_write();
  }
  return any;
}

void Multiplexer::drain() {
  draining_ = true;
  wake();
}

void Multiplexer::disconnect(int status) {
  if (std::exchange(disconnected_, true)) return;
  batch_.clear();
  for (const auto& [id, stream] : streams_) stream->hang_up(status);
  wake();
}

void Multiplexer::finish() {
  for (auto* each : {reinterpret_cast<uv_handle_t*>(&before_poll_),
                     reinterpret_cast<uv_handle_t*>(&after_poll_)}) {
    uv_close(each, [](uv_handle_t* handle) {
      Multiplexer& self = multiplexer_of(handle);
      if (--self.open_handles_ == 0) self.carrier_.on_finished();
    });
  }
}

// --- a stream's beginning and end -------------------------------------------------------------

MultiplexedStream::~MultiplexedStream() {
  RAFTKV_CHECK(!is_attached(), "a stream was destroyed before its owner's on_closed()");
}

void MultiplexedStream::open(Multiplexer& multiplexer, std::string_view description) {
  attach(multiplexer, ++multiplexer.last_id_);
  opening_ = true;
  ++multiplexer.opening_;
  multiplexer.put(Multiplexer::Record::kOpen, id_, description.size());
  multiplexer.batch_.append(description);
}

void MultiplexedStream::accept(Multiplexer& multiplexer, uint64_t id, bool reports_login) {
  attach(multiplexer, id);
  reports_login_ = reports_login;
  multiplexer.put(Multiplexer::Record::kAccept, id_, reports_login ? 1 : 0);
}

void MultiplexedStream::report_login() {
  if (reports_login_ && !closing_ && !hung_up_) multiplexer_->put(Multiplexer::Record::kLogin, id_);
}

void MultiplexedStream::attach(Multiplexer& multiplexer, uint64_t id) {
  RAFTKV_CHECK(!is_attached(), "the stream is already attached");
  RAFTKV_CHECK(!multiplexer.disconnected_, "a stream was attached to a disconnected multiplexer");
  multiplexer_ = &multiplexer;
  id_ = id;
  multiplexer.streams_.emplace(id, this);
  granted_ = input_window();
  credit_ = is_relay() ? Multiplexer::kRequestWindowBytes : Multiplexer::kReplyWindowBytes;
}

size_t MultiplexedStream::input_window() const {
  return is_relay() ? Multiplexer::kReplyWindowBytes : Multiplexer::kRequestWindowBytes;
}

// True if the stream has waited for the answer to open().
bool MultiplexedStream::stop_opening() {
  if (opening_) --multiplexer_->opening_;
  return std::exchange(opening_, false);
}

void MultiplexedStream::close_with(Multiplexer::Record record) {
  if (!is_attached() || std::exchange(closing_, true)) return;
  stop_opening();
  if (!hung_up_) multiplexer_->put(record, id_);
  multiplexer_->streams_.erase(id_);
  multiplexer_->orphaned_bytes_ -= orphaned_bytes_;
  multiplexer_->borrowed_bytes_ -= borrowed_bytes();
  schedule();
}

void MultiplexedStream::on_close_record() {
  if (hung_up_) return;
  // At the server, the owner of a stream counts its input.
  const size_t bytes = is_relay() && !input_.empty() ? input_.capacity() : 0;
  if (multiplexer_->orphaned_bytes_ + bytes > Multiplexer::kOrphanedBytesMax) {
    return hang_up(UV_ECONNRESET);
  }
  orphaned_bytes_ = bytes;
  multiplexer_->orphaned_bytes_ += bytes;
  hang_up(UV_EOF);
}

void MultiplexedStream::hang_up(int status) {
  if (std::exchange(hung_up_, true)) return;
  input_status_ = status;
  if (status != UV_EOF) input_.reset();
  if (unsent_ != 0) end_write(UV_EPIPE);
  schedule();
}

void MultiplexedStream::schedule() {
  if (std::exchange(scheduled_, true)) return;
  multiplexer_->due_.push_back(this);
  multiplexer_->wake();
}

// Makes the calls to the owner that are due. The owner may close the stream in each of them.
void MultiplexedStream::serve() {
  scheduled_ = false;
  if (closing_) {
    *this = MultiplexedStream(loop_, *owner_);
    return owner_->on_closed();
  }
  if (hung_up_ && stop_opening()) owner_->on_connected(UV_ECONNREFUSED);
  if (write_status_ && !closing_) owner_->on_written(*std::exchange(write_status_, std::nullopt));
  if ((!input_.empty() || reported_stall_) && !closing_) {
    input_.consume(deliver(input_.view()));
    if (input_.empty()) input_.reset();
    grant_credit();
    if (!closing_) owner_->on_buffered();
  }
  // After the ends of both directions, the relay closes the stream when it has sent everything.
  if (!closing_ && input_ended_ && output_ended_ && hung_up_ && !is_relay())
    return owner_->on_input_end(UV_EOF);
  if (closing_ || input_ended_) return;
  if (!input_.empty() && reading_) schedule();
  report_end();
}

void MultiplexedStream::report_end() {
  if (closing_ || input_ended_ || !input_.empty()) return;
  if (input_status_ != 0 && (reading_ || input_status_ != UV_EOF)) {
    reading_ = false;
    input_ended_ = true;
    owner_->on_input_end(input_status_);
  }
}

// --- a stream's input -------------------------------------------------------------------------

void MultiplexedStream::set_reading(bool reading) {
  if (reading == reading_ || input_ended_ || closing_) return;
  reading_ = reading;
  if (reading && (!input_.empty() || reported_stall_ || input_status_ != 0)) schedule();
}

// False if the other end has no right to send the bytes.
bool MultiplexedStream::on_data(std::string_view bytes) {
  if (bytes.size() > granted_ || input_status_ != 0) return false;
  granted_ -= bytes.size();
  if (input_.empty()) bytes.remove_prefix(deliver(bytes));
  if (closing_) return true;
  input_.append(bytes);
  grant_credit();
  if (bytes.empty()) return true;
  if (reading_) schedule();
  owner_->on_buffered();
  return true;
}

// Gives the owner as much as it has room for, and returns the number of bytes.
size_t MultiplexedStream::deliver(std::string_view bytes) {
  size_t done = 0;
  while (done < bytes.size() && reading_ && !closing_) {
    const std::span<char> space = owner_->space();
    if (space.empty() || !reading_) break;
    const size_t copied = bytes.copy(space.data(), space.size(), done);
    done += copied;
    owner_->on_received(copied);
  }
  return done;
}

// Credit is granted in large steps, so that most requests cause no record for it. A stall is
// reported anew whenever bytes have moved, which also tells the server that a slow client is alive.
void MultiplexedStream::grant_credit() {
  if (closing_ || hung_up_) return;
  const size_t kept = is_relay() ? input_.capacity() + owner_->kept_bytes() : 0;
  const bool was_stalled = std::exchange(reported_stall_, kept != 0);
  if (kept != 0) return multiplexer_->put(Multiplexer::Record::kStalled, id_, kept);
  const size_t window = input_window() + std::min(owner_->expected_bytes(), kExpectedBytesMax);
  const size_t credit = window - std::min(window, granted_ + input_.size());
  if (!was_stalled && credit < input_window() / 4) return;
  granted_ += credit;
  multiplexer_->put(Multiplexer::Record::kCredit, id_, credit);
}

void MultiplexedStream::report_pending_input(size_t bytes) {
  if (closing_ || hung_up_ || std::exchange(pending_bytes_, bytes) == bytes) return;
  multiplexer_->put(Multiplexer::Record::kPending, id_, bytes);
}

// --- a stream's output ------------------------------------------------------------------------

size_t MultiplexedStream::usable_credit() const {
  if (relay_bytes_ != 0) return 0;
  if (multiplexer_->borrowed_bytes_ < Multiplexer::kBorrowedBytesMax) return credit_;
  return credit_ - std::min(credit_, kBorrowableBytes);
}

size_t MultiplexedStream::borrowed_bytes() const {
  return is_relay() ? kBorrowableBytes - std::min(kBorrowableBytes, credit_) : 0;
}

void MultiplexedStream::set_credit(size_t credit) {
  multiplexer_->borrowed_bytes_ -= borrowed_bytes();
  credit_ = credit;
  multiplexer_->borrowed_bytes_ += borrowed_bytes();
}

size_t MultiplexedStream::room() const {
  if (!is_attached() || multiplexer_->batch_.size() >= Multiplexer::kBatchBytes / 2) return 0;
  return std::min(usable_credit(), kDataRecordBytesMax);
}

// Only short writes may use the second half of a batch.
int MultiplexedStream::try_write(std::span<const Piece> pieces) {
  if (hung_up_ || closing_ || output_ended_) return UV_EPIPE;
  if (multiplexer_->batch_.size() >= Multiplexer::kBatchBytes) return 0;
  const size_t total = total_bytes(pieces);
  const size_t bytes = std::min(total, total <= kShortWriteBytes ? usable_credit() : room());
  if (bytes != 0) put_data(pieces, 0, bytes);
  return static_cast<int>(bytes);
}

int MultiplexedStream::write(std::span<const Piece> pieces) {
  RAFTKV_CHECK(unsent_ == 0 && !write_status_, "a write began before the previous write completed");
  if (hung_up_ || closing_ || output_ended_) return UV_EPIPE;
  pieces_.assign(pieces.begin(), pieces.end());
  unsent_ = total_bytes(pieces);
  sent_ = 0;
  if (unsent_ == 0) end_write(0);
  await_room();
  return 0;
}

// Adds `bytes` of the pieces, from `offset` on, to the batch.
void MultiplexedStream::put_data(std::span<const Piece> pieces, size_t offset, size_t bytes) {
  set_credit(credit_ - bytes);
  multiplexer_->put(Multiplexer::Record::kData, id_, bytes);
  for (auto piece = pieces.begin(); bytes != 0; ++piece) {
    const size_t skipped = std::min(offset, piece->len);
    const size_t taken = std::min(bytes, piece->len - skipped);
    multiplexer_->batch_.append(piece->base + skipped, taken);
    offset -= skipped;
    bytes -= taken;
  }
}

void MultiplexedStream::await_room() {
  if (unsent_ == 0 || usable_credit() == 0 || std::exchange(awaits_room_, true)) return;
  multiplexer_->writers_.push_back(id_);
  multiplexer_->wake();
}

void MultiplexedStream::continue_write() {
  awaits_room_ = false;
  const size_t bytes = std::min(unsent_, room());
  if (bytes == 0) return;
  put_data(pieces_, sent_, bytes);
  sent_ += bytes;
  unsent_ -= bytes;
  if (unsent_ != 0) return await_room();
  if (output_ended_) multiplexer_->put(Multiplexer::Record::kEnd, id_);
  end_write(0);
}

void MultiplexedStream::end_write(int status) {
  pieces_ = std::vector<Piece>();
  unsent_ = 0;
  write_status_ = status;
  schedule();
}

void MultiplexedStream::on_report(uint64_t credit, uint64_t relay_bytes) {
  set_credit(credit_ + credit);
  relay_bytes_ = relay_bytes;
  await_room();
  owner_->on_output_progress();
}

void MultiplexedStream::end_output() {
  if (std::exchange(output_ended_, true) || unsent_ != 0 || hung_up_ || closing_) return;
  multiplexer_->put(Multiplexer::Record::kEnd, id_);
}

}  // namespace raftkv::server
