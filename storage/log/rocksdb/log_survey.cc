#include "storage/log/rocksdb/log_survey.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

#include "raft/codec.h"
#include "storage/log/record.h"

namespace raftkv::storage {
namespace {

// Visits all keys that can be read. RocksDB stops at a block or a file that it can't read; this
// goes on after it.
class StubbornIterator {
 public:
  StubbornIterator(const RocksDatabase& database, raft::Index from) : from_(from) {
    rocksdb::ReadOptions options;
    options.verify_checksums = false;
    options.fill_cache = false;
    options.readahead_size = 4 << 20;
    it_.reset(database.db().NewIterator(options, database.log()));
    if (!reads_from(from_)) leap();
  }

  bool valid() const { return it_->Valid(); }
  std::string_view key() const { return {it_->key().data(), it_->key().size()}; }
  std::string_view value() const { return {it_->value().data(), it_->value().size()}; }
  // `index`: the one after the last entry that was found.
  void next(raft::Index index) {
    it_->Next();
    if (it_->status().ok()) return;
    from_ = std::max(from_ + 1, index);  // moves on in any case
    if (!reads_from(from_)) leap();
  }

 private:
  bool reads_from(raft::Index index) {
    const EntryKey key = entry_key(index);
    it_->Seek(rocksdb::Slice(key.data(), key.size()));
    return it_->status().ok();
  }
  // Moves to the first index after `from_` from which something can be read. If there is none, this
  // is not valid any more.
  void leap() {
    raft::Index bad = from_;
    raft::Index step = 1;
    while (bad + step > bad && !reads_from(bad + step)) {
      bad += step;
      step *= 2;
    }
    if (bad + step <= bad) return;  // the highest possible index was reached
    from_ = bad + step;
    while (from_ - bad > 1) {
      const raft::Index middle = bad + (from_ - bad) / 2;
      (reads_from(middle) ? from_ : bad) = middle;
    }
    reads_from(from_);
  }

  raft::Index from_;
  std::unique_ptr<rocksdb::Iterator> it_;
};

}  // namespace

std::string describe(const std::vector<LostEntries>& lost) {
  constexpr size_t kNamed = 5;
  std::string text;
  for (size_t i = 0; i < std::min(lost.size(), kNamed); ++i) {
    const LostEntries& part = lost[i];
    if (i > 0) text += ", ";
    text += part.first == part.last ? fmt::format("entry {}", part.first)
                                    : fmt::format("entries {} to {}", part.first, part.last);
  }
  if (lost.size() > kNamed) text += fmt::format(" and more in {} places", lost.size() - kNamed);
  return text;
}

Survey survey_log(const RocksDatabase& database, const LogExtent& extent,
                  const std::function<void(const raft::Entry&)>& visit) {
  Survey survey;
  raft::Index next = extent.first_index;
  raft::Term term = extent.base_term;
  // The entries between two that are found are lost.
  const auto found = [&](raft::Index index) {
    if (index > next) survey.lost.push_back({.first = next, .last = index - 1});
    next = index + 1;
  };
  for (StubbornIterator it(database, next); it.valid(); it.next(next)) {
    // The key itself may be damaged: only an intact record tells for sure which entry it is.
    const auto index = parse_entry_key(it.key());
    if (!index || *index < next || *index > extent.last_index) continue;
    const std::string_view record = it.value();
    const auto entry = decode_entry_record(*index, record);
    if (!entry && is_of_another_release(record)) survey.of_another_release = *index;
    // An old entry of an earlier term shows again if the one that replaced it is damaged.
    if (!entry || entry->term < term) continue;
    term = entry->term;
    found(*index);
    visit(*entry);
  }
  found(extent.last_index + 1);
  return survey;
}

LogDamage assess_damage(const RocksDatabase& database, const LogExtent& extent,
                        const std::string& what) {
  LogDamage damage;
  const Survey survey = survey_log(database, extent, [&damage](const raft::Entry& entry) {
    if (entry.kind != raft::EntryKind::kMembership || !entry.payload) return;
    if (auto known = raft::decode_membership(*entry.payload)) damage.membership = *std::move(known);
  });
  damage.text = what + (survey.lost.empty() ? "; each entry by itself can still be read"
                                            : "; lost are " + describe(survey.lost));
  return damage;
}

}  // namespace raftkv::storage
