// The checksum of Redis's files: CRC-64 with Jones's polynomial, reflected, with 0 at the start.
#pragma once

#include <cstdint>
#include <string_view>

namespace raftkv::storage {

// Continues the checksum `crc` with `bytes`. Several GB/s.
uint64_t crc64(uint64_t crc, std::string_view bytes);

}  // namespace raftkv::storage
