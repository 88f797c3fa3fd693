#include "storage/snapshot/rdb/rdb_packer.h"

#include <lzf.h>

#include <bit>
#include <utility>

#include "storage/snapshot/format/rdb_format.h"
#include "storage/snapshot/rdb/codec.h"

namespace raftkv::storage {
namespace {

// LZF must save at least this many bytes, because a compressed string has a longer header.
constexpr size_t kLongerHeaderBytes = 4;
// Compression counts as a success if it saves a fifth. It takes most of the time of a snapshot, and
// a quarter of the time of a load, which a smaller saving does not justify.
constexpr size_t kSavingDivisor = 5;
// A compression buffer larger than this is freed after each block, so that one huge value does not
// keep it large for the rest of the file.
constexpr size_t kBufferKept = size_t{1} << 20;

constexpr size_t kPieceBytes = size_t{128} << 10;

}  // namespace

class RdbPacker::Pieces {
 public:
  explicit Pieces(const OnPiece& on_piece) : on_piece_(on_piece) {}

  void add(size_t bytes) {
    bytes_ += bytes;
    if (bytes_ >= kPieceBytes) end();
  }
  void end() {
    if (bytes_ != 0) on_piece_(std::exchange(bytes_, 0));
  }

 private:
  const OnPiece& on_piece_;
  size_t bytes_ = 0;
};

void RdbPacker::pack(const RdbBlock& block, std::string& out, const OnPiece& on_piece) {
  out.reserve(out.size() + block.bytes.size());
  PackProgress rest{.block = block};
  Pieces pieces(on_piece);
  for (const RdbBlock::SharedValue& shared : block.shared_values) {
    pack_up_to(shared.offset, rest, out);
    pack_value(shared.value, block.unix_epoch, out, pieces);
  }
  pieces.end();
  pack_up_to(block.bytes.size(), rest, out);
  if (buffer_.size() > kBufferKept) buffer_ = {};
}

void RdbPacker::pack_up_to(size_t end, PackProgress& rest, std::string& out) {
  const std::string_view bytes = rest.block.bytes;
  const auto copy_up_to = [&](size_t next) {
    out += bytes.substr(rest.done, next - rest.done);
    rest.done = next;
  };
  const auto& long_strings = rest.block.long_strings;
  for (; compress_ && rest.long_strings != long_strings.size(); ++rest.long_strings) {
    const RdbBlock::LongString& field = long_strings[rest.long_strings];
    if (field.offset >= end) break;
    copy_up_to(field.offset);
    const size_t begin = field.offset + field.header;
    if (pack_compressed(bytes.substr(begin, field.length), out)) rest.done = begin + field.length;
  }
  copy_up_to(end);
}

void RdbPacker::pack_value(const data::ValueRef& value, data::TimeMs unix_epoch, std::string& out,
                           Pieces& pieces) {
  if (value.type() == data::Type::kString) return pack_string(value.string(), out, pieces);
  RdbBlock piece;
  piece.unix_epoch = unix_epoch;
  const auto pack_piece = [&] {
    PackProgress rest{.block = piece};
    pack_up_to(piece.bytes.size(), rest, out);
    const size_t packed = piece.bytes.size();
    piece.bytes.clear();
    piece.long_strings.clear();
    pieces.add(packed);
  };
  RdbEncoder encoder(piece, [&] {
    if (piece.bytes.size() >= kPieceBytes) pack_piece();
  });
  codec_of(value.type()).encode(value, encoder);
  pack_piece();
}

void RdbPacker::pack_string(std::string_view text, std::string& out, Pieces& pieces) {
  if (compress_ && pack_compressed(text, out)) return pieces.add(text.size());
  append_rdb_length(out, text.size());
  while (!text.empty()) {
    const std::string_view piece = text.substr(0, kPieceBytes);
    out += piece;
    text.remove_prefix(piece.size());
    pieces.add(piece.size());
  }
}

// Appends `text` as an LZF string. False, with nothing appended, if compression was skipped or does
// not shorten it.
bool RdbPacker::pack_compressed(std::string_view text, std::string& out) {
  const std::string_view shorter = compressed(text);
  if (shorter.empty()) return false;
  out.push_back(static_cast<char>(rdb::kSpecialForm | rdb::kLzf));
  append_rdb_length(out, shorter.size());
  append_rdb_length(out, text.size());
  out += shorter;
  return true;
}

std::string_view RdbPacker::compressed(std::string_view text) {
  CompressionHistory& history = histories_[static_cast<size_t>(std::bit_width(text.size()))];
  if (!history.next()) return {};
  const size_t room = text.size() - kLongerHeaderBytes;
  if (buffer_.size() < room) buffer_.resize(room);
  const unsigned length = lzf_compress(text.data(), static_cast<unsigned>(text.size()),
                                       buffer_.data(), static_cast<unsigned>(room));
  history.tried(length != 0 && length <= text.size() - text.size() / kSavingDivisor);
  return {buffer_.data(), length};
}

}  // namespace raftkv::storage
