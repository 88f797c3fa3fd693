// Packs the blocks of one file, one after the other. Shared values are encoded. Long strings are
// compressed (LZF) where that makes them shorter.
//
// Trying costs as much whether it helps or not. LZF's table of half a MiB is never in the cache
// when a short string begins, and pushes out what other threads have there. A snapshot of random
// values spent a third of its processor time on useless tries, and the walk over the dataset took
// nearly twice as long. So if strings of some length hardly ever become much shorter, only a few of
// them are tried.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "storage/snapshot/rdb/rdb_encoder.h"

namespace raftkv::storage {

class RdbPacker {
 public:
  // Without `compress`, strings stay as they are.
  explicit RdbPacker(bool compress) : compress_(compress) {}

  // Called between the pieces of large values. It may take away what was appended so far. `bytes`:
  // how much of these values was packed since the last call.
  using OnPiece = std::function<void(size_t bytes)>;

  // Appends the block's bytes to `out`.
  void pack(const RdbBlock& block, std::string& out, const OnPiece& on_piece);

 private:
  // How far the packing of a block has come.
  struct PackProgress {
    const RdbBlock& block;
    size_t done = 0;          // bytes of block.bytes packed so far
    size_t long_strings = 0;  // elements of block.long_strings packed so far
  };
  void pack_up_to(size_t end, PackProgress& rest, std::string& out);
  // Counts the packed bytes of large values, and calls OnPiece when there are enough.
  class Pieces;
  void pack_value(const data::ValueRef& value, data::TimeMs unix_epoch, std::string& out,
                  Pieces& pieces);
  void pack_string(std::string_view text, std::string& out, Pieces& pieces);
  bool pack_compressed(std::string_view text, std::string& out);

  // How well compression has worked for strings of similar lengths (up to twice as long).
  class CompressionHistory {
   public:
    // True if compression should be tried on the next string.
    bool next() { return score_ != 0 || ++skipped_ % kSampleInterval == 0; }
    void tried(bool shorter) {
      if (shorter) {
        score_ = std::min(score_ + kScorePerSuccess, kScoreMax);
      } else if (score_ != 0) {
        --score_;
      }
    }

   private:
    // A successful compression offsets this many failed ones. So as long as one string in five
    // shrinks, all are tried.
    static constexpr unsigned kScorePerSuccess = 4;
    // After this many failed compressions in a row, only one string in kSampleInterval is tried.
    static constexpr unsigned kScoreMax = 64;
    static constexpr unsigned kSampleInterval = 16;

    unsigned score_ = kScoreMax;
    unsigned skipped_ = 0;
  };

  // The compressed bytes, valid until the next call. Empty if they would not be fewer.
  std::string_view compressed(std::string_view text);

  const bool compress_;
  std::array<CompressionHistory, 32> histories_;  // by the length's number of bits
  std::string buffer_;
};

}  // namespace raftkv::storage
