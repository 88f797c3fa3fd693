#include "storage/data/type/list.h"

namespace raftkv::data {

void List::Editor::insert(uint64_t rank, std::string_view element) {
  constexpr Form kForm{Order::kRank, ValueForm::kNone};
  if (!elements_.exists()) elements_ = BTree(kForm, {element});
  elements_.insert(rank, {element});
}

}  // namespace raftkv::data
