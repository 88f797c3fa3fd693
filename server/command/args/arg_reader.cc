#include "server/command/args/arg_reader.h"

namespace raftkv::server {

int64_t ArgReader::integer(std::string_view no_integer) {
  return require(parse_integer(word()), no_integer);
}

int64_t ArgReader::integer(IntegerRange range, std::string_view outside,
                           std::string_view no_integer) {
  const int64_t value = integer(no_integer);
  if (value >= range.min && value <= range.max) return value;
  fail(outside);
  return 0;
}

void ArgReader::fail(std::string_view error) {
  if (!failed()) error_ = error;
  words_ = {};
}

}  // namespace raftkv::server
