// Checks every page, and what each page says about the pages below it.

#include <fmt/format.h>

#include <optional>

#include "storage/data/btree/btree.h"
#include "storage/data/btree/inner_page.h"

namespace raftkv::data {
namespace {

class InvariantChecker {
 public:
  // Appends what is wrong to `found`.
  void check_page(const Page& page, Form form) {
    if (!(page.form() == form)) record_violation("a page has another form than the others", page);
    if (page.level == 0) {
      check_leaf(as_leaf(page));
    } else {
      check_inner(as_inner(page));
    }
  }
  std::string found;

 private:
  void record_violation(const char* what, const Page& page) {
    found += fmt::format("{} (level {}, {} records)\n", what, page.level, records_of(page));
  }

  void check_leaf(const LeafPage& page) {
    if (page.size() > page.memory()) record_violation("a page is larger than its memory", page);
    if (page.size() > LeafPage::kSizeMax && page.count > 1)
      record_violation("a page was not split", page);
    LeafPage::Position at = page.first();
    for (; at.index < page.count; at = page.next(at)) {
      const std::string_view key = page.record(at).key;
      const Probe probe(page.form().order, key);
      if (page.form().has_tags() && page.find(probe).index != at.index) {
        record_violation("a record is not found", page);
      }
      if (last_ && !comes_before(page.form().order, *last_, probe)) {
        record_violation("records are out of order", page);
      }
      last_ = probe;
    }
    if (at.begin != page.end().begin)
      record_violation("the size of a page is not that of its records", page);
  }

  void check_inner(const InnerPage& page) {
    uint64_t records = 0;
    size_t memory = 0;
    if (page.count == 0) record_violation("an inner page is empty", page);
    if (page.count > InnerPage::kChildrenMax) record_violation("an inner page was not split", page);
    for (unsigned i = 0; i < page.count; ++i) {
      const InnerPage::Child& child = page.children()[i];
      const bool ordered = page.form().order == Order::kHash || page.form().order == Order::kBytes;
      if (child.page->level + 1 != page.level)
        record_violation("a child has the wrong level", page);
      if (child.records == 0) record_violation("a child is empty", page);
      if (child.records != records_of(*child.page))
        record_violation("records are counted wrongly", page);
      if (page.level == 1 && child.leaf_size != as_leaf(*child.page).size()) {
        record_violation("the size of a page is wrong", page);
      }
      if (ordered && last_ && last_->key_hint > child.key_hint)
        record_violation("a guide is too low", page);
      if (ordered && child.key_hint > key_hint_of(*child.page))
        record_violation("a guide is too high", page);
      check_page(*child.page, page.form());
      records += child.records;
      memory += memory_of(*child.page);
    }
    if (records != page.records()) record_violation("records are summed wrongly", page);
    if (memory >= page.memory()) record_violation("memory is summed wrongly", page);
  }

  static bool comes_before(Order order, const Probe& a, const Probe& b) {
    if (order == Order::kRank || order == Order::kInserted) return true;
    return a.key_hint != b.key_hint ? a.key_hint < b.key_hint : a.key < b.key;
  }

  std::optional<Probe> last_;
};

}  // namespace

std::string BTree::check_invariants() const {
  if (root_ == nullptr) return "";
  InvariantChecker inspector;
  inspector.check_page(*root_, form());
  return inspector.found;
}

}  // namespace raftkv::data
