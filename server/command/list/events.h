// The names of the keyspace notifications for pushes and pops.
#pragma once

#include <string_view>

#include "storage/data/type/list.h"

namespace raftkv::server::list {

inline std::string_view push_event(data::ListEnd end) {
  return end == data::ListEnd::kHead ? "lpush" : "rpush";
}
inline std::string_view pop_event(data::ListEnd end) {
  return end == data::ListEnd::kHead ? "lpop" : "rpop";
}

}  // namespace raftkv::server::list
