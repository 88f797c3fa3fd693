// Commands that return elements by index, and the indexes of elements.

#include <algorithm>
#include <cstdlib>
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

LposOptions read_lpos_options(ArgReader& in) {
  LposOptions search;
  while (in.more()) {
    if (in.option("RANK", 1)) {
      const int64_t rank = read_signed_count(in);
      if (rank == 0) {
        in.fail(
            "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or "
            "use negative to start from the end of the list");
      }
      search.from = rank < 0 ? ListEnd::kTail : ListEnd::kHead;
      search.rank = static_cast<uint64_t>(std::abs(rank));
    } else if (in.option("COUNT", 1)) {
      search.count = in.number({.min = 0}, "ERR COUNT can't be negative");
    } else if (in.option("MAXLEN", 1)) {
      search.max_compared = in.number({.min = 0}, "ERR MAXLEN can't be negative");
    } else {
      in.fail(kSyntaxError);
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
  ArgReader in(context.args, 2);
  const int64_t start = in.integer();
  const int64_t stop = in.integer();
  if (in.failed()) return context.reply.error(in.error());
  const auto list = container_or_reply<List>(context, context.args[1]);
  if (!list) return;
  const IndexRange range = index_range(start, stop, list->size());
  context.reply.array(range.count);
  if (range.count == 0) return;
  Cursor at = list->at(range.first);
  for (uint64_t i = 0; i < range.count; ++i, at.next()) context.reply.bulk(at.key());
}

void lpos(DataContext& context) {
  ArgReader in(context.args, 3);
  const LposOptions search = read_lpos_options(in);
  if (in.failed()) return context.reply.error(in.error());
  const auto list = container_or_reply<List>(context, context.args[1]);
  if (!list) return;
  const std::vector<uint64_t> indexes = find_lpos_matches(*list, context.args[2], search);
  if (search.count) {
    context.reply.array(indexes.size());
    for (const uint64_t position : indexes) context.reply.integer(static_cast<int64_t>(position));
  } else if (indexes.empty()) {
    context.reply.null();
  } else {
    context.reply.integer(static_cast<int64_t>(indexes.front()));
  }
}

}  // namespace raftkv::server::list
