// Gives arbitrary bytes to the reader of peer frames, and to the decoders of the frames of a
// snapshot transfer. The frames must not depend on how the stream is cut, memory must grow only
// with the bytes that have arrived, and what is decoded must be encoded to the same bytes. The
// payloads of the other frames have their own targets: fuzz_codec and fuzz_hello.
//
// Input: one byte for the limit and the size of the pieces, then the stream. The stream is read as
// it is, and again with correct checksums, which the fuzzer could not guess.
#include <algorithm>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <vector>

#include "server/peer/frame.h"
#include "server/peer/hello.h"
#include "server/peer/snapshot/snapshot_frames.h"
#include "tests/fuzz/seeds.h"

namespace {

using namespace raftkv::server;  // NOLINT(google-build-using-namespace): a program of one file
using raftkv::fuzz::require;

template <typename Value, typename Encode>
std::string encoded(const Value& value, Encode encode) {
  std::string bytes;
  encode(value, bytes);
  return bytes;
}

void encode_whole_chunk(const SnapshotChunk& chunk, std::string& out) {
  encode_chunk(chunk.offset, chunk.bytes, out);
}

void check_payload(const Frame& frame) {
  // An exact copy, so that the sanitizer notices each byte that is read after its end.
  const std::vector<char> copy(frame.payload.begin(), frame.payload.end());
  const std::string_view payload(copy.data(), copy.size());
  const auto round_trip = [payload](auto decode, auto encode) {
    const auto value = decode(payload);
    require(value ? encoded(*value, encode) == payload : !value.error().text.empty(),
            "a payload has one encoding, or is refused with a reason");
  };
  if (frame.type == FrameType::kOffer) round_trip(decode_offer, encode_offer);
  if (frame.type == FrameType::kAccept) round_trip(decode_accept, encode_accept);
  if (frame.type == FrameType::kChunk) round_trip(decode_chunk, encode_whole_chunk);
  if (frame.type == FrameType::kAck) round_trip(decode_ack, encode_ack);
  if (frame.type == FrameType::kResult) {
    const auto result = decode_result(payload);
    if (!result || *result) return;
    require(std::ranges::all_of(result->error().text, [](char c) { return c >= ' ' && c <= '~'; }),
            "a peer can't write control characters into the log");
  }
}

struct Outcome {
  std::string frames;  // encoded again
  std::string error;
  friend bool operator==(const Outcome&, const Outcome&) = default;
};

Outcome read_in_pieces(std::string_view stream, size_t piece_size, size_t payload_bytes_max) {
  constexpr size_t kSpareBytesMax = size_t{256} << 10;
  FrameReader reader(payload_bytes_max);
  Outcome outcome;
  for (size_t received = 0; received < stream.size();) {
    const std::span<char> space = reader.space();
    require(!space.empty(), "there is always room");
    require(space.size() <= kSpareBytesMax + 16 * received, "an announced length costs no memory");
    const size_t count = stream.copy(space.data(), std::min(piece_size, space.size()), received);
    reader.received(count);
    received += count;
    auto frame = reader.next();
    for (; frame && *frame; frame = reader.next()) {
      require((*frame)->payload.size() <= payload_bytes_max, "a frame respects the limit");
      check_payload(**frame);
      append_frame(outcome.frames, (*frame)->type, (*frame)->payload);
    }
    if (!frame) {
      outcome.error = frame.error().text;
      require(!outcome.error.empty(), "a refusal says what is wrong");
      break;
    }
  }
  require(stream.starts_with(outcome.frames), "frames are read as they were written");
  return outcome;
}

// Keeps the length and type of each complete frame, and writes the rest of its header anew.
std::string with_checksums(std::string_view stream) {
  std::string out;
  while (stream.size() >= kFrameHeaderBytes) {
    uint32_t length = 0;
    std::memcpy(&length, stream.data(), sizeof length);
    if (length > stream.size() - kFrameHeaderBytes) break;
    append_frame(out, static_cast<FrameType>(stream[sizeof length]),
                 stream.substr(kFrameHeaderBytes, length));
    stream.remove_prefix(kFrameHeaderBytes + length);
  }
  return out.append(stream);
}

std::vector<std::string> seeds() {
  std::string sent = "\x05";
  append_frame(sent, FrameType::kOffer,
               encoded(SnapshotOffer{.checksum = 7, .size = 5, .meta = "meta"}, encode_offer));
  append_frame(sent, FrameType::kChunk, encoded(SnapshotChunk{0, "bytes"}, encode_whole_chunk));
  append_frame(sent, FrameType::kPing, std::string(kPingBytes, 'p'));
  std::string answered = "\x83";
  append_frame(answered, FrameType::kAccept, encoded(SnapshotAccept{0, 64, 16}, encode_accept));
  append_frame(answered, FrameType::kAck, encoded(5, encode_ack));
  append_frame(answered, FrameType::kResult, encoded(SnapshotResult(42), encode_result));
  append_frame(answered, FrameType::kResult,
               encoded(SnapshotResult(std::unexpect, "the disk is full"), encode_result));
  return {sent, answered};
}

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  raftkv::fuzz::write_seeds_if_asked(*argc, *argv, seeds());
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  if (size == 0) return 0;
  const size_t payload_bytes_max = (data[0] & 0x80) != 0 ? 64 : size_t{1} << 30;
  const std::string raw(data + 1, data + size);
  for (const std::string& stream : {raw, with_checksums(raw)}) {
    require(read_in_pieces(stream, stream.size(), payload_bytes_max) ==
                read_in_pieces(stream, 1 + (data[0] & 0x7f), payload_bytes_max),
            "what is read does not depend on where the stream is cut");
  }
  return 0;
}
