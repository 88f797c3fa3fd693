// One connection to one node: sends commands and receives replies. Each wait has a deadline.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/tls/stream.h"
#include "client/address.h"
#include "client/credentials.h"
#include "client/io_loop.h"
#include "client/reply.h"
#include "client/task.h"

struct redisContext;

namespace raftkv::client {

inline constexpr std::chrono::milliseconds kNodeTimeout{1000};  // the timeout for one node's reply

// Functions that wait have two forms: one blocks the thread, the other is a coroutine on an IoLoop.
//
// Not thread-safe. After an error from flush() or receive(), only sent_bytes() and the destructor
// may be used. Raises no SIGPIPE.
class Connection {
 public:
  // What an error means, for callers that give advice.
  enum class Failure : uint8_t {
    kOther,
    kNoAnswer,  // the connection was made, but nothing came in time
    kSpeaksTls,
    kSpeaksHttp,
    kUntrustedCertificate,
    kOutdatedCertificate,
    kCertificateOfOtherHost,
    kOwnCertificateRefused,
  };

  // Sets the login of all connections. Call it before the first one is made.
  static void use_login(Login login);
  // Sets the TLS options of all connections. Call it before the first one is made.
  static void use_tls(TlsOptions tls);
  // What these two have set.
  static const Login& process_login();
  static const TlsOptions& process_tls();

  // If `address` has a host name, the system's resolver blocks the thread, also that of an IoLoop,
  // and has its own time limit. The error is short: "Connection refused", "timed out". After an
  // error, `failure` is set unless it is null.
  [[nodiscard]] static Result<Connection> connect(const Address& address, Deadline deadline,
                                                  Failure* failure = nullptr);
  [[nodiscard]] static Task<Result<Connection>> connect(IoLoop& loop, Address address,
                                                        Deadline deadline);
  // For a server outside of the cluster, which must not learn the cluster's password.
  [[nodiscard]] static Result<Connection> connect_without_login(const Address& address,
                                                                const TlsOptions& tls,
                                                                Deadline deadline);

  // Queues a command; nothing is sent before flush() or receive().
  void append(std::span<const std::string> args);
  // Sends the queued commands, and reads replies at the same time. Otherwise a server that waits
  // until it can send its replies would never read the rest of the commands.
  [[nodiscard]] Result<> flush(Deadline deadline);
  // The next reply, in the order of the commands. Also sends what is still queued.
  [[nodiscard]] Result<Reply> receive(Deadline deadline);
  [[nodiscard]] Task<Result<Reply>> receive(IoLoop& loop, Deadline deadline);
  static constexpr std::chrono::milliseconds kNoIdleTimeout = std::chrono::hours(24 * 365);
  // This overload also fails when no byte has been sent or received for `silence_max`.
  [[nodiscard]] Task<Result<Reply>> receive(IoLoop& loop, Deadline deadline,
                                            std::chrono::milliseconds silence_max);
  // Returns the next reply, or an error, if it is already buffered. Does not block.
  [[nodiscard]] std::optional<Result<Reply>> received();

  // For unsolicited data: sends what is queued, and waits once for input. A timeout is not an
  // error.
  [[nodiscard]] Result<> wait(Deadline deadline);
  // Switches to raw mode: later input is not parsed as replies, and take_bytes() returns it.
  void bypass_parser() { raw_.emplace(); }
  std::string take_bytes() { return std::exchange(*raw_, {}); }

  // The bytes that were ever queued, and those that the node may have got. A command can't have
  // been executed if sent_bytes() is less than appended_bytes() was just after its append().
  uint64_t appended_bytes() const { return appended_bytes_; }
  uint64_t sent_bytes() const { return sent_bytes_; }

  // False if the login has failed, or the node has closed the connection or has sent unsolicited
  // bytes. Callers check it before they send a command: afterwards, its outcome might be unknown.
  [[nodiscard]] bool usable() const;
  // Of the error that flush() or receive() has returned.
  Failure failure() const;

 private:
  struct Close {
    void operator()(redisContext* context) const;
  };

  explicit Connection(redisContext* context) : context_(context) {}

  [[nodiscard]] static Task<Result<Connection>> open(IoLoop& loop, Address address,
                                                     Deadline deadline, TlsOptions tls, Login login,
                                                     Failure* failure = nullptr);
  [[nodiscard]] Task<Result<>> handshake(IoLoop& loop, Deadline deadline);
  [[nodiscard]] Task<Result<>> exchange(IoLoop& loop, Deadline deadline);
  void append_size(char mark, size_t size);
  bool has_output() const;
  void send_some();
  bool send_records();
  size_t send_bytes(std::string_view bytes);
  void read_some();
  void read_raw();
  void decrypt_some();

  std::unique_ptr<redisContext, Close> context_;
  std::unique_ptr<tls::Stream> tls_;  // null: plain text
  std::string out_;                   // queued bytes, of which the first out_sent_ are sent
  size_t out_sent_ = 0;
  uint64_t appended_bytes_ = 0;
  uint64_t sent_bytes_ = 0;
  bool received_data_ = false;  // data has been received over TLS
  bool timed_out_ = false;
  std::optional<char> first_byte_;  // that the other side has sent
  // The error of a failed login. No command is sent then, and each gets this reply.
  std::optional<Reply> refusal_;
  size_t refused_commands_ = 0;     // whose replies the caller has not taken yet
  std::optional<std::string> raw_;  // see bypass_parser()
  std::string closed_;  // why nothing more can be read; replies already read are still given
};

}  // namespace raftkv::client
