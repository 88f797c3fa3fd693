// Builds a B+ tree from the bottom up, which is several times as fast as inserting each record.
//
// The records may come in any order. The builder sorts them in batches, and packs each batch into
// full leaves. If the input was sorted, these are the leaves of the tree. Otherwise they form
// sorted runs, which are merged at the end. The merge frees each leaf when it has read it, so a
// build needs little more memory than its result.
//
// The memory ceiling may stop any method. The builder can then only be destroyed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "storage/data/btree/btree.h"
#include "storage/data/btree/record_batch.h"

namespace raftkv::data {

class TreeBuilder {
 public:
  explicit TreeBuilder(Form form) : batch_(form) {}

  Form form() const { return batch_.form(); }
  // For a small container that outgrows its encoding. The order must be kInserted, and may become
  // kHash. The records so far must have the same bytes in the new form.
  void set_form(Form form);
  uint64_t size() const { return size_; }

  // With kRank and kInserted, the record comes last. With kInserted, all records must fit into one
  // RecordBatch.
  void add(const Record& record);
  // Sets `tree`, unless there are no records. False if two records have the same key, which only
  // kRank allows. Call this once.
  [[nodiscard]] bool finish(BTree& tree);

 private:
  void flush();
  void merge_runs();

  RecordBatch batch_;
  std::vector<PageRef> leaves_;
  std::vector<size_t> run_ends_;  // the indexes in leaves_ at which the keys stop ascending
  uint64_t size_ = 0;
  bool has_duplicates_ = false;
};

}  // namespace raftkv::data
