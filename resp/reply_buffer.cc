#include "resp/reply_buffer.h"

#include <algorithm>
#include <utility>

namespace raftkv::resp {
namespace {

constexpr size_t kKeptTextBytes = size_t{64} << 10;
constexpr size_t kIdleSharedCapacityMax = 64;

}  // namespace

void ReplyBuffer::append_shared(Owner owner, std::string_view bytes) {
  shared_.push_back({text_.size(), bytes, std::move(owner)});
  shared_bytes_ += bytes.size();
}

void ReplyBuffer::append(ReplyBuffer& other) {
  // A long text is not copied if this buffer can take over the memory of the other one.
  if (text_.empty() && shared_.empty() && other.text_.size() > kKeptTextBytes &&
      kept_bytes_max_ == other.kept_bytes_max_) {
    std::swap(*this, other);
  }
  if (other.shared_.empty()) {
    text_.append(other.text_, other.text_consumed_);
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
  shared_.clear();
  if (shared_.capacity() > kIdleSharedCapacityMax) std::vector<SharedSlice>().swap(shared_);
  text_consumed_ = first_shared_ = shared_bytes_ = dropped_ = 0;
}

void ReplyBuffer::truncate_to(Position end) {
  for (size_t i = end.shared; i < shared_.size(); ++i) shared_bytes_ -= shared_[i].bytes.size();
  shared_.resize(end.shared);
  text_.resize(end.text);
  dropped_ = end.dropped;
}

void ReplyBuffer::drop_front(size_t bytes) {
  for (;;) {
    const size_t of_text = std::min(bytes, text_end() - text_consumed_);
    text_consumed_ += of_text;
    bytes -= of_text;
    if (bytes == 0) return;
    SharedSlice& shared = shared_[first_shared_];
    const size_t of_shared = std::min(bytes, shared.bytes.size());
    shared.bytes.remove_prefix(of_shared);
    shared_bytes_ -= of_shared;
    bytes -= of_shared;
    if (!shared.bytes.empty()) return;
    shared.owner.reset();
    ++first_shared_;
  }
}

void ReplyBuffer::move_front(size_t bytes, ReplyBuffer& to) {
  while (bytes > 0) {
    const std::string_view piece = front().substr(0, bytes);
    if (text_consumed_ < text_end()) {
      to.text_.append(piece);
    } else {
      to.append_shared(shared_[first_shared_].owner, piece);
    }
    drop_front(piece.size());
    bytes -= piece.size();
  }
}

}  // namespace raftkv::resp
