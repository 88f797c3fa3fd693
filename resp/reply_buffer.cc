#include "resp/reply_buffer.h"

#include <algorithm>
#include <utility>

namespace raftkv::resp {
namespace {

constexpr size_t kKeptTextBytes = size_t{64} << 10;
constexpr size_t kKeptHeld = 64;

}  // namespace

void ReplyBuffer::hold(Owner owner, std::string_view bytes) {
  held_.push_back({text_.size(), bytes, std::move(owner)});
  held_bytes_ += bytes.size();
}

void ReplyBuffer::append(ReplyBuffer& other) {
  // A long text is not copied if this buffer can take over the memory of the other one.
  if (text_.empty() && held_.empty() && other.text_.size() > kKeptTextBytes &&
      kept_max_ == other.kept_max_) {
    std::swap(*this, other);
  }
  if (other.held_.empty()) {
    text_.append(other.text_, other.taken_);
  } else {
    other.move_front(other.size(), *this);
  }
  other.clear();
}

std::string ReplyBuffer::str() const {
  std::string all;
  all.reserve(size());
  for_each_piece([&all](std::string_view piece) {
    all += piece;
    return true;
  });
  return all;
}

std::string_view ReplyBuffer::front() const {
  std::string_view first;
  for_each_piece([&first](std::string_view piece) {
    first = piece;
    return false;
  });
  return first;
}

void ReplyBuffer::clear() {
  text_.clear();
  if (text_.capacity() > kKeptTextBytes) std::string().swap(text_);
  held_.clear();
  if (held_.capacity() > kKeptHeld) std::vector<Held>().swap(held_);
  taken_ = first_ = held_bytes_ = dropped_ = 0;
}

void ReplyBuffer::cut_back(Place end) {
  for (size_t i = end.held; i < held_.size(); ++i) held_bytes_ -= held_[i].bytes.size();
  held_.resize(end.held);
  text_.resize(end.text);
  dropped_ = end.dropped;
}

void ReplyBuffer::drop_front(size_t bytes) {
  for (;;) {
    const size_t of_text = std::min(bytes, text_end() - taken_);
    taken_ += of_text;
    bytes -= of_text;
    if (bytes == 0) return;
    Held& held = held_[first_];
    const size_t of_held = std::min(bytes, held.bytes.size());
    held.bytes.remove_prefix(of_held);
    held_bytes_ -= of_held;
    bytes -= of_held;
    if (!held.bytes.empty()) return;
    held.owner.reset();
    ++first_;
  }
}

void ReplyBuffer::move_front(size_t bytes, ReplyBuffer& to) {
  while (bytes > 0) {
    const std::string_view piece = front().substr(0, bytes);
    if (taken_ < text_end()) {
      to.text_.append(piece);
    } else {
      to.hold(held_[first_].owner, piece);
    }
    drop_front(piece.size());
    bytes -= piece.size();
  }
}

}  // namespace raftkv::resp
