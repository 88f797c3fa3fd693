#include "base/tls/stream.h"

#include <fmt/format.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

#include "base/check.h"
#include "base/memory_ceiling.h"

namespace raftkv::tls {
namespace {

// The limit for unsent output. Only replies to TLS control messages can take it beyond one batch,
// so a peer that provokes such replies and never reads is disconnected.
constexpr size_t kOutputBytesMax = 2 * Stream::kBatchBytes;
// OpenSSL would take 128 KiB, and keep several copies. Real hellos have up to 2 KiB.
constexpr size_t kHelloBytesMax = size_t{8} << 10;
constexpr size_t kChannelBindingBytes = 32;
// The least that a recv() costs of a call's budget, so that tiny records cause few system calls.
// Since release 3.2, OpenSSL reads each handshake record with two calls of its own.
constexpr size_t kReceiveCostMin = 64;
// One read() decrypts a record for each so many bytes of its space, and at least kRecordsMin.
// Records may be tiny or empty, so the owner's limits on plain text do not bound this work.
constexpr size_t kSpacePerRecord = 256;
constexpr size_t kRecordsMin = 16;
// A KeyUpdate has no plain text, but costs a key derivation. Real peers send one after gigabytes.
constexpr auto kKeyUpdateInterval = std::chrono::seconds(1);
constexpr int kKeyUpdateBurst = 4;

Stream& stream_of(BIO* bio) {
  return *static_cast<Stream*>(BIO_get_data(bio));
}

// What the other side says with an alert about our certificate; empty for other alerts.
std::string_view certificate_alert_text(int alert) {
  switch (alert) {
    case SSL_AD_CERTIFICATE_REQUIRED:
      return "the remote side requires a client certificate";
    case SSL_AD_CERTIFICATE_EXPIRED:
      return "the remote side rejected our certificate because it has expired";
    case SSL_AD_UNKNOWN_CA:
      return "the remote side rejected our certificate because it does not trust the issuer";
    case SSL_AD_BAD_CERTIFICATE:
    case SSL_AD_UNSUPPORTED_CERTIFICATE:
    case SSL_AD_CERTIFICATE_REVOKED:
    case SSL_AD_CERTIFICATE_UNKNOWN:
      return "the remote side rejected our certificate";
    default:
      return {};
  }
}

Rejection rejection_of(const SSL* ssl, unsigned long error) {
  if (ERR_GET_REASON(error) != SSL_R_CERTIFICATE_VERIFY_FAILED) return Rejection::kNone;
  switch (SSL_get_verify_result(ssl)) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
    case X509_V_ERR_CERT_NOT_YET_VALID:
      return Rejection::kOutOfDate;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
      return Rejection::kOtherHost;
    default:
      return Rejection::kUntrusted;
  }
}

std::string error_text(const SSL* ssl, unsigned long error) {
  switch (ERR_GET_REASON(error)) {
    case SSL_R_CERTIFICATE_VERIFY_FAILED:
      return fmt::format("could not verify the remote certificate: {}",
                         X509_verify_cert_error_string(SSL_get_verify_result(ssl)));
    case SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE:
      return "the client did not present a certificate";
    case SSL_R_WRONG_VERSION_NUMBER:
      return "the remote side is not using TLS";
    default:
      const char* const reason = ERR_reason_error_string(error);
      return reason != nullptr ? reason : "unknown error";
  }
}

}  // namespace

bool begins_handshake(std::string_view first_bytes) {
  // The header of a handshake record, whose version is 3.1 or higher.
  return std::string_view("\x16\x03").starts_with(first_bytes.substr(0, 2)) &&
         (first_bytes.size() < 3 || first_bytes[2] != 0);
}

// The scope of a call into OpenSSL. It charges the stream for what that call allocates.
class Stream::Call {
 public:
  explicit Call(Stream& stream, int socket = -1, size_t receive_budget = 0) : stream_(stream) {
    stream.socket_ = socket;
    stream.receive_budget_ = receive_budget;
    // SSL_get_error() would take an earlier error of this thread for one of this call.
    if (ERR_peek_error() != 0) ERR_clear_error();
    meter_ = {};  // the first call of a thread has allocated its error queue
  }
  ~Call() {
    stream_.memory_ += meter_.change();
    stream_.idle_memory_ = std::min(stream_.idle_memory_, stream_.memory_);
  }
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

 private:
  Stream& stream_;
  HeapMeter meter_;
};

