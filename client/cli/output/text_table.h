// Text in columns that are as wide as their widest cell, two spaces apart.
#pragma once

#include <string>
#include <vector>

namespace raftkv::client {

// The first row is the header. All rows must have as many cells. Lines have no spaces at their end.
std::string format_table(const std::vector<std::vector<std::string>>& rows);

}  // namespace raftkv::client
