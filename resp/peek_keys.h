// Looks ahead in a pipeline, so that the memory of its keys can be fetched in parallel.
#pragma once

#include <cstddef>
#include <span>
#include <string_view>

namespace raftkv::resp {

// Fills `keys` with the first argument of the requests at the front of `input`, and returns their
// number. That is the key in nearly all commands; a script's is the third. It is only a hint: the
// input is not validated, and the search ends at anything but a short, complete multibulk request.
size_t peek_keys(std::string_view input, std::span<std::string_view> keys);

}  // namespace raftkv::resp
