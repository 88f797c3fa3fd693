#include "storage/data/type/list.h"

namespace raftkv::data {

void List::Editor::insert(uint64_t place, std::string_view element) {
  constexpr Form kForm{Order::kPlace, ValueForm::kNone};
  if (!elements_.exists()) elements_ = BTree(kForm, {element});
  elements_.insert(place, {element});
}

}  // namespace raftkv::data