Stream::Stream(const Context& context, Verify verify) {
  static const BIO_METHOD* const kMethod = [] {
    BIO_METHOD* const method = BIO_meth_new(BIO_TYPE_SOURCE_SINK, "raftkv");
    BIO_meth_set_read(method, receive);
    BIO_meth_set_write(method, bio_write_callback);
    BIO_meth_set_ctrl(method, bio_control_callback);
    return method;
  }();
  const Call call(*this);
  ssl_ = SSL_new(context.context_.get());
  BIO* const bio = BIO_new(kMethod);
  RAFTKV_CHECK(ssl_ != nullptr && bio != nullptr, "could not allocate a TLS connection");
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_, bio, bio);
  SSL_set_msg_callback(ssl_, on_message);
  SSL_set_msg_callback_arg(ssl_, this);
  const int needed = verify == Verify::kYes ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0;
  SSL_set_verify(ssl_, verify == Verify::kNo ? SSL_VERIFY_NONE : SSL_VERIFY_PEER | needed, nullptr);
}

Stream::~Stream() {
  SSL_free(ssl_);
}

std::unique_ptr<Stream> Stream::accept(const Context& context, Verify verify) {
  std::unique_ptr<Stream> stream(new Stream(context, verify));
  SSL_set_accept_state(stream->ssl_);
  return stream;
}

std::unique_ptr<Stream> Stream::connect(const Context& context, const std::string& host,
                                        Verify verify) {
  std::unique_ptr<Stream> stream(new Stream(context, verify));
  SSL* const ssl = stream->ssl_;
  SSL_set_connect_state(ssl);
  if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host.c_str()) == 1) return stream;
  std::string name = host;  // OpenSSL takes a pointer that is not const, and copies the text
  // An empty host name is refused, because it would turn OpenSSL's host name verification off.
  if (name.empty() || SSL_set1_host(ssl, name.c_str()) != 1 ||
      SSL_set_tlsext_host_name(ssl, name.data()) != 1) {
    stream->error_ = fmt::format("'{}' is not a valid hostname", host);
  }
  return stream;
}

// --- the socket, as OpenSSL sees it -----------------------------------------------------------

int Stream::receive(BIO* bio, char* bytes, int size) {
  Stream& self = stream_of(bio);
  BIO_clear_retry_flags(bio);
  if (self.receive_budget_ != 0 && !self.is_hello_too_long()) {
    const ssize_t got = ::recv(self.socket_, bytes, static_cast<size_t>(size), MSG_DONTWAIT);
    // After a short read the socket is empty.
    const size_t cost = got == size ? std::max<size_t>(size, kReceiveCostMin) : SIZE_MAX;
    self.receive_budget_ -= std::min(cost, self.receive_budget_);
    self.socket_eof_ = got == 0;
    if (got > 0) self.received_bytes_ += static_cast<size_t>(got);
    if (got >= 0) return static_cast<int>(got);
    if (errno != EAGAIN && errno != EINTR) {
      self.socket_error_ = errno;
      return -1;
    }
  }
  BIO_set_retry_read(bio);
  return -1;
}

int Stream::bio_write_callback(BIO* bio, const char* bytes, int size) {
  Stream& self = stream_of(bio);
  BIO_clear_retry_flags(bio);
  if (self.output_.size() > kOutputBytesMax) {
    self.socket_error_ = ENOBUFS;
    return -1;
  }
  const HeapMeter meter;
  self.output_.append(bytes, static_cast<size_t>(size));
  self.memory_ -= meter.change();  // the owner takes the output, and counts it
  return size;
}

long Stream::bio_control_callback(BIO* bio, int command, long, void*) {
  if (command == BIO_CTRL_EOF) return stream_of(bio).socket_eof_ ? 1 : 0;
  return command == BIO_CTRL_FLUSH ? 1 : 0;
}

void Stream::on_message(int is_sent, int, int type, const void* bytes, size_t size, SSL* ssl,
                        void* stream) {
  if (is_sent != 0) return;
  Stream& self = *static_cast<Stream*>(stream);
  if (type == SSL3_RT_HEADER) ++self.records_read_;
  if (type != SSL3_RT_HANDSHAKE || size == 0 ||
      *static_cast<const uint8_t*>(bytes) != SSL3_MT_KEY_UPDATE) {
    return;
  }
  const auto now = std::chrono::steady_clock::now();
  self.key_updates_until_ = std::max(self.key_updates_until_, now) + kKeyUpdateInterval;
  if (self.key_updates_until_ - now <= kKeyUpdateBurst * kKeyUpdateInterval) return;
  self.error_ = "the remote side sent too many TLS key updates";
  // Otherwise OpenSSL would go on with all records that it has buffered.
  SSL_set_shutdown(ssl, SSL_RECEIVED_SHUTDOWN);
}

