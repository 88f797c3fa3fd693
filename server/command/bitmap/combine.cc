// BITOP: strings combined bit by bit.

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <vector>

#include "base/memory_ceiling.h"
#include "server/command/args/args.h"
#include "server/command/bitmap/handlers.h"
#include "server/command/bitmap/wide_vectors.h"
#include "storage/data/access_meter.h"

namespace raftkv::server::bitmap {
namespace {

enum class Operation : uint8_t {
  kAnd,
  kOr,
  kXor,
  kNot,
  kOne,  // set in exactly one source
  // DIFF, DIFF1 and ANDOR combine the first source with the OR of all later sources.
  kDiff,   // set only in the first
  kDiff1,  // set only in the others
  kAndOr,  // set in both
};

bool treats_first_source_separately(Operation operation) {
  return operation >= Operation::kDiff;
}

constexpr Keyword<Operation> kOperations[] = {
    {"AND", Operation::kAnd},     {"OR", Operation::kOr},      {"XOR", Operation::kXor},
    {"NOT", Operation::kNot},     {"ONE", Operation::kOne},    {"DIFF", Operation::kDiff},
    {"DIFF1", Operation::kDiff1}, {"ANDOR", Operation::kAndOr}};

struct Sources {
  // The source strings, longest first. Shared references, since the result may replace a source.
  std::vector<data::ValueRef> strings;
  data::ValueRef first{""};  // if treats_first_source_separately(); then it is not among `strings`
  size_t longest = 0;
};

// Returns the strings of the source keys without repeats, or a short call that names a long string
// many times could keep all replicas busy for hours. AND and OR need one copy, XOR one or none
// (pairs cancel), BITOP ONE at most two. Nothing after an error reply.
std::optional<Sources> sources_or_reply(DataContext& context, Operation operation) {
  const Args keys = context.args.subspan(3);
  for (const std::string_view key : keys) {
    if (!string_or_reply(context, lookup_read(context, key))) return std::nullopt;
  }
  Sources sources;
  const auto hold = [&](std::string_view key) {
    const data::Entry* entry = context.keyspace.find(key, context.clock);
    data::ValueRef held = entry != nullptr ? data::share(*entry) : data::ValueRef("");
    sources.longest = std::max(sources.longest, held.string().size());
    return held;
  };
  const bool apart = treats_first_source_separately(operation);
  if (apart) sources.first = hold(keys.front());
  std::vector<std::string_view> names(keys.begin() + (apart ? 1 : 0), keys.end());
  std::ranges::sort(names);
  for (auto name = names.begin(); name != names.end();) {
    const auto next = std::find_if(name, names.end(), [&](const auto& n) { return n != *name; });
    data::ValueRef held = hold(*name);
    if (operation == Operation::kOne && next - name > 1) sources.strings.push_back(held);
    const bool cancelled = operation == Operation::kXor && (next - name) % 2 == 0;
    if (!cancelled) sources.strings.push_back(std::move(held));
    name = next;
  }
  std::ranges::sort(sources.strings, std::ranges::greater(),
                    [](const data::ValueRef& held) { return held.string().size(); });
  return sources;
}

// The result is computed in parts that fit into the processor's cache.
constexpr size_t kPartBytes = 16 * 1024;
using Part = std::span<uint64_t>;

// Sets each word of `part` to joined(that word, the word of `bytes` at the same offset). If `bytes`
// is shorter than `part`, the missing bytes count as zeros.
template <typename Join>
void apply_bit_operation(Part part, std::string_view bytes, Join joined) {
  const size_t whole = std::min(part.size(), bytes.size() / sizeof(uint64_t));
  with_wide_vectors([=] {
    for (size_t i = 0; i < whole; ++i) {
      uint64_t word = 0;
      std::memcpy(&word, bytes.data() + i * sizeof(word), sizeof(word));
      part[i] = joined(part[i], word);
    }
  });
  bytes.remove_prefix(whole * sizeof(uint64_t));
  for (size_t i = whole; i < part.size(); ++i) {
    uint64_t word = 0;
    bytes.copy(reinterpret_cast<char*>(&word), sizeof(word));
    bytes.remove_prefix(std::min(bytes.size(), sizeof(word)));
    part[i] = joined(part[i], word);
  }
}

void apply_bit_operation(Operation operation, Part part, std::string_view bytes) {
  switch (operation) {
    case Operation::kAnd:
    case Operation::kAndOr:
      return apply_bit_operation(part, bytes, [](uint64_t a, uint64_t b) { return a & b; });
    case Operation::kOr:
    case Operation::kOne:
      return apply_bit_operation(part, bytes, [](uint64_t a, uint64_t b) { return a | b; });
    case Operation::kXor:
      return apply_bit_operation(part, bytes, [](uint64_t a, uint64_t b) { return a ^ b; });
    case Operation::kNot:
      return apply_bit_operation(part, bytes, [](uint64_t, uint64_t b) { return ~b; });
    case Operation::kDiff:
      return apply_bit_operation(part, bytes,
                                 [](uint64_t others, uint64_t first) { return first & ~others; });
    case Operation::kDiff1:
      return apply_bit_operation(part, bytes,
                                 [](uint64_t others, uint64_t first) { return others & ~first; });
  }
}

// Computes the part of the result that begins at the byte `at`.
void compute_result_part(Operation operation, const Sources& sources, size_t at, Part part) {
  const bool is_and = operation == Operation::kAnd;
  const bool apart = treats_first_source_separately(operation);
  // The longest source begins the result.
  std::span<const data::ValueRef> others = sources.strings;
  const std::string_view longest = others.empty() ? "" : others.front().string();
  const std::string_view start = longest.substr(std::min(at, longest.size()), part.size_bytes());
  if (operation == Operation::kNot) return apply_bit_operation(operation, part, start);
  char* const bytes = reinterpret_cast<char*>(part.data());
  std::fill(std::ranges::copy(start, bytes).out, bytes + part.size_bytes(), 0);
  if (!others.empty()) others = others.subspan(1);
  // For ONE: the bits that are set in several sources.
  std::vector<uint64_t> several(operation == Operation::kOne ? part.size() : 0);
  std::vector<uint64_t> again;
  for (const data::ValueRef& source : others) {
    MemoryCeiling::time_check_point();
    // A source shorter than `at` counts as zeros, and so do all later sources, which are no longer.
    // So stop here: processing zeros for each of them could take hours.
    if (at >= source.string().size()) {
      if (is_and) std::ranges::fill(part, 0);
      break;
    }
    const std::string_view here = source.string().substr(at, part.size_bytes());
    const Part changed = part.first((here.size() + sizeof(uint64_t) - 1) / sizeof(uint64_t));
    if (!several.empty()) {
      again.assign(changed.begin(), changed.end());
      apply_bit_operation(Operation::kAnd, again, here);
      for (size_t i = 0; i < again.size(); ++i) several[i] |= again[i];
    }
    apply_bit_operation(apart ? Operation::kOr : operation, is_and ? part : changed, here);
  }
  for (size_t i = 0; i < several.size(); ++i) part[i] &= ~several[i];
  const std::string_view first = sources.first.string();
  if (apart)
    apply_bit_operation(operation, part,
                        first.substr(std::min(at, first.size()), part.size_bytes()));
}

void store_result(data::Keyspace& keyspace, std::string_view key, Operation operation,
                  const Sources& sources) {
  const size_t size = sources.longest;
  keyspace.write_range(key, size - 1, std::string_view("\0", 1));  // allocates the whole string
  std::array<uint64_t, kPartBytes / sizeof(uint64_t)> words{};
  for (size_t at = 0; at < size; at += kPartBytes) {
    const size_t bytes = std::min(kPartBytes, size - at);
    const Part part = Part(words).first((bytes + sizeof(uint64_t) - 1) / sizeof(uint64_t));
    MemoryCeiling::time_check_point();
    compute_result_part(operation, sources, at, part);
    keyspace.write_range(key, at, {reinterpret_cast<const char*>(part.data()), bytes});
  }
}

// As with SET, the key keeps its LRU/LFU data. Under LRM, which counts only changes, it is new.
void replace_by_result(DataContext& context, std::string_view key, Operation operation,
                       const Sources& sources) {
  data::Clock clock = context.clock;
  const data::Entry* old = context.keyspace.find(key, clock);
  const data::AccessMeter* meter = data::AccessScope::current().meter;
  const bool keeps_access = old != nullptr && meter != nullptr && meter->rules().lookups;
  const uint32_t access = keeps_access ? data::access_of(*old) : 0;
  context.keyspace.erase(key);
  store_result(context.keyspace, key, operation, sources);
  if (keeps_access) data::set_access(*context.keyspace.find_stored(key), access);
}

}  // namespace

void bitop(DataContext& context) {
  const Args args = context.args;
  ArgReader in(args, 1);
  const Operation operation = in.choice(kOperations);
  if (treats_first_source_separately(operation) && args.size() == 4) {
    in.fail(fmt::format("ERR BITOP {} must be called with at least two source keys.",
                        upper_word(args[1])));
  }
  if (operation == Operation::kNot && args.size() != 4) {
    in.fail("ERR BITOP NOT must be called with a single source key.");
  }
  if (in.failed()) return context.reply.error(in.error());
  const auto sources = sources_or_reply(context, operation);
  if (!sources) return;
  if (sources->longest == 0) {
    erase_live(context, args[2]);
  } else {
    notify_value_set(context, EventClass::kString, "set", args[2]);
    replace_by_result(context, args[2], operation, *sources);
  }
  context.reply.integer(static_cast<int64_t>(sources->longest));
}

}  // namespace raftkv::server::bitmap
