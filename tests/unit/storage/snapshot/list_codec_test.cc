// Lists in RDB files.

#include <gtest/gtest.h>

#include "storage/data/type/list.h"
#include "storage/snapshot/rdb/rdb_payload.h"
#include "tests/unit/storage/snapshot/rdb_kit.h"

namespace raftkv::test {
namespace {

using data::List;
using data::ListEnd;

// A packed node with an element of 512 MiB would be longer than any string of a file may be. Each
// node that writes a snapshot would end.
TEST(ListCodec, AVeryLongElementStandsAlone) {
  const std::string elements[] = {"a", std::string((size_t{64} << 20) + 1, 'x'), "b", "c"};
  data::Trees trees;
  data::LazyFreeQueue lazy_free;
  List::Editor list(trees, lazy_free);
  for (const std::string& element : elements) list.push(ListEnd::kTail, element);
  const std::string payload =
      storage::dump_value(data::ValueRef(data::Type::kList, std::move(trees))).str();
  constexpr char kPlain = 1;
  EXPECT_EQ(payload[1], 3) << "parts";
  EXPECT_EQ(payload[payload.find("a") + 3], kPlain);
  const auto value = storage::restore_value(payload);
  ASSERT_TRUE(value.has_value()) << value.error().text;
  data::Cursor at = data::view_of<List>(*value).at(0);
  for (const std::string& element : elements) {
    ASSERT_TRUE(at);
    EXPECT_TRUE(at.key() == element);
    at.next();
  }
  EXPECT_FALSE(at);
}

}  // namespace
}  // namespace raftkv::test
