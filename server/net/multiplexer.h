// Carries the streams of many clients over one connection. At one end is the server, which executes
// their commands. At the other end are the relays (relay.h), which have their sockets. What all
// streams send in a turn becomes one batch, so the server makes no system call for a single client.
//
// Each stream has its own flow control, by credit as in HTTP/2. So a batch can always be taken
// whole, and a client that is slow or blocked delays no other. A relay whose client does not read
// says so, and gets no more replies until the next credit. So they wait at the server, where a
// value that many clients have asked for is stored only once.
//
// A batch is a sequence of records: type (one byte), stream id and a number (varints). For kOpen
// and kData the number is the length of the bytes that follow. Only one end opens streams. Records
// for a stream that is closed are ignored. Each end is only for the thread of its loop.
#pragma once

#include <uv.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/error.h"
#include "server/net/byte_buffer.h"
#include "server/net/duplex_stream.h"

namespace raftkv::server {

class MultiplexedStream;

class Multiplexer {
 public:
  enum class Role : uint8_t { kServer, kRelay };

  // How many bytes of a stream may be sent and not yet read by the owner at the other end. Replies
  // have the larger window, because a subscriber must keep up with many publishers.
  static constexpr size_t kRequestWindowBytes = size_t{128} << 10;
  static constexpr size_t kReplyWindowBytes = size_t{1} << 20;
  // The server must buffer whatever a relay sends, even for requests that wait for memory. So only
  // the first quarter of a request window is always usable, which is enough to earn new credit. A
  // stream borrows the rest, while all streams together have borrowed less than this.
  static constexpr size_t kBorrowedBytesMax = size_t{2} << 20;
  // The unread data of all streams that the other end has closed. That end no longer counts them,
  // so beyond this limit a stream is reset instead.
  static constexpr size_t kOrphanedBytesMax = size_t{16} << 20;
  // A batch takes no more data once it has this size.
  static constexpr size_t kBatchBytes = size_t{1} << 20;
  // Long writes fill batches up to this size in a turn, if the carrier takes them.
  static constexpr size_t kTurnBytes = size_t{8} << 20;

  // The most inputs of one DuplexStream::Owner::preview().
  static constexpr size_t kPreviewsMax = 16;

  // The connection to the other end.
  class Carrier {
   public:
    virtual ~Carrier() = default;
    // Sends `batch` and leaves it empty. Or leaves it as it is, and calls on_ready() later.
    virtual void send(std::string& batch) = 0;
    // The other end opens a stream. It is refused unless this calls MultiplexedStream::accept().
    virtual void on_open(uint64_t /*id*/, std::string_view /*description*/) {}
    // After drain(): no stream is left, and all batches are sent.
    virtual void on_drained() {}
    // After disconnect(): no stream is left. The last call; it may destroy the multiplexer.
    virtual void on_finished() = 0;
  };

  Multiplexer(uv_loop_t* loop, Role role, Carrier& carrier);
  // Destroy it only after Carrier::on_finished().
  ~Multiplexer();
  Multiplexer(const Multiplexer&) = delete;
  Multiplexer& operator=(const Multiplexer&) = delete;

  // Takes whole batches of the other end. After an error the connection must be closed.
  Result<> receive(std::string_view batches);
  // The carrier has room again.
  void on_ready() { wake(); }
  // Asks for Carrier::on_drained().
  void drain();
  // The connection is over, and each stream ends with `status`. With UV_EOF it first delivers the
  // input that it has.
  void disconnect(int status = UV_EOF);

  // The streams that are not closed, and those of them that wait for the answer to open().
  size_t streams() const { return streams_.size(); }
  size_t opening() const { return opening_; }

 private:
  friend class MultiplexedStream;

  enum class Record : uint8_t {
    kOpen = 1,    // with a description of the client
    kAccept = 2,  // 1 if a kLogin will follow the login, otherwise 0
    kData = 3,
    kCredit = 4,   // this many more bytes may be sent
    kStalled = 5,  // the relay's client does not read, which costs it this many bytes of memory
    kEnd = 6,      // no more data follow
    kClose = 7,    // like kEnd, and no more data are read
    kReset = 8,    // like kClose, and unread data are dropped
    kPending = 9,  // the relay's memory for input that it can't pass on yet, in bytes
    kLogin = 10,   // the client has logged in
  };

  struct Received {
    Record type{};
    uint64_t id = 0;
    uint64_t number = 0;
    std::string_view bytes{};
  };

  void put(Record type, uint64_t id, uint64_t number = 0);
  void preview(std::span<const Received> records) const;
  bool dispatch(const Received& record);
  void wake();
  void run();
  void flush();
  bool continue_writes();
  void finish();

  const Role role_;
  Carrier& carrier_;
  uv_idle_t before_poll_{};  // active while there is work
  uv_check_t after_poll_{};
  int open_handles_ = 2;

