// Limits replies that contain the same long value many times. Otherwise the reply to a short call
// could need more memory than there is: HMGET and MGET may name a value often, and HRANDFIELD,
// SRANDMEMBER and ZRANDMEMBER draw with repetition if the count is negative.
#pragma once

#include <cstddef>

#include "server/command/args/container_args.h"

namespace raftkv::server {

class RepeatedValues {
 public:
  static constexpr size_t kBytesMax = size_t{32} << 20;
  static constexpr char kError[] = "ERR reply would contain more than 32 MB of repeated values";

  // Construct it before anything is written to the reply. `names`: those of the values, or none if
  // the values are drawn.
  explicit RepeatedValues(DataContext& context, Args names = {})
      : reply_(context.reply), reply_start_(reply_.buffer().end()), names_(names) {}

  // Call it after each value. False if the reply became too long: it is an error now.
  bool within_limit() {
    if (reply_.buffer().text().size() - reply_start_.text <= bytes_max_) return true;
    if (!names_.empty() && !repeats_too_often<std::string_view>({names_.begin(), names_.end()})) {
      bytes_max_ = SIZE_MAX;  // few values are repeated: the dataset limits the reply
      return true;
    }
    reply_.buffer().truncate_to(reply_start_);
    reply_.error(kError);
    return false;
  }

 private:
  resp::ReplyWriter& reply_;
  const resp::ReplyBuffer::Position reply_start_;
  const Args names_;
  size_t bytes_max_ = kBytesMax;
};

}  // namespace raftkv::server
