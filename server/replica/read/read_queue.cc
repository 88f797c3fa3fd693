#include "server/replica/read/read_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "server/replica/payload.h"
#include "server/replica/session/session.h"

namespace raftkv::server {
namespace {

// Few reads are redirected after they were accepted, so their slots are computed only then.
ReadItem& with_slot(const ReadGroup& group, ReadItem& item) {
  if (item.spec == nullptr || item.reply != nullptr) return item;
  PayloadReader reader(std::string_view(group.arguments).substr(item.offset));
  item.slot = command_slot(*item.spec, reader.next_command());
  return item;
}

}  // namespace

void ReadQueue::add(BatchNumber before, uint64_t time_us, uint64_t came_us, ReadItem&& item,
                    std::string_view arguments) {
  ReadGroup& last = group(before, time_us, came_us);
  item.offset = last.arguments.size();
  last.arguments.append(arguments);
  last.items.push_back(std::move(item));
  ++last.count;
  bytes_ += arguments.size() + sizeof(ReadItem);
}

ReadGroup& ReadQueue::group(BatchNumber before, uint64_t time_us, uint64_t came_us) {
  if (groups_.empty() || groups_.back().number != 0 || groups_.back().before != before ||
      groups_.back().time_us != time_us) {
    groups_.emplace_back();
    groups_.back().before = before;
    groups_.back().time_us = time_us;
    groups_.back().came_us = came_us;
  }
  return groups_.back();
}

void ReadQueue::register_groups(const std::function<uint64_t()>& number) {
  // Groups without a number are at the end.
  auto it = groups_.end();
  while (it != groups_.begin() && std::prev(it)->number == 0) --it;
  for (; it != groups_.end(); ++it) it->number = number();
}

void ReadQueue::grant(uint64_t first, uint64_t last, raft::Index index) {
  for (ReadGroup& group : groups_) {
    if (group.number > last || group.number == 0) break;
    if (group.number < first || group.granted) continue;
    group.granted = true;
    group.index = index;
  }
}

ReadQueue::Outcome ReadQueue::run_granted(raft::Index applied, BatchNumber applied_batch,
                                          const TurnShare& share, const Run& run) {
  Outcome outcome;
  const bool late = share.over();
  // Sessions with slow reads come after the others. In every second turn they come first, so that
  // they are not delayed for ever.
  run_ready(slow_first_, applied, applied_batch, share, run, outcome);
  run_ready(!slow_first_, applied, applied_batch, share, run, outcome);
  if (!late) slow_first_ = outcome.more && !slow_first_;
  pop_finished();
  return outcome;
}

void ReadQueue::run_ready(bool slow, raft::Index applied, BatchNumber applied_batch,
                          const TurnShare& share, const Run& run, Outcome& outcome) {
  for (ReadGroup& group : groups_) {
    if (!group.granted || group.index > applied) break;
    size_t kept = 0;
    size_t next = 0;
    for (; next < group.items.size() && !share.over(); ++next) {
      ReadItem& item = group.items[next];
      Session* session = item.origin.session;
      const bool wait =
          session->slow() != slow || item.after > applied_batch || session->has_postponed();
      if (!wait) {
        const ReadResult result = answer(group, item, share, run, /*early=*/true);
        if (result == ReadResult::kDone) continue;
        if (result == ReadResult::kUnsettled) postpone(group, item, outcome);
      }
      ReadItem& place = group.items[kept++];
      if (&place != &item) place = std::move(item);
    }
    outcome.more |= next < group.items.size();
    forget(group, kept, next);
  }
}

// Later reads of the same connection must not overtake this one.
void ReadQueue::postpone(const ReadGroup& group, ReadItem& item, Outcome& outcome) {
  item.origin.session->count_postponed(1);
  item.postponed = true;
  outcome.unsettled_before = group.before;
}

// If leadership was lost meanwhile, the read was refused and is not in the queue any more.
ReadQueue::Outcome ReadQueue::finish_lent(const TurnShare& share, const Run& run) {
  Outcome outcome;
  if (!std::exchange(lent_, false)) return outcome;
  for (ReadGroup& group : groups_) {
    const auto item = std::ranges::find_if(
        group.items, [](const ReadItem& each) { return each.beside != nullptr; });
    if (item == group.items.end()) continue;
    if (answer(group, *item, share, run, /*early=*/true) == ReadResult::kDone) {
      group.items.erase(item);
    } else {
      postpone(group, *item, outcome);
    }
    break;
  }
  pop_finished();
  return outcome;
}

bool ReadQueue::run_before(BatchNumber number, const TurnShare& share, const Run& run) {
  bool all = true;
  for (ReadGroup& group : groups_) {
    if (group.before > number) break;
    size_t kept = 0;
    for (size_t next = 0; next < group.items.size(); ++next) {
      ReadItem& item = group.items[next];
      Session* session = item.origin.session;
      const bool must = session->reads_after() >= number;
      if (!share.over() && (must || !session->slow())) {
        if (std::exchange(item.postponed, false)) session->count_postponed(-1);
        if (answer(group, item, share, run, /*early=*/false) == ReadResult::kDone) continue;
        all = false;  // it runs in another thread
      }
      all &= !must;
      ReadItem& place = group.items[kept++];
      if (&place != &item) place = std::move(item);
    }
    forget(group, kept, group.items.size());
  }
  if (all) pass_on(number);
  pop_finished();
  return all;
}

// The reads that are left before batch `number` belong to connections that have not written since.
// So they may see that batch, too. Its commit grants them, and its time settles the deadlines for
// which postponed reads wait.
void ReadQueue::pass_on(BatchNumber number) {
  for (ReadGroup& group : groups_) {
    if (group.before > number) break;
    group.before = number + 1;
    group.granted = true;
    for (ReadItem& item : group.items) {
      if (std::exchange(item.postponed, false)) item.origin.session->count_postponed(-1);
    }
  }
}

// May delete the session.
ReadResult ReadQueue::answer(const ReadGroup& group, ReadItem& item, const TurnShare& share,
                             const Run& run, bool early) {
  Session* const session = item.origin.session;
  const bool more = session->state().outstanding > 1;
  const ReadResult result = run(group, item, early);
  lent_ |= result == ReadResult::kLent;
  if (more && share.over()) session->took_long();
  return result;
}

// Removes the items at [first, end), which have run or were moved to the front.
void ReadQueue::forget(ReadGroup& group, size_t first, size_t end) {
  const auto begin = group.items.begin();
  group.items.erase(begin + static_cast<ptrdiff_t>(first), begin + static_cast<ptrdiff_t>(end));
}

void ReadQueue::drop_before(BatchNumber number, const std::function<void(ReadItem&)>& drop) {
  while (!groups_.empty() && groups_.front().before <= number) {
    for (ReadItem& item : groups_.front().items) {
      if (item.postponed) item.origin.session->count_postponed(-1);
      drop(with_slot(groups_.front(), item));
    }
    pop_front();
  }
}

void ReadQueue::retry_postponed(uint64_t since_us, const std::function<void(ReadItem&)>& drop) {
  for (ReadGroup& group : groups_) {
    if (!group.granted) break;
    const bool late = group.came_us < since_us;
    std::erase_if(group.items, [&](ReadItem& item) {
      if (!std::exchange(item.postponed, false)) return false;
      item.origin.session->count_postponed(-1);
      if (late) drop(with_slot(group, item));
      return late;
    });
  }
  pop_finished();
}

void ReadQueue::stood_still(uint64_t us) {
  for (ReadGroup& group : groups_) group.came_us += us;
}

void ReadQueue::drop_older(uint64_t since_us, const std::function<void(ReadItem&)>& drop) {
  while (!groups_.empty() && groups_.front().came_us < since_us) {
    for (ReadItem& item : groups_.front().items) {
      if (item.postponed) item.origin.session->count_postponed(-1);
      drop(with_slot(groups_.front(), item));
    }
    pop_front();
  }
}

void ReadQueue::pop_finished() {
  const auto finished = [](const ReadGroup& group) { return group.granted && group.items.empty(); };
  while (!groups_.empty() && finished(groups_.front())) pop_front();
  // While a slow group is at the front, finished groups may pile up after it.
  constexpr size_t kFewGroups = 32;
  if (groups_.size() <= kFewGroups) return;
  std::erase_if(groups_, [&](const ReadGroup& group) {
    if (!finished(group)) return false;
    bytes_ -= bytes_of(group);
    return true;
  });
}

size_t ReadQueue::bytes_of(const ReadGroup& group) {
  return group.arguments.size() + group.count * sizeof(ReadItem);
}

void ReadQueue::pop_front() {
  bytes_ -= bytes_of(groups_.front());
  groups_.pop_front();
}

}  // namespace raftkv::server
