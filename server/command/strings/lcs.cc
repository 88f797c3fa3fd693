// LCS: the longest common subsequence of two strings.

#include <algorithm>
#include <bit>
#include <vector>

#include "server/command/args/args.h"
#include "server/command/strings/handlers.h"

namespace raftkv::server::strings {
namespace {

struct LcsOptions {
  bool length_only = false;
  bool ranges = false;
  bool with_length = false;
  int64_t length_min = 0;  // shorter ranges are left out
};

LcsOptions read_lcs_options(ArgReader& in) {
  LcsOptions options;
  while (in.more()) {
    if (in.option("MINMATCHLEN", 1)) {
      options.length_min = std::max<int64_t>(in.integer(), 0);
    } else if (!in.flag("IDX", options.ranges) && !in.flag("LEN", options.length_only) &&
               !in.flag("WITHMATCHLEN", options.with_length)) {
      in.fail(kSyntaxError);
    }
  }
  if (options.ranges && options.length_only) {
    in.fail("ERR If you want both the length and indexes, please just use IDX.");
  }
  return options;
}

// For each pair of prefixes of two strings, the length of their longest common subsequence. One
// more byte of the second string (one column) increases it by one or not at all. So each cell is a
// bit, and 64 cells are computed at a time (Hyyro, "Bit-parallel LCS-length computation revisited",
// 2004). For two strings of 11 KB this takes some milliseconds; cell by cell it would take half a
// second.
class LcsTable {
 public:
  // Without `whole`, the table has only the last row.
  LcsTable(std::string_view rows, std::string_view columns, bool whole)
      : words_((columns.size() + kBits - 1) / kBits) {
    const std::vector<std::vector<uint64_t>> positions = positions_of(rows, columns);
    grows_.resize((whole ? rows.size() + 1 : 1) * words_);
    std::vector<uint64_t> stays(words_, ~uint64_t{0});
    for (size_t row = 1; row <= rows.size(); ++row) {
      add_row(stays, positions[static_cast<unsigned char>(rows[row - 1])]);
      if (whole) store(stays, row);
    }
    if (!whole) store(stays, 0);
  }

  // Whether the length at (row, column) is greater than at (row, column - 1).
  bool length_grows_at(size_t row, size_t column) const {
    return (grows_[row * words_ + (column - 1) / kBits] >> ((column - 1) % kBits) & 1) != 0;
  }
  size_t length(size_t row, size_t column) const {
    const uint64_t* const words = grows_.data() + row * words_;
    size_t length = 0;
    for (size_t i = 0; i < column / kBits; ++i) length += std::popcount(words[i]);
    const size_t rest = column % kBits;
    if (rest != 0) length += std::popcount(words[column / kBits] << (kBits - rest));
    return length;
  }
  size_t length() const {
    size_t length = 0;
    for (size_t i = grows_.size() - words_; i < grows_.size(); ++i) {
      length += std::popcount(grows_[i]);
    }
    return length;
  }

 private:
  static constexpr size_t kBits = 64;

  // For each byte in `rows`, its positions in `columns`, as bits.
  std::vector<std::vector<uint64_t>> positions_of(std::string_view rows,
                                                  std::string_view columns) const {
    std::vector<std::vector<uint64_t>> positions(256);
    for (const char c : rows) positions[static_cast<unsigned char>(c)].resize(words_);
    for (size_t i = 0; i < columns.size(); ++i) {
      std::vector<uint64_t>& of_byte = positions[static_cast<unsigned char>(columns[i])];
      if (!of_byte.empty()) of_byte[i / kBits] |= uint64_t{1} << (i % kBits);
    }
    return positions;
  }

  static void add_row(std::vector<uint64_t>& stays, const std::vector<uint64_t>& positions) {
    uint64_t carry = 0;
    for (size_t i = 0; i < stays.size(); ++i) {
      const uint64_t before = stays[i];
      uint64_t sum = 0;
      const bool first = __builtin_add_overflow(before, before & positions[i], &sum);
      const bool second = __builtin_add_overflow(sum, carry, &sum);
      carry = first || second ? 1 : 0;
      stays[i] = sum | (before & ~positions[i]);
    }
  }
  void store(const std::vector<uint64_t>& stays, size_t row) {
    for (size_t i = 0; i < words_; ++i) grows_[row * words_ + i] = ~stays[i];
  }

  size_t words_;
  std::vector<uint64_t> grows_;
};

// A position in the LCS table, for backtracking from the last cell to the first.
class LcsCursor {
 public:
  LcsCursor(const LcsTable& table, size_t row, size_t column)
      : table_(table), row_(row), column_(column), here_(table.length(row, column)) {
    refresh_length_above();
  }

