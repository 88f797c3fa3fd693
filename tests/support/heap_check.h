// Fails a test program that ends with a data::heap_bytes() other than 0. In a server such a leak,
// or a wrong size in a deallocation, would count as retained values for ever.
#pragma once

#include <gtest/gtest.h>

#include "storage/data/primitives/allocate.h"

namespace raftkv::test {

class HeapCheck : public testing::Environment {
  void TearDown() override { EXPECT_EQ(data::heap_bytes(), 0u); }
};

inline const auto* const kHeapCheck = testing::AddGlobalTestEnvironment(new HeapCheck);

}  // namespace raftkv::test
