#include "tests/linearizability/cells.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include "base/parse_number.h"

namespace raftkv::linearizability {
namespace {

constexpr size_t kEntryOverhead = 64;  // about a string object and its hash table slot

bool is_utf8_continuation_byte(char byte) {
  return (static_cast<unsigned char>(byte) & 0xc0) == 0x80;
}

// Truncates at a UTF-8 character boundary.
std::string truncated(std::string text, size_t limit) {
  if (text.size() <= limit) return text;
  size_t end = limit;
  while (end > 0 && is_utf8_continuation_byte(text[end])) --end;
  const size_t rest = text.size() - end;
  text.resize(end);
  return text + "... (" + std::to_string(rest) + " more bytes)";
}

}  // namespace

CellTable::CellTable() {
  intern("");  // kAbsent
}

CellId CellTable::intern(std::string_view content) {
  const auto found = ids_.find(content);
  if (found != ids_.end()) return found->second;
  const auto id = static_cast<CellId>(contents_.size());
  contents_.emplace_back(content);
  ids_.emplace(contents_.back(), id);
  memory_bytes_ += content.size() + kEntryOverhead;
  return id;
}

CellId CellTable::string(std::string_view bytes) {
  scratch_.assign(1, kString);
  scratch_.append(bytes);
  return intern(scratch_);
}

CellId CellTable::container(Kind kind, std::span<const CellId> elements) {
  if (elements.empty()) return kAbsent;
  scratch_.assign(1, kind);
  for (const CellId element : elements) {
    scratch_.append(reinterpret_cast<const char*>(&element), sizeof element);
  }
  return intern(scratch_);
}

CellId CellTable::list(std::span<const CellId> elements) {
  return container(kList, elements);
}

CellId CellTable::set(std::vector<CellId> elements) {
  std::sort(elements.begin(), elements.end());
  elements.erase(std::unique(elements.begin(), elements.end()), elements.end());
  return container(kSet, elements);
}

CellId CellTable::sorted_set(std::span<const CellId> elements) {
  return container(kSortedSet, elements);
}

CellId CellTable::with_score(ScoredMember element) {
  const double score = element.score == 0 ? 0 : element.score;  // -0 has other bytes than 0
  scratch_.assign(1, kScored);
  scratch_.append(reinterpret_cast<const char*>(&score), sizeof score);
  scratch_.append(element.member);
  return intern(scratch_);
}

ScoredMember CellTable::scored(CellId cell) const {
  ScoredMember element{.member = bytes(cell).substr(sizeof(double))};
  std::memcpy(&element.score, bytes(cell).data(), sizeof(double));
  return element;
}

std::string_view CellTable::bytes(CellId cell) const {
  return std::string_view(contents_[cell]).substr(1);
}

size_t CellTable::element_count(CellId cell) const {
  return contents_[cell].size() / sizeof(CellId);  // rounding removes the byte for the kind
}

std::vector<CellId> CellTable::elements(CellId cell) const {
  std::vector<CellId> result(element_count(cell));
  if (!result.empty()) {
    std::memcpy(result.data(), contents_[cell].data() + 1, result.size() * sizeof(CellId));
  }
  return result;
}

std::optional<int64_t> CellTable::integer(CellId cell) const {
  if (!is_string(cell)) return std::nullopt;
  const std::string_view text = bytes(cell);
  int64_t number = 0;
  if (!parse_number(text, number)) return std::nullopt;
  // Redis takes only the form that it would print: no leading zeros, no "-0".
  if (std::to_string(number) != text) return std::nullopt;
  return number;
}

std::string CellTable::element_text(CellId cell, size_t limit) const {
  if (is_string(cell)) return truncated(std::string(bytes(cell)), limit);
  const ScoredMember element = scored(cell);
  return fmt::format("{}={}", truncated(std::string(element.member), limit), element.score);
}

std::string CellTable::display(CellId cell, size_t limit) const {
  if (cell == kAbsent) return "(nil)";
  if (is_string(cell)) return "'" + truncated(std::string(bytes(cell)), limit) + "'";
  if (kind_of(cell) == kScored) return element_text(cell, limit);
  std::string text;
  size_t shown = 0;
  const std::vector<CellId> all = elements(cell);
  for (const CellId element : all) {
    if (text.size() >= limit) break;
    text += (shown++ == 0 ? "" : ", ") + element_text(element, limit);
  }
  if (shown < all.size()) text += ", ... (" + std::to_string(all.size() - shown) + " more)";
  return is_list(cell) ? "[" + text + "]" : "{" + text + "}";
}

void CellTable::truncate_cells(size_t size) {
  while (contents_.size() > size) {
    memory_bytes_ -= contents_.back().size() + kEntryOverhead;
    ids_.erase(std::string_view(contents_.back()));
    contents_.pop_back();
  }
}

}  // namespace raftkv::linearizability
