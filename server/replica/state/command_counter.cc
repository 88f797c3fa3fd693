#include "server/replica/state/command_counter.h"

#include <algorithm>
#include <string>

#include "base/text/reply_markers.h"

namespace raftkv::server {
namespace {

std::string printable(std::string_view code) {
  std::string text(code);
  for (char& c : text) {
    if (c <= ' ' || c > '~' || c == ':' || c == '#') c = '_';
  }
  return text;
}

}  // namespace

CommandCounter::CommandCounter(Stats& stats)
    : stats_(stats), entries_(CommandTable::instance().by_id().size()) {}

CommandStats& CommandCounter::of(const CommandSpec& spec) {
  // CONFIG RESETSTAT empties the map, so the pointers in entries_ are invalid.
  if (resets_ != stats_.resets) {
    std::ranges::fill(entries_, nullptr);
    resets_ = stats_.resets;
  }
  CommandStats*& entry = entries_.at(spec.id);
  if (entry == nullptr) [[unlikely]]
    entry = &stats_.commands[std::string(CommandTable::instance().full_name(spec))];
  return *entry;
}

void CommandCounter::count_call(const CommandSpec& spec, std::string_view reply) {
  CommandStats& stats = of(spec);
  ++stats.calls;
  if (reply.front() == '-') ++stats.failed;
}

void CommandCounter::uncount_call(const CommandSpec& spec) {
  CommandStats& stats = of(spec);
  if (stats.calls > 0) --stats.calls;  // CONFIG RESETSTAT may have come meanwhile
}

void CommandCounter::uncount_failed_call(const CommandSpec& spec) {
  uncount_call(spec);
  if (of(spec).failed > 0) --of(spec).failed;
}

// Counts an error by its code, the first word. Scripts can invent any codes, and each is kept until
// CONFIG RESETSTAT. So codes that are too many or too long are counted together, and some bytes are
// replaced: INFO has a colon after a code, and Prometheus rejects all metrics of a node if one
// label is not valid UTF-8.
void CommandCounter::count_error(std::string_view reply) {
  const std::string_view code = reply.substr(1, reply.find_first_of(" \r") - 1);
  constexpr size_t kCodesMax = 128;
  constexpr size_t kCodeBytesMax = 64;
  auto it = stats_.errors.find(code);
  if (it == stats_.errors.end()) {
    const bool fits = stats_.errors.size() < kCodesMax && code.size() <= kCodeBytesMax;
    it = stats_.errors.emplace(fits ? printable(code) : "OTHER", 0).first;
  }
  ++it->second;
  if (code == "OOM" && !reply.substr(1).starts_with(kChangeStreamFullMarker))
    ++stats_.memory_refusals;
}

}  // namespace raftkv::server
