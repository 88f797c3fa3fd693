// The log as the core sees it: the terms of all entries, and the newest entries themselves. Older
// entries are durable and come from the host's LogReader. Of the compacted entries, only the term
// of the last one is still known.
#pragma once

#include <cstdint>
#include <deque>
#include <span>
#include <vector>

#include "raft/log_reader.h"
#include "raft/node.h"
#include "raft/types.h"

namespace raftkv::raft {

class Log {
 public:
  // `reader` must outlive the log.
  Log(const RecoveredState& recovered, const LogReader& reader);

  Index first_index() const { return base_index_ + 1; }  // last_index() + 1 if the log is empty
  // The entry before the first one: 0 and 0 if nothing was ever compacted.
  Index base_index() const { return base_index_; }
  Term base_term() const { return base_term_; }
  Index last_index() const { return last_index_; }
  Term last_term() const { return term_starts_.empty() ? base_term_ : term_starts_.back().term; }
  LogEnd end() const { return {last_term(), last_index()}; }
  uint64_t last_time_us() const { return last_time_us_; }

  // The term of the entry at `index`, which is from base_index() to last_index(). 0 for index 0.
  Term term_at(Index index) const;
  // True if the entry at `index` is known to have this term. A log that begins at 1 matches index 0
  // with term 0.
  bool matches(Index index, Term term) const {
    return index >= base_index_ && index <= last_index_ && term_at(index) == term;
  }
  // The last index that is at most `index` and whose term may be at most `term`. Terms before the
  // log are not known, so an `index` before the log is returned as it is.
  Index last_with_term_at_most(Index index, Term term) const;

  // Appends consecutive entries. The first one follows on any entry of the log, or on
  // base_index(). Entries that the log has from there on are dropped.
  void append(std::span<Entry> entries);
  void append(Entry entry) { append(std::span<Entry>(&entry, 1)); }

  // Appends the entries from `first` to at most `last` to `out`: no more than `bytes_limit`, but at
  // least one. Entries that are not in memory are read from the host.
  void read(Index first, Index last, size_t bytes_limit, std::vector<Entry>& out) const;

  Index first_in_memory() const { return tail_first_; }  // last_index() + 1 if there is none
  bool in_memory(Index index) const { return index >= tail_first_; }
  // The size of all entries after `index` that are in memory.
  size_t bytes_after(Index index) const;
  // Drops entries up to `index`, which must be durable, from memory until at most `bytes_max` are
  // left.
  void trim(Index index, size_t bytes_max);

  // Forgets the entries before `first`, which is at most last_index() + 1. Changes nothing if the
  // log begins at or after `first`.
  void compact(Index first);
  // Empties the log, which then begins after the last entry that a snapshot covers.
  void reset(Index index, Term term, uint64_t time_us);

  std::span<const TermStart> term_starts() const { return term_starts_; }

 private:
  struct Slot {
    Entry entry;
    uint64_t bytes_end;  // sum of Entry::bytes() over all entries up to and including this one
  };

  void truncate_from(Index index);
  void drop_first_in_memory();

  const LogReader& reader_;
  Index base_index_;
  Term base_term_;
  std::vector<TermStart> term_starts_;
  std::deque<Slot> tail_;
  Index tail_first_;
  uint64_t bytes_before_tail_ = 0;
  Index last_index_;
  uint64_t last_time_us_;
};

}  // namespace raftkv::raft
