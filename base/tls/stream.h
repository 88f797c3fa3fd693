// One side of one TLS connection. It reads from a non-blocking socket by itself, but writes
// nothing: after each call its owner sends what is in output(). No call blocks, and the work of
// each is bounded, whatever the other side sends. One thread at a time; the thread may change.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "base/error.h"
#include "base/tls/context.h"

struct bio_st;
struct ssl_st;

namespace raftkv::tls {

// Whether the other side needs a certificate. One that it shows must be valid, except with kNo.
enum class Verify : uint8_t { kNo, kOptional, kYes };

// Why a stream has failed over a certificate.
enum class Rejection : uint8_t {
  kNone,
  kByPeer,     // the other side refuses the certificate of this side, or the lack of one
  kOutOfDate,  // one in the other side's chain has expired, or is not valid yet
  kOtherHost,  // the other side's certificate is not for the host
  kUntrusted,  // it is refused for any other reason
};

// True if a connection that begins with these bytes (at least one) is TLS. No RESP or HTTP request
// begins like that, and a peer's hello has 0 as its third byte.
bool begins_handshake(std::string_view first_bytes);

class Stream {
 public:
  static constexpr size_t kRecordBytes = size_t{16} << 10;  // the most plain text in one record
  // Owners encrypt at most this much before they send output().
  static constexpr size_t kBatchBytes = 4 * kRecordBytes;

  static std::unique_ptr<Stream> accept(const Context& context, Verify verify);
  // The server's certificate must be for `host`, a name or an IP address, unless `verify` is kNo.
  static std::unique_ptr<Stream> connect(const Context& context, const std::string& host,
                                         Verify verify);
  ~Stream();
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  // Performs one step of the handshake. False: call again when the socket is readable. After an
  // error, output() may have an alert that tells the other side why.
  Result<bool> step_handshake(int socket);
  // True while a server has not got a whole ClientHello.
  bool is_reading_hello() const;

  // --- after the handshake
  // Fills the beginning of `space`, and returns the number of bytes, which may be 0. If the
  // records are tiny, it stops early, and has_input() is true.
  size_t read(int socket, std::span<char> space);
  // Whether read() may give more bytes although the socket is not readable.
  bool has_input() const { return has_input_; }
  // No more bytes will come. Unless failed(), this side may still send.
  bool input_over() const { return input_over_; }
  // Appends records to output(). False if the stream has failed.
  bool encrypt(std::string_view bytes);
  // Appends close_notify to output(), once.
  void end_output();
  std::string& output() { return output_; }

  // The bytes that OpenSSL has allocated for this stream; 0 in a program without jemalloc.
  size_t memory() const { return static_cast<size_t>(std::max<int64_t>(memory_, 0)); }
  // The part of memory() beyond that of an idle stream, as for an incomplete record.
  size_t input_memory() const { return static_cast<size_t>(memory_ - idle_memory_); }

  bool failed() const { return !error_.empty(); }
  const std::string& error() const { return error_; }
  // True if the other side has refused the certificate of this side, or the lack of one. With TLS
  // 1.3 a client learns that only after its handshake. The server has taken none of its bytes then.
  bool certificate_refused() const { return rejection_ == Rejection::kByPeer; }
  Rejection rejection() const { return rejection_; }
  // True if the other side has shown a certificate, which is valid.
  bool has_verified_certificate() const;
  // verified_name() is the common name (CN) of the peer's verified certificate. Empty without such
  // a certificate, if it has several CNs, or if the CN is longer than kNameBytesMax.
  static constexpr size_t kNameBytesMax = 255;
  std::string verified_name() const;
  // Bytes that only the two ends of this connection know (RFC 9266). A man in the middle has
  // different ones with each side.
  std::string channel_binding() const;

 private:
  class Call;

  Stream(const Context& context, Verify verify);

  static int receive(bio_st* bio, char* bytes, int size);
  static int bio_write_callback(bio_st* bio, const char* bytes, int size);
  static long bio_control_callback(bio_st* bio, int command, long, void*);
  static void on_message(int is_sent, int version, int type, const void* bytes, size_t size,
                         ssl_st* ssl, void* stream);
  bool is_hello_too_long() const;
  void fail();

  ssl_st* ssl_ = nullptr;
  std::string output_;
  std::string error_;
  int socket_ = -1;
  size_t receive_budget_ = 0;  // the present call stops reading the socket after this many bytes
  size_t received_bytes_ = 0;
  int64_t memory_ = 0;
  int64_t idle_memory_ = 0;  // the least memory_ since the handshake
  size_t records_read_ = 0;  // by the present read()
  // Each KeyUpdate moves this further into the future.
  std::chrono::steady_clock::time_point key_updates_until_{};
  int socket_error_ = 0;  // an errno
  bool socket_eof_ = false;
  bool has_input_ = false;
  bool input_over_ = false;
  bool output_shut_down_ = false;
  Rejection rejection_ = Rejection::kNone;
};

}  // namespace raftkv::tls