void Stream::fail() {
  const unsigned long error = ERR_peek_last_error();
  const std::string_view complaint =
      certificate_alert_text(ERR_GET_REASON(error) - SSL_AD_REASON_OFFSET);
  rejection_ = complaint.empty() ? rejection_of(ssl_, error) : Rejection::kByPeer;
  if (!complaint.empty()) {
    error_ = complaint;
  } else if (socket_error_ != 0) {
    error_ = std::generic_category().message(socket_error_);
  } else {
    error_ = error == 0 ? "the remote side closed the connection" : error_text(ssl_, error);
  }
  ERR_clear_error();
  input_over_ = true;
  has_input_ = false;
}

// --- the conversation -------------------------------------------------------------------------

Result<bool> Stream::step_handshake(int socket) {
  if (failed()) return std::unexpected(error_);
  // One step must read a whole ClientHello, or the client would count as stalled in it.
  const Call call(*this, socket, kRecordBytes);
  const int result = SSL_do_handshake(ssl_);
  idle_memory_ = INT64_MAX;
  if (result == 1) {
    has_input_ = SSL_has_pending(ssl_) == 1;
    return true;
  }
  if (SSL_get_error(ssl_, result) != SSL_ERROR_WANT_READ) {
    fail();
  } else if (is_hello_too_long()) {
    error_ = "the ClientHello message is too long";
  }
  if (failed()) return std::unexpected(error_);
  return false;
}

bool Stream::is_reading_hello() const {
  const OSSL_HANDSHAKE_STATE state = SSL_get_state(ssl_);
  return SSL_is_server(ssl_) == 1 && (state == TLS_ST_BEFORE || state == TLS_ST_SR_CLNT_HELLO);
}

bool Stream::is_hello_too_long() const {
  return received_bytes_ > kHelloBytesMax && is_reading_hello();
}

size_t Stream::read(int socket, std::span<char> space) {
  const Call call(*this, socket, kRecordBytes * (1 + space.size() / kRecordBytes));
  const size_t records_max = std::max(kRecordsMin, space.size() / kSpacePerRecord);
  records_read_ = 0;
  size_t filled = 0;
  while (filled < space.size() && !input_over_ && records_read_ < records_max) {
    size_t bytes = 0;
    const int result = SSL_read_ex(ssl_, space.data() + filled, space.size() - filled, &bytes);
    filled += bytes;
    has_input_ = result == 1 && SSL_has_pending(ssl_) == 1;
    if (result == 1 && (has_input_ || receive_budget_ != 0)) continue;
    if (result == 1) break;
    if (failed()) {
      input_over_ = true;
      break;
    }
    const int error = SSL_get_error(ssl_, result);
    if (error == SSL_ERROR_WANT_READ) break;
    input_over_ = true;
    if (error != SSL_ERROR_ZERO_RETURN) fail();
  }
  return filled;
}

bool Stream::encrypt(std::string_view bytes) {
  if (failed()) return false;
  const Call call(*this);
  size_t taken = 0;
  if (!bytes.empty() && SSL_write_ex(ssl_, bytes.data(), bytes.size(), &taken) != 1) fail();
  return !failed();
}

void Stream::end_output() {
  if (std::exchange(output_shut_down_, true) || failed() || SSL_is_init_finished(ssl_) != 1) return;
  const Call call(*this);
  if (SSL_shutdown(ssl_) < 0) ERR_clear_error();
}

bool Stream::has_verified_certificate() const {
  return SSL_get0_peer_certificate(ssl_) != nullptr && SSL_get_verify_result(ssl_) == X509_V_OK;
}

std::string Stream::verified_name() const {
  if (!has_verified_certificate()) return {};
  const X509_NAME* subject = X509_get_subject_name(SSL_get0_peer_certificate(ssl_));
  const int index = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
  if (index < 0 || X509_NAME_get_index_by_NID(subject, NID_commonName, index) >= 0) return {};
  unsigned char* text = nullptr;
  const int size =
      ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index)));
  std::string name;
  if (size > 0 && static_cast<size_t>(size) <= kNameBytesMax) name.assign(text, text + size);
  OPENSSL_free(text);
  return name;
}

std::string Stream::channel_binding() const {
  constexpr std::string_view kLabel = "EXPORTER-Channel-Binding";
  std::string bytes(kChannelBindingBytes, '\0');
  const int done =
      SSL_export_keying_material(ssl_, reinterpret_cast<unsigned char*>(bytes.data()), bytes.size(),
                                 kLabel.data(), kLabel.size(), nullptr, 0, 0);
  RAFTKV_CHECK(done == 1, "the TLS handshake is not complete");
  return bytes;
}

}  // namespace raftkv::tls