  size_t above() const { return above_; }
  size_t left() const { return here_ - (table_.length_grows_at(row_, column_) ? 1 : 0); }
  void go_up() {
    here_ = above_;
    --row_;
    refresh_length_above();
  }
  void go_left() {
    here_ = left();
    above_ -= table_.length_grows_at(row_ - 1, column_) ? 1 : 0;
    --column_;
  }
  // Moves diagonally, for a cell where both strings have the same byte: it is part of the LCS.
  void go_diagonally() {
    --here_;
    --row_;
    --column_;
    refresh_length_above();
  }

 private:
  void refresh_length_above() { above_ = row_ == 0 ? 0 : table_.length(row_ - 1, column_); }

  const LcsTable& table_;
  size_t row_;
  size_t column_;
  size_t here_;       // the length at this cell
  size_t above_ = 0;  // the length one row above
};

// A run of equal bytes: a[a_first .. a_first + length) and b[b_first .. b_first + length).
struct MatchingRun {
  size_t a_first = 0;
  size_t b_first = 0;
  size_t length = 0;
};

// The runs that make up the subsequence, from the last to the first. If dropping the last byte of a
// or that of b gives the same length, b's is dropped, as in Redis. The rows of `table` are a's
// bytes, or b's if `transposed`.
std::vector<MatchingRun> find_runs(const LcsTable& table, std::string_view a, std::string_view b,
                                   bool transposed) {
  std::vector<MatchingRun> runs;
  bool open = false;  // the next equal bytes belong to the last run
  size_t i = a.size();
  size_t j = b.size();
  LcsCursor position = transposed ? LcsCursor(table, j, i) : LcsCursor(table, i, j);
  while (i > 0 && j > 0) {
    if (a[i - 1] == b[j - 1]) {
      if (!open) runs.push_back({i, j, 0});
      open = true;
      --i;
      --j;
      position.go_diagonally();
      runs.back() = {i, j, runs.back().length + 1};
      continue;
    }
    open = false;
    const bool shorten_a =
        transposed ? position.left() > position.above() : position.above() > position.left();
    --(shorten_a ? i : j);
    if (shorten_a == transposed) {
      position.go_left();
    } else {
      position.go_up();
    }
  }
  return runs;
}

void reply_range(resp::ReplyWriter& reply, size_t first, size_t length) {
  reply.array(2);
  reply.integer(static_cast<int64_t>(first));
  reply.integer(static_cast<int64_t>(first + length - 1));
}

void reply_runs(DataContext& context, std::vector<MatchingRun> runs, size_t total,
                const LcsOptions& options) {
  std::erase_if(runs, [&](const MatchingRun& run) {
    return static_cast<int64_t>(run.length) < options.length_min;
  });
  resp::ReplyWriter& reply = context.reply;
  reply.map(2);
  reply.bulk("matches");
  reply.array(runs.size());
  for (const MatchingRun& run : runs) {
    reply.array(options.with_length ? 3 : 2);
    reply_range(reply, run.a_first, run.length);
    reply_range(reply, run.b_first, run.length);
    if (options.with_length) reply.integer(static_cast<int64_t>(run.length));
  }
  reply.bulk("len");
  reply.integer(static_cast<int64_t>(total));
}

// Returns the bytes that Redis would allocate for its LCS table, so that LCS can refuse the same
// strings as Redis does.
uint64_t redis_lcs_table_bytes(std::string_view a, std::string_view b) {
  return (a.size() + 1) * (b.size() + 1) * sizeof(uint32_t);
}

}  // namespace

void lcs(DataContext& context) {
  const data::Entry* entries[] = {lookup_read(context, context.args[1]),
                                  lookup_read(context, context.args[2])};
  std::string_view values[2];
  data::IntBuffer buffers[2];
  for (int i = 0; i < 2; ++i) {
    if (!entries[i]) continue;
    if (data::type_of(*entries[i]) != data::Type::kString) {
      return context.reply.error("ERR The specified keys must contain string values");
    }
    values[i] = data::string_of(*entries[i], buffers[i]);
  }
  ArgReader in(context.args, 3);
  const LcsOptions options = read_lcs_options(in);
  if (in.failed()) return context.reply.error(in.error());
  const auto [a, b] = values;
  if (redis_lcs_table_bytes(a, b) > static_cast<uint64_t>(kStringBytesMax)) {
    return context.reply.error(
        "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len");
  }
  // One row per byte of the shorter string, one bit per byte of the longer: this fills words best.
  const bool transposed = b.size() < a.size();
  const LcsTable table(transposed ? b : a, transposed ? a : b, !options.length_only);
  const size_t total = table.length();
  if (options.length_only) return context.reply.integer(static_cast<int64_t>(total));
  const std::vector<MatchingRun> runs = find_runs(table, a, b, transposed);
  if (options.ranges) return reply_runs(context, runs, total, options);
  std::string result;
  result.reserve(total);
  for (size_t i = runs.size(); i-- > 0;) result.append(a.substr(runs[i].a_first, runs[i].length));
  context.reply.bulk(result);
}

}  // namespace raftkv::server::strings