  std::unordered_map<uint64_t, MultiplexedStream*> streams_;
  uint64_t last_id_ = 0;
  size_t opening_ = 0;
  size_t orphaned_bytes_ = 0;
  size_t borrowed_bytes_ = 0;
  std::string batch_;
  std::deque<uint64_t> writers_;         // streams that have credit, and wait for room in a batch
  std::vector<MultiplexedStream*> due_;  // streams that have something to tell their owners
  bool draining_ = false;
  bool disconnected_ = false;
};

class MultiplexedStream final : public DuplexStream {
 public:
  MultiplexedStream(uv_loop_t* loop, Owner& owner) : loop_(loop), owner_(&owner) {}
  // Destroy a stream only while it is not attached.
  ~MultiplexedStream() override;
  MultiplexedStream(const MultiplexedStream&) = delete;
  MultiplexedStream& operator=(const MultiplexedStream&) = delete;

  // Attaches the stream, which may be used at once. Owner::on_connected() tells whether the other
  // end has accepted it.
  void open(Multiplexer& multiplexer, std::string_view description);
  // Attaches the stream, in Carrier::on_open(). Set `reports_login` only if the relay has asked for
  // it: up to release 1.1, a relay treats the report as a protocol error.
  void accept(Multiplexer& multiplexer, uint64_t id, bool reports_login = false);
  // At both ends, once the stream is accepted: the argument of accept().
  bool reports_login() const { return reports_login_; }
  // At the server: tells the relay that the client has logged in, if reports_login().
  void report_login();
  // True until Owner::on_closed(). Then the stream may be attached again. While it is not attached,
  // only close() and reset() may be called, which do nothing.
  bool is_attached() const { return multiplexer_ != nullptr; }
  bool is_attached_to(const Multiplexer& multiplexer) const { return multiplexer_ == &multiplexer; }
  // True if the other end has closed the stream, or the connection is over.
  bool has_hung_up() const { return hung_up_; }
  // True if no more data will arrive, even if the owner has yet to read some.
  bool has_all_input() const { return input_status_ != 0; }
  // At a relay: tells the server how much memory the client's pending input takes here.
  void report_pending_input(size_t bytes);
  // How many bytes try_write() would take now, if they are many.
  size_t room() const;

  uv_loop_t* loop() const override { return loop_; }
  void set_reading(bool reading) override;
  // At the server, this includes what the relay has reported.
  size_t buffered_input() const override { return input_.capacity() + pending_bytes_; }
  int try_write(std::span<const Piece> pieces) override;
  int write(std::span<const Piece> pieces) override;
  size_t unsent() const override { return unsent_; }
  // What the relay keeps for a client that does not read.
  size_t buffered_output() const override { return relay_bytes_; }
  void end_output() override;
  void close() override { close_with(Multiplexer::Record::kClose); }
  void reset() override { close_with(Multiplexer::Record::kReset); }

 private:
  friend class Multiplexer;

  MultiplexedStream& operator=(MultiplexedStream&&) = default;

  void attach(Multiplexer& multiplexer, uint64_t id);
  bool is_relay() const { return multiplexer_->role_ == Multiplexer::Role::kRelay; }
  size_t input_window() const;
  bool stop_opening();
  void close_with(Multiplexer::Record record);
  void on_close_record();
  void hang_up(int status);
  void schedule();
  void serve();
  void report_end();

  bool on_data(std::string_view bytes);
  size_t deliver(std::string_view bytes);
  void grant_credit();

  void on_report(uint64_t credit, uint64_t relay_bytes);
  size_t usable_credit() const;
  size_t borrowed_bytes() const;
  void set_credit(size_t credit);
  void put_data(std::span<const Piece> pieces, size_t offset, size_t bytes);
  void await_room();
  void continue_write();
  void end_write(int status);

  uv_loop_t* loop_;
  Owner* owner_;
  Multiplexer* multiplexer_ = nullptr;
  uint64_t id_ = 0;
  bool opening_ = false;
  bool reports_login_ = false;
  bool scheduled_ = false;  // in Multiplexer::due_
  bool hung_up_ = false;
  bool closing_ = false;

  bool reading_ = false;
  bool input_ended_ = false;     // on_input_end() was called
  bool reported_stall_ = false;  // no kCredit has followed the last kStalled
  int input_status_ = 0;         // for on_input_end(); 0: more data may come
  size_t granted_ = 0;           // bytes that the other end may still send
  size_t orphaned_bytes_ = 0;    // its part of Multiplexer::orphaned_bytes_
  size_t pending_bytes_ = 0;     // of the last kPending
  ByteBuffer input_;

  bool awaits_room_ = false;  // in Multiplexer::writers_
  bool output_ended_ = false;
  std::optional<int> write_status_;  // for on_written()
  size_t credit_ = 0;                // bytes that this end may still send
  size_t relay_bytes_ = 0;           // of the last kStalled, until the next kCredit
  // Of write(): its pieces, and how many of their bytes are sent and not sent.
  std::vector<Piece> pieces_;
  size_t sent_ = 0;
  size_t unsent_ = 0;
};

}  // namespace raftkv::server
