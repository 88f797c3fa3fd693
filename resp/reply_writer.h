// Appends replies of the Redis protocol, RESP2 or RESP3, to a buffer. Types that RESP2 does not
// have are converted as in Redis: a map becomes a flat array, a double becomes a bulk string, ...
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>

#include "resp/reply_buffer.h"

namespace raftkv::resp {

inline constexpr std::string_view kCrlf = "\r\n";  // ends each line of the protocol

enum class Protocol : uint8_t { kResp2 = 2, kResp3 = 3 };

class ReplyWriter {
 public:
  // `out` must outlive the writer.
  explicit ReplyWriter(ReplyBuffer& out, Protocol protocol = Protocol::kResp2)
      : out_(&out), protocol_(protocol) {}

  Protocol protocol() const { return protocol_; }
  ReplyBuffer& buffer() { return *out_; }

  void simple(std::string_view line);  // +line
  void ok() { text().append("+OK\r\n"); }
  // -line; the line begins with its code ("ERR ..."). CR and LF in it become spaces.
  void error(std::string_view line);
  void integer(int64_t value);
  void bulk(std::string_view bytes);
  // Writes a long bulk string without copying it. `owner` keeps the bytes alive until they are
  // sent.
  void bulk(ReplyBuffer::Owner owner, std::string_view bytes) {
    bulk("", std::move(owner), bytes, "");
  }
  // One string of three parts. Only `shared` is not copied.
  void bulk(std::string_view head, ReplyBuffer::Owner owner, std::string_view shared,
            std::string_view tail);
  void bulk_integer(int64_t value);  // a number as a bulk string
  void null();                       // "$-1" or "_"
  void null_array();                 // "*-1" or "_"
  void array(size_t count);          // followed by `count` replies
  void map(size_t pairs);            // followed by 2 * pairs replies
  void set(size_t count);
  void push(size_t count);
  void boolean(bool value);         // ":1" in RESP2
  void double_value(double value);  // as DoubleText writes it
  void big_number(std::string_view digits);
  void verbatim(std::string_view format,
                std::string_view bytes);  // format has 3 characters ("txt")

 private:
  std::string& text() {
    out_->drop_excess();
    return out_->text();
  }
  void header(char mark, int64_t number);

  ReplyBuffer* out_;
  Protocol protocol_;
};

}  // namespace raftkv::resp
