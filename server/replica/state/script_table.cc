#include "server/replica/state/script_table.h"

#include <xxhash.h>

#include <utility>

#include "base/check.h"
#include "base/wire.h"
#include "server/lua/interpreter.h"

namespace raftkv::server {

namespace {

// The bytes: a version, the last order, the number of scripts, then for each one its order, length
// and source. All numbers but the version have 8 bytes.
constexpr char kScriptsVersion = 1;
constexpr size_t kScriptOverheadBytes = 256;

std::string_view take(std::string_view& bytes, uint64_t size) {
  const std::string_view taken = bytes.substr(0, size);
  bytes.remove_prefix(taken.size());
  return taken;
}

uint64_t consume_uint64(std::string_view& bytes) {
  return load_little_endian(take(bytes, sizeof(uint64_t)));
}

}  // namespace

ScriptTable::Source ScriptTable::find(std::string_view sha) const {
  const auto at = scripts_.find(sha);
  return at == scripts_.end() ? nullptr : at->second.source;
}

std::string ScriptTable::add(std::string_view source, bool kept) {
  std::string sha = lua::sha1_hex(source);
  const auto known = scripts_.find(sha);
  if (known != scripts_.end() && (!kept || known->second.order == 0)) return sha;
  if (known != scripts_.end()) forget(sha);
  data::record_undo(undo_, 0, [this, sha, last_order = last_order_] {
    remove(sha);
    last_order_ = last_order;
  });
  put(sha, {std::make_shared<const std::string>(source), kept ? 0 : ++last_order_});
  if (evaluated_.size() > kEvaluatedMax) {
    forget(evaluated_.begin()->second);
    ++evictions_;
  }
  return sha;
}

void ScriptTable::put(std::string sha, Script script) {
  bytes_ += script.source->size() + kScriptOverheadBytes;
  if (script.order != 0) evaluated_.emplace(script.order, sha);
  scripts_.emplace(std::move(sha), std::move(script));
}

ScriptTable::Script ScriptTable::remove(std::string_view sha) {
  Script script = std::move(scripts_.extract(scripts_.find(sha)).mapped());
  bytes_ -= script.source->size() + kScriptOverheadBytes;
  evaluated_.erase(script.order);
  return script;
}

void ScriptTable::forget(std::string sha) {
  const Script script = remove(sha);
  data::record_undo(undo_, script.source->size(), [this, sha, script] { put(sha, script); });
}

void ScriptTable::clear() {
  while (!scripts_.empty()) forget(scripts_.begin()->first);
}

// --- snapshots and digests ----------------------------------------------------------------------

// A scan shares the sources, because they never change.
void ScriptTable::begin_scan(Take take) {
  RAFTKV_CHECK(scan_sink_ == nullptr, "a scan of the scripts is already running");
  scan_sink_ = std::move(take);
  std::string head(1, kScriptsVersion);
  put_fixed<uint64_t>(head, last_order_);
  put_fixed<uint64_t>(head, scripts_.size());
  scan_sink_(head);
  for (const auto& [sha, script] : scripts_) unscanned_.push_back(script);
}

bool ScriptTable::advance_scan(size_t steps) {
  RAFTKV_CHECK(scan_sink_ != nullptr, "no scan is running");
  for (; steps > 0 && !unscanned_.empty(); --steps) {
    std::string head;
    put_fixed<uint64_t>(head, unscanned_.back().order);
    put_fixed<uint64_t>(head, unscanned_.back().source->size());
    scan_sink_(head);
    scan_sink_(*unscanned_.back().source);
    unscanned_.pop_back();
  }
  if (!unscanned_.empty()) return true;
  abandon_scan();
  return false;
}

void ScriptTable::abandon_scan() {
  scan_sink_ = nullptr;
  unscanned_.clear();
}

Result<ScriptTable> ScriptTable::decode(std::string_view bytes) {
  if (bytes.empty() || bytes.front() != kScriptsVersion) {
    return std::unexpected(std::string("unsupported format version; upgrade this node"));
  }
  bytes.remove_prefix(1);
  ScriptTable table;
  table.last_order_ = consume_uint64(bytes);
  for (uint64_t count = consume_uint64(bytes); count > 0; --count) {
    const uint64_t order = consume_uint64(bytes);
    const uint64_t size = consume_uint64(bytes);
    if (size > bytes.size()) return std::unexpected(std::string("the data is truncated"));
    if (order > table.last_order_ || (order != 0 && table.evaluated_.contains(order))) {
      return std::unexpected(std::string("invalid script order"));
    }
    const std::string_view source = take(bytes, size);
    std::string sha = lua::sha1_hex(source);
    if (table.scripts_.contains(sha)) return std::unexpected(std::string("duplicate script"));
    table.put(std::move(sha), {std::make_shared<const std::string>(source), order});
  }
  if (!bytes.empty()) return std::unexpected(std::string("unexpected trailing bytes"));
  return table;
}

data::Keyspace::Digest ScriptTable::digest() const {
  data::Keyspace::Digest sum;
  for (const auto& [sha, script] : scripts_) {
    const XXH128_hash_t hash = XXH3_128bits_withSeed(sha.data(), sha.size(), script.order);
    sum.low += hash.low64;
    sum.high += hash.high64;
  }
  return sum;
}

}  // namespace raftkv::server
