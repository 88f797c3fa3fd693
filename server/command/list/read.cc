// Commands that return elements by index, and the indexes of elements.

#include <algorithm>
#include <cstdlib>
#include <limits>
#include <vector>

#include "server/command/args/container_args.h"
#include "server/command/args/number_args.h"
#include "server/command/list/handlers.h"
#include "storage/data/type/list.h"

namespace raftkv::server::list {
namespace {

using data::Cursor;
using data::List;
using data::ListEnd;

// The options of LPOS.
struct LposOptions {
  ListEnd from = ListEnd::kHead;
  uint64_t rank = 1;              // the first match to return; earlier ones are skipped
  std::optional<uint64_t> count;  // matches to return, 0: all; nothing: one, without an array
  uint64_t max_compared = 0;      // elements to compare, 0: all
};

std::optional<LposOptions> lpos_options_or_reply(DataContext& context) {
  LposOptions search;
  const Args words = context.args.subspan(3);
  for (size_t i = 0; i < words.size(); i += 2) {
    if (i + 1 == words.size()) {
      context.reply.error(kSyntaxError);
      return std::nullopt;
    }
    const std::string_view value = words[i + 1];
    if (same_word(words[i], "RANK")) {
      const auto rank = integer_or_reply(context, value);
      if (!rank) return std::nullopt;
      if (*rank == std::numeric_limits<int64_t>::min()) {
        context.reply.error(
            "ERR value is out of range, value must between -9223372036854775807 and "
            "9223372036854775807");
        return std::nullopt;
      }
      if (*rank == 0) {
        context.reply.error(
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or "
            "use negative to start from the end of the list");
        return std::nullopt;
      }
      search.from = *rank < 0 ? ListEnd::kTail : ListEnd::kHead;
      search.rank = static_cast<uint64_t>(std::abs(*rank));
    } else if (same_word(words[i], "COUNT")) {
      const auto count = number_or_reply(context, value, 0, "ERR COUNT can't be negative");
      if (!count) return std::nullopt;
      search.count = static_cast<uint64_t>(*count);
    } else if (same_word(words[i], "MAXLEN")) {
      const auto length = number_or_reply(context, value, 0, "ERR MAXLEN can't be negative");
      if (!length) return std::nullopt;
      search.max_compared = static_cast<uint64_t>(*length);
    } else {
      context.reply.error(kSyntaxError);
      return std::nullopt;
    }
  }
  return search;
}

std::vector<uint64_t> find_lpos_matches(const List& list, std::string_view element,
                                        const LposOptions& search) {
  std::vector<uint64_t> indexes;
  const uint64_t wanted = search.count.value_or(1);
  const uint64_t size = list.size();
  const uint64_t end = search.max_compared == 0 ? size : std::min(size, search.max_compared);
  uint64_t matches = 0;
  Cursor at = list.at(list.rank_of(search.from));
  for (uint64_t seen = 0; seen < end; ++seen) {
    if (at.key() == element && ++matches >= search.rank) {
      indexes.push_back(search.from == ListEnd::kHead ? seen : size - 1 - seen);
      if (indexes.size() == wanted) break;
    }
    if (search.from == ListEnd::kHead) {
      at.next();
    } else {
      at.previous();
    }
  }
  return indexes;
}

}  // namespace

void llen(DataContext& context) {
  const auto list = container_or_reply<List>(context, context.args[1]);
  if (list) context.reply.integer(static_cast<int64_t>(list->size()));
}

void lindex(DataContext& context) {
  const auto list = container_or_reply<List>(context, context.args[1]);
  if (!list) return;
  if (list->size() == 0) return context.reply.null();
  const auto index = integer_or_reply(context, context.args[2]);
  if (!index) return;
  const IndexRange position = index_range(*index, *index, list->size());
  if (position.count == 0) return context.reply.null();
  context.reply.bulk(list->at(position.first).key());
}

void lrange(DataContext& context) {
  const auto start = integer_or_reply(context, context.args[2]);
  if (!start) return;
  const auto stop = integer_or_reply(context, context.args[3]);
  if (!stop) return;
  const auto list = container_or_reply<List>(context, context.args[1]);
  if (!list) return;
  const IndexRange range = index_range(*start, *stop, list->size());
  context.reply.array(range.count);
  if (range.count == 0) return;
  Cursor at = list->at(range.first);
  for (uint64_t i = 0; i < range.count; ++i, at.next()) context.reply.bulk(at.key());
}

void lpos(DataContext& context) {
  const auto search = lpos_options_or_reply(context);
  if (!search) return;
  const auto list = container_or_reply<List>(context, context.args[1]);
  if (!list) return;
  const std::vector<uint64_t> indexes = find_lpos_matches(*list, context.args[2], *search);
  if (search->count) {
    context.reply.array(indexes.size());
    for (const uint64_t position : indexes) context.reply.integer(static_cast<int64_t>(position));
  } else if (indexes.empty()) {
    context.reply.null();
  } else {
    context.reply.integer(static_cast<int64_t>(indexes.front()));
  }
}

}  // namespace raftkv::server::list
