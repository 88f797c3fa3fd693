// Lists: listpacks of about 8 KiB one after the other, as Redis keeps them in memory.

#include "storage/data/type/list.h"

#include "storage/snapshot/format/listpack.h"
#include "storage/snapshot/format/old_packed.h"
#include "storage/snapshot/rdb/codec.h"

namespace raftkv::storage {
namespace {

using data::List;

constexpr uint8_t kTypeListPlain = 1;
constexpr uint8_t kListZiplist = 10;
constexpr uint8_t kTypeListQuicklist = 14;
constexpr uint8_t kTypeListQuicklist2 = 18;
constexpr uint8_t kListCodes[] = {kTypeListPlain, kListZiplist, kTypeListQuicklist,
                                  kTypeListQuicklist2};

// How a part of a list is stored: a very long element alone, or several elements packed.
constexpr uint64_t kPlain = 1;
constexpr uint64_t kPacked = 2;

uint8_t list_code(const data::ValueRef&) {
  return kTypeListQuicklist2;
}

// Calls visit(form, bytes) for the parts that Redis would make by pushing all elements to the tail.
template <typename Visit>
void for_each_part(const List& list, Visit visit) {
  constexpr size_t kPartBytesMax = 8192;
  constexpr size_t kElementOverhead = 8;  // Redis's estimate
  // A longer element is written as a plain node: a listpack with it might exceed the limit for a
  // string in an RDB file.
  constexpr size_t kPlainAbove = size_t{64} << 20;
  ListpackWriter part;
  const auto end_part = [&] {
    if (part.count() != 0) visit(kPacked, part.finish());
    part = ListpackWriter();
  };
  for (data::Cursor at = list.at(0); at; at.next()) {
    const std::string_view element = at.key();
    if (part.size() + element.size() + kElementOverhead > kPartBytesMax) end_part();
    if (element.size() > kPlainAbove || !is_portable(element)) {
      visit(kPlain, element);
    } else {
      part.append(element);
    }
  }
  end_part();
}

void encode_list(const data::ValueRef& value, RdbEncoder& out) {
  const auto list = data::view_of<List>(value);
  uint64_t parts = 0;
  for_each_part(list, [&](uint64_t, std::string_view) { ++parts; });
  out.length(parts);
  for_each_part(list, [&](uint64_t form, std::string_view part) {
    out.length(form);
    out.string(part);
    out.pause();
  });
}

bool decode_part(ValueInput& input, List::Builder& list) {
  uint64_t form = kPacked;
  if (input.code == kTypeListQuicklist2 && !input.bytes.length(form, "a list node encoding"))
    return false;
  if (form != kPlain && form != kPacked) return input.refuse("unknown list node encoding");
  std::string memory;
  std::string_view part;
  if (!input.bytes.string(part, memory, "a list node")) return false;
  const auto visit = [&](std::string_view element) {
    list.add(element);
    return true;
  };
  if (form == kPlain || input.code == kTypeListPlain) return visit(part);
  const bool whole =
      input.code == kTypeListQuicklist2 ? read_listpack(part, visit) : read_ziplist(part, visit);
  return whole || input.refuse("invalid list node");
}

bool decode_list(ValueInput& input, data::ValueRef& value) {
  List::Builder list;
  uint64_t parts = 1;
  if (input.code != kListZiplist && !input.bytes.length(parts, "the list length")) return false;
  for (; parts != 0; --parts) {
    if (!decode_part(input, list)) return false;
  }
  if (list.size() == 0) return input.accept_empty("list has no elements");
  value = data::ValueRef(data::Type::kList, list.finish());
  return true;
}

}  // namespace

void write_list_for_redis_6(std::string_view key, const data::ValueRef& value,
                            data::TimeMs expiry_ms, RdbEncoder& out) {
  const auto list = data::view_of<List>(value);
  out.begin_entry(key, kTypeListPlain, expiry_ms);
  out.length(list.size());
  for (data::Cursor at = list.at(0); at; at.next()) {
    out.string(at.key());
    out.pause();
  }
}

const TypeCodec kListCodec = {.type = data::Type::kList,
                              .codes = kListCodes,
                              .code = list_code,
                              .encode = encode_list,
                              .decode = decode_list};

}  // namespace raftkv::storage
