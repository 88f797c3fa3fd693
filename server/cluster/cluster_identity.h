// Ids of clusters and processes.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/command/table/host.h"

namespace raftkv::server {

// 40 hexadecimal characters that are computed from the members' ids and peer addresses. So nodes
// with the same --cluster agree on the id, and a data directory of another cluster is noticed.
std::string derive_cluster_id(const std::vector<Member>& members);

// 40 random hexadecimal characters.
std::string random_hex40();

}  // namespace raftkv::server
