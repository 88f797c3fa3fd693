// Replies that wait to be sent to a client. Short parts are copied into one text. Long strings are
// shared (zero-copy): the buffer refers to them and keeps their owners alive. Replies are appended
// at the end, and the connection takes pieces from the front, as many as the socket accepts.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::resp {

class ReplyBuffer {
 public:
  // A buffer for replies that nobody reads. It keeps enough to tell whether one is an error.
  static constexpr size_t kDiscardedReplyBytesKept = 256;
  static ReplyBuffer unread() {
    ReplyBuffer buffer;
    buffer.keep_at_most(kDiscardedReplyBytesKept);
    return buffer;
  }

  // As long as this exists, the bytes of a shared string exist and do not change.
  using Owner = std::shared_ptr<const void>;

  // For replies that nobody reads, or that are kept only if they are short: a ReplyWriter drops the
  // text after the first `bytes`. size() still counts it. Nothing may be taken from such a buffer
  // once it is truncated(). The limit stays after clear().
  void keep_at_most(size_t bytes) { kept_bytes_max_ = bytes; }
  bool keeps_all() const { return kept_bytes_max_ == SIZE_MAX; }
  bool truncated() const { return dropped_ != 0; }
  void drop_excess() {
    if (text_.size() <= kept_bytes_max_) [[likely]]
      return;
    dropped_ += text_.size() - kept_bytes_max_;
    text_.resize(kept_bytes_max_);
  }

  // The text, without the shared strings. Append to it: the new bytes are sent after everything
  // that the buffer has already.
  std::string& text() { return text_; }
  const std::string& text() const { return text_; }
  // Appends a long string without copying it. `bytes` must not be empty.
  void append_shared(Owner owner, std::string_view bytes);
  // Moves the content of `other` to the end of this buffer.
  void append(ReplyBuffer& other);

  bool empty() const { return size() == 0; }
  size_t size() const { return text_.size() - text_consumed_ + shared_bytes_ + dropped_; }
  // Bytes that were taken from the front, and whose memory is kept until clear().
  size_t consumed_front_bytes() const {
    return text_consumed_ + first_shared_ * sizeof(SharedSlice);
  }
  // Bytes that the buffer has allocated, with about those of the owners, but not of their strings.
  size_t memory() const { return text_.capacity() + shared_.capacity() * 2 * sizeof(SharedSlice); }
  size_t shared_count() const { return shared_.size() - first_shared_; }
  // A copy of the whole content.
  std::string str() const;
  // Empties the buffer. Its memory is kept for the next replies, unless it is large.
  void clear();
  // Like clear(), but frees all memory.
  void reset() {
    clear();
    text_.shrink_to_fit();
    shared_.shrink_to_fit();
  }

  // A position in the buffer. truncate_to() to an earlier end() removes what was appended later. No
  // bytes may be taken in between.
  struct Position {
    size_t text = 0;
    size_t shared = 0;
    size_t dropped = 0;
  };
  Position end() const { return {text_.size(), shared_.size(), dropped_}; }
  void truncate_to(Position end);

  // --- taking
  // Calls visit(piece) for each piece, from the first one on, until visit() returns false. A piece
  // is valid until the buffer changes. drop_front() does not count as a change for pieces of text.
  template <typename Visit>
  void for_each_piece(Visit visit) const;
  // The first piece; empty if the buffer is empty.
  std::string_view front() const;
  // Removes the first `bytes`. The owner of a shared string is released with its last byte.
  void drop_front(size_t bytes);
  // Moves the first `bytes` to the end of `to`.
  void move_front(size_t bytes, ReplyBuffer& to);

 private:
  struct SharedSlice {
    size_t offset = 0;  // offset in the text: the string is sent before the byte there
    std::string_view bytes;
    Owner owner;
  };

  // The end of the text that is sent before the next shared string.
  size_t text_end() const {
    return first_shared_ < shared_.size() ? shared_[first_shared_].offset : text_.size();
  }

  std::string text_;
  size_t text_consumed_ = 0;  // of the text
  std::vector<SharedSlice> shared_;
  size_t first_shared_ = 0;  // the first shared string that is not taken yet
  size_t shared_bytes_ = 0;
  size_t kept_bytes_max_ = SIZE_MAX;
  size_t dropped_ = 0;
};

template <typename Visit>
void ReplyBuffer::for_each_piece(Visit visit) const {
  const std::string_view text = text_;
  size_t done = text_consumed_;
  for (size_t next = first_shared_; next < shared_.size(); ++next) {
    const SharedSlice& shared = shared_[next];
    if (shared.offset > done && !visit(text.substr(done, shared.offset - done))) return;
    if (!visit(shared.bytes)) return;
    done = shared.offset;
  }
  if (text.size() > done) visit(text.substr(done));
}

}  // namespace raftkv::resp
