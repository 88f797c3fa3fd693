#include "server/replica/state/library_table.h"

#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "server/lua/interpreter.h"
#include "server/replica/state/library_codec.h"

namespace raftkv::server {

namespace {

// The bytes: a version, then for each library the SHA-1 of its code, and its functions.
constexpr char kLibrariesVersion = 1;
constexpr size_t kShaBytes = 40;

}  // namespace

void LibraryTable::put(const LibraryRef& library) {
  remove(library->name);
  libraries_.put(library);
  data::record_undo(undo_, 0, [this, library] { libraries_.remove(library->name); });
}

bool LibraryTable::remove(std::string_view name) {
  const LibraryRef library = libraries_.find(name);
  if (library == nullptr) return false;
  libraries_.remove(library->name);
  data::record_undo(undo_, library->bytes(), [this, library] { libraries_.put(library); });
  return true;
}

void LibraryTable::clear() {
  while (!libraries_.all().empty()) remove(libraries_.all().begin()->first);
}

void LibraryTable::begin_scan(Take take) {
  RAFTKV_CHECK(scan_sink_ == nullptr, "a scan of the libraries is already running");
  scan_sink_ = std::move(take);
  scan_sink_(std::string_view(&kLibrariesVersion, 1));
  for (const auto& [name, library] : libraries_.all()) unscanned_.push_back(library);
}

bool LibraryTable::advance_scan(size_t steps) {
  RAFTKV_CHECK(scan_sink_ != nullptr, "no scan is running");
  for (; steps > 0 && !unscanned_.empty(); --steps) {
    scan_sink_(unscanned_.back()->sha);
    scan_sink_(encode_functions(unscanned_.back()->functions));
    unscanned_.pop_back();
  }
  if (!unscanned_.empty()) return true;
  abandon_scan();
  return false;
}

void LibraryTable::abandon_scan() {
  scan_sink_ = nullptr;
  unscanned_.clear();
}

std::vector<storage::SnapshotPart::Code> LibraryTable::library_codes() const {
  std::vector<Code> codes;
  for (const auto& [name, library] : libraries_.all()) codes.emplace_back(library, &library->code);
  return codes;
}

Result<LibraryTable> LibraryTable::decode(std::string_view bytes,
                                          const std::vector<std::string>& codes) {
  if (bytes.empty() || bytes.front() != kLibrariesVersion) {
    return std::unexpected(std::string("unsupported format version; upgrade this node"));
  }
  bytes.remove_prefix(1);
  std::map<std::string, const std::string*, std::less<>> by_sha;
  for (const std::string& code : codes) by_sha.emplace(lua::sha1_hex(code), &code);
  LibraryTable table;
  while (!bytes.empty()) {
    const auto code = by_sha.find(bytes.substr(0, kShaBytes));
    if (code == by_sha.end()) return std::unexpected(std::string("a library's code is missing"));
    bytes.remove_prefix(kShaBytes);
    auto functions = decode_functions(bytes);
    auto head = lua::read_library_head(*code->second);
    if (!functions || !head) return std::unexpected(std::string("could not decode a library"));
    table.libraries_.put(make_library(std::move(*head), *code->second, std::move(*functions)));
  }
  if (table.libraries_.all().size() != codes.size()) {
    return std::unexpected(std::string("found code that does not belong to any library"));
  }
  return table;
}

data::Keyspace::Digest LibraryTable::digest() const {
  data::Keyspace::Digest sum;
  for (const auto& [name, library] : libraries_.all()) {
    const std::string bytes = library->sha + encode_functions(library->functions);
    const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
    sum.low += hash.low64;
    sum.high += hash.high64;
  }
  return sum;
}

}  // namespace raftkv::server
