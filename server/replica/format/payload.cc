#include "server/replica/format/payload.h"

#include <algorithm>

#include "base/check.h"
#include "base/wire.h"
#include "storage/data/databases.h"

namespace raftkv::server {

namespace {

// Flags in a command's argument count.
constexpr uint64_t kNamesDatabase = uint64_t{1} << 32;
constexpr uint64_t kHasPatternResults = uint64_t{1} << 33;

// A command leaves this much spare capacity, so that a stamp can be put before a large one without
// allocating a second buffer.
constexpr size_t kStampBytesMax = 3 + 3 * kVarintBytesMax;

constexpr uint64_t kReplayInputsRecord = 1;
constexpr uint64_t kExpiryRecord = 2;
constexpr uint64_t kMessageRecord = 3;
constexpr uint64_t kCutoffRecord = 4;

}  // namespace

size_t encoded_size(Args args) {
  size_t size = 2 * kVarintBytesMax;
  for (std::string_view arg : args) size += kVarintBytesMax + arg.size();
  return size;
}

void append_command(std::string& out, Args args, uint32_t database,
                    std::string_view pattern_results) {
  const uint64_t head = args.size() + (database != 0 ? kNamesDatabase : 0) +
                        (pattern_results.empty() ? 0 : kHasPatternResults);
  // Each command passes here, and one resize is faster than an append for each part.
  const size_t before = out.size();
  out.resize_and_overwrite(before + encoded_size(args) + kStampBytesMax, [&](char* begin, size_t) {
    char* end = begin + before;
    end += write_varint(end, head);
    if (database != 0) end += write_varint(end, database);
    for (std::string_view arg : args) {
      end += write_varint(end, arg.size());
      end += arg.copy(end, arg.size());
    }
    return static_cast<size_t>(end - begin);
  });
  if (pattern_results.empty()) return;
  put_varint(out, pattern_results.size());
  out += pattern_results;
}

void append_replay_inputs(std::string& out, const ReplayInputs& replay_inputs) {
  for (const uint64_t number : {0UL, 0UL, kReplayInputsRecord, replay_inputs.time_us,
                                replay_inputs.seed, replay_inputs.writes}) {
    put_varint(out, number);
  }
}

void append_expiry(std::string& out, uint64_t limit) {
  for (const uint64_t number : {0UL, 0UL, kExpiryRecord, limit}) put_varint(out, number);
}

void append_message(std::string& out, const LoggedMessage& message) {
  for (const uint64_t number : {0UL, 0UL, kMessageRecord, message.to_shard ? 1UL : 0UL})
    put_varint(out, number);
  put_text(out, message.channel);
  put_text(out, message.text);
}

void append_cutoff(std::string& out, const SubscriberCutoff& cutoff) {
  for (const uint64_t number :
       {0UL, 0UL, kCutoffRecord, cutoff.term, cutoff.proxy, cutoff.connection})
    put_varint(out, number);
}

uint64_t PayloadReader::varint() {
  uint64_t value = 0;
  for (unsigned shift = 0; shift < 64; shift += 7) {
    RAFTKV_CHECK(!rest_.empty(), "a log entry's payload ends inside a number");
    const auto byte = static_cast<unsigned char>(rest_.front());
    rest_.remove_prefix(1);
    value |= uint64_t{byte & 0x7fu} << shift;
    if (byte < 0x80) return value;
  }
  die("a log entry's payload contains an overlong integer");
}

std::string_view PayloadReader::string() {
  const uint64_t length = varint();
  RAFTKV_CHECK(length <= rest_.size(), "a log entry's payload ends inside a string");
  const std::string_view bytes = rest_.substr(0, length);
  rest_.remove_prefix(length);
  return bytes;
}

PayloadReader::Record PayloadReader::next() {
  const uint64_t head = varint();
  if (head != 0) {
    read_command(head);
    return Record::kCommand;
  }
  const uint64_t kind = varint() == 0 ? varint() : 0;
  if (kind == kReplayInputsRecord) {
    replay_inputs_ = {.time_us = varint(), .seed = varint(), .writes = varint()};
    return Record::kReplayInputs;
  }
  if (kind == kMessageRecord) {
    to_shard_ = varint() != 0;
    args_ = {string(), string()};
    return Record::kMessage;
  }
  if (kind == kCutoffRecord) {
    cutoff_ = {.term = varint(), .proxy = varint(), .connection = varint()};
    return Record::kCutoff;
  }
  RAFTKV_CHECK(kind == kExpiryRecord,
               "the log holds a record that this version does not know; upgrade this node");
  expiry_limit_ = varint();
  return Record::kExpiry;
}

Args PayloadReader::next_command() {
  const Record record = next();
  RAFTKV_CHECK(record == Record::kCommand, "a payload lacks an expected command");
  return args_;
}

void PayloadReader::read_command(uint64_t head) {
  const uint64_t database = (head & kNamesDatabase) != 0 ? varint() : 0;
  RAFTKV_CHECK(database < data::Databases::kMax,
               "the log names a database that this version does not have; upgrade this node");
  database_ = static_cast<uint32_t>(database);
  const uint64_t argc = head & ~(kNamesDatabase | kHasPatternResults);
  RAFTKV_CHECK(argc > 0, "a log entry holds a command without a name");
  RAFTKV_CHECK(argc <= rest_.size(), "a log entry's payload ends inside a command");
  args_.clear();
  args_.reserve(argc);
  for (uint64_t i = 0; i < argc; ++i) args_.push_back(string());
  pattern_results_ = (head & kHasPatternResults) != 0 ? string() : std::string_view();
}

}  // namespace raftkv::server
