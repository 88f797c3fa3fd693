// Which arguments of a command are keys, and which slots they belong to.

#include <algorithm>
#include <system_error>

#include "base/parse_number.h"
#include "server/command/core/command.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

bool arity_fits(const CommandSpec& spec, size_t args) {
  return spec.arity >= 0 ? args == static_cast<size_t>(spec.arity)
                         : args >= static_cast<size_t>(-spec.arity);
}

namespace {

// Returns the index of the spec's first key, or of numkeys if the keys are counted. 0 if the call
// has no such keys.
size_t first_key_index(const KeySpec& range, Args args) {
  const auto size = static_cast<int64_t>(args.size());
  if (range.find != nullptr) return range.find(args);
  if (range.keyword == nullptr) return range.first < size ? static_cast<size_t>(range.first) : 0;
  const bool forward = range.first > 0;
  for (int64_t index = forward ? range.first : size + range.first; index > 0 && index + 1 < size;
       index += forward ? 1 : -1) {
    if (same_word(range.keyword, args[index])) return static_cast<size_t>(index) + 1;
  }
  return 0;
}

struct KeyIndexRange {
  size_t first = 0;
  size_t count = 0;
  size_t step = 1;
};

KeyIndexRange counted_key_range(size_t index, size_t step, Args args) {
  const std::string_view text = args[index];
  size_t count = 0;
  if (!parse_number(text, count)) return {};
  const size_t left = args.size() - index - 1;
  return count <= left / step ? KeyIndexRange{index + 1, count, step} : KeyIndexRange{};
}

KeyIndexRange find_key_range(const KeySpec& range, Args args) {
  const size_t first = first_key_index(range, args);
  if (first == 0 || first >= args.size()) return {};
  if (range.counted) return counted_key_range(first, static_cast<size_t>(range.step), args);
  if (range.last == 0) return {first, 1, 1};  // the usual case needs no division
  const auto left = static_cast<int64_t>(args.size() - first);
  // The index of the last key, relative to the first one.
  int64_t last = range.last;
  if (last < 0) last += range.limit > 1 ? left / range.limit : left;
  last = std::min(last, left - 1);
  if (last < 0) return {};
  return {first, static_cast<size_t>(last / range.step + 1), static_cast<size_t>(range.step)};
}

}  // namespace

KeyTriple key_triple(const KeySpecs& keys) {
  const std::span<const KeySpec> specs = keys.specs();
  const auto is_simple = [](const KeySpec& range) {
    return range.keyword == nullptr && !range.counted && range.first != 0;
  };
  KeyTriple triple;
  for (const KeySpec& range : specs) {
    if (!is_simple(range)) continue;
    const int last = range.last < 0 ? range.last : range.first + range.last;
    if (triple.first == 0) {
      triple = {range.first, last, range.step};
    } else if (triple.last + 1 == range.first) {
      triple.last = last;
    }
  }
  return triple;
}

void for_each_key_index(const CommandSpec& spec, Args args,
                        const std::function<void(size_t, uint32_t)>& visit) {
  for (const KeySpec& key_spec : spec.keys.specs()) {
    const KeyIndexRange range = find_key_range(key_spec, args);
    for (size_t i = 0; i < range.count; ++i) visit(range.first + i * range.step, key_spec.access);
  }
}

uint32_t key_access_for_call(const CommandSpec& spec, uint32_t access, Args from_key) {
  if (!(access & kKeyVariable)) return access;
  const auto has = [&](size_t from, std::string_view wanted) {
    return std::ranges::any_of(from_key.subspan(std::min(from, from_key.size())),
                               [&](std::string_view word) { return same_word(word, wanted); });
  };
  if (std::string_view(spec.group) == "bitmap") {  // BITFIELD key [GET|SET|INCRBY ...] ...
    const bool writes = has(1, "SET") || has(1, "INCRBY");
    return writes ? access & ~kKeyVariable : kKeyRo | kKeyAccess;
  }
  return has(2, "GET") ? access & ~kKeyVariable : kKeyOw | kKeyUpdate;  // SET key value ...
}

WrappedCommand unwrap(const CommandSpec& spec, Args args) {
  if (spec.wrapped_at == nullptr) [[likely]]
    return {&spec, args};
  const Args inner = args.subspan(std::min(spec.wrapped_at(args), args.size()));
  return {CommandTable::instance().resolve(inner), inner};
}

void for_each_key(const CommandSpec& spec, Args args,
                  const std::function<void(std::string_view)>& visit) {
  const WrappedCommand call = unwrap(spec, args);
  if (call.spec == nullptr) return;
  for_each_key_index(*call.spec, call.args,
                     [&](size_t index, uint32_t) { visit(call.args[index]); });
}

std::optional<uint16_t> first_key_slot(const CommandSpec& spec, Args args) {
  const WrappedCommand call = unwrap(spec, args);
  if (call.spec == nullptr) return std::nullopt;
  for (const KeySpec& key_spec : call.spec->keys.specs()) {
    const KeyIndexRange range = find_key_range(key_spec, call.args);
    if (range.count > 0) return key_slot(call.args[range.first]);
  }
  return std::nullopt;
}

bool crosses_slots(const CommandSpec& spec, Args args) {
  const WrappedCommand call = unwrap(spec, args);
  if (call.spec == nullptr) return false;
  const std::string_view* first = nullptr;
  for (const KeySpec& key_spec : call.spec->keys.specs()) {
    const KeyIndexRange range = find_key_range(key_spec, call.args);
    for (size_t i = 0; i < range.count; ++i) {
      const std::string_view& key = call.args[range.first + i * range.step];
      if (first == nullptr) first = &key;
      if (hash_tag_or_key(key) == hash_tag_or_key(*first)) continue;
      if (key_slot(key) != key_slot(*first)) return true;
    }
  }
  return false;
}

}  // namespace raftkv::server
