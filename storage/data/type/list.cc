#include "storage/data/type/list.h"

#include "base/check.h"

namespace raftkv::data {

void List::Editor::insert(uint64_t rank, std::string_view element) {
  if (!elements_.exists()) elements_ = BTree(kForm, {element});
  elements_.insert(rank, {element});
}

Trees List::Builder::finish() {
  Trees trees;
  RAFTKV_CHECK(elements_.finish(trees[0]), "a list was refused for its duplicate elements");
  return trees;
}

}  // namespace raftkv::data
