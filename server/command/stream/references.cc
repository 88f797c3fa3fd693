// XDELEX, XACKDEL, and trimming with DELREF or ACKED.

#include "server/command/stream/references.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

#include "server/command/stream/group_args.h"
#include "server/command/stream/handlers.h"

namespace raftkv::server::stream {
namespace {

std::vector<StreamGroups::Group> groups_of(const Stream& stream) {
  std::vector<StreamGroups::Group> groups;
  for (const auto& group : stream.groups().all()) groups.push_back(group.info);
  return groups;
}

// For DELREF: removes the stream's entries up to `last` from the pending lists of all groups.
void drop_references(Stream::Editor& stream, StreamId last) {
  for (const StreamGroups::Group& group : groups_of(stream)) {
    std::vector<StreamId> ids;
    auto entry = stream.groups().pending(group.number, stream.first_id());
    for (; skip_deleted(stream, entry) && entry.id() <= last; entry.next()) {
      ids.push_back(entry.id());
    }
    for (const StreamId id : ids) stream.groups().acknowledge(group.number, id);
  }
}

// Returns the first `count` entries before rank `end` that all groups have read and acknowledged.
// Merges the groups' pending lists, so that the time is not entries times groups.
std::vector<StreamId> acknowledged_by_all(const Stream& stream, uint64_t count, uint64_t end) {
  std::set<std::pair<StreamId, uint64_t>> next_pending;  // of each group
  const auto seek = [&](uint64_t group, StreamId from) {
    if (const auto at = stream.groups().pending(group, from)) next_pending.emplace(at.id(), group);
  };
  for (const StreamGroups::Group& group : groups_of(stream)) {
    end = std::min(end, stream.size() - stream.count_after(group.last_id));
    seek(group.number, {});
  }
  std::vector<StreamId> ids;
  for (Stream::Iterator entry = stream.at(0); end != 0 && ids.size() < count; --end, entry.next()) {
    const StreamId id = entry.id();
    while (!next_pending.empty() && next_pending.begin()->first < id) {
      seek(next_pending.extract(next_pending.begin()).value().second, id);
    }
    if (next_pending.empty() || next_pending.begin()->first != id) ids.push_back(id);
  }
  return ids;
}

struct DeletionArgs {
  ReferencePolicy references = ReferencePolicy::kKeep;
  Args ids;
};

DeletionArgs read_deletion(ArgReader& in) {
  std::optional<ReferencePolicy> references;
  Args ids;
  while (in.more()) {
    if (!references && (references = in.keyword(kReferencePolicies))) continue;
    if (!in.option("IDS")) in.fail(kSyntaxError);
    const int64_t count = in.number({.min = 1}, "ERR Number of IDs must be a positive integer");
    ids = in.words(count, "ERR The `numids` parameter must match the number of arguments");
  }
  return {references.value_or(ReferencePolicy::kKeep), ids};
}

// The reply for each ID.
enum class DeleteStatus : int8_t { kNotFound = -1, kYes = 1, kStillReferenced = 2 };

DeleteStatus delete_entry(Stream::Editor& stream, std::span<const StreamGroups::Group> groups,
                          ReferencePolicy references, StreamId id) {
  for (const StreamGroups::Group& group : groups) {
    if (references == ReferencePolicy::kDelete) {
      stream.groups().acknowledge(group.number, id);
    } else if (id > group.last_id || stream.groups().delivery(group.number, id)) {
      return DeleteStatus::kStillReferenced;
    }
  }
  if (!stream.erase(id)) return DeleteStatus::kNotFound;
  Stream::Head head = stream.head();
  head.max_deleted_id = std::max(head.max_deleted_id, id);
  stream.set_head(head);
  return DeleteStatus::kYes;
}

// Implements XDELEX and XACKDEL. For XACKDEL, `acknowledging` is the group's number: only entries
// pending in that group are acknowledged and then considered for deletion.
void delete_entries(DataContext& context, const DeletionArgs& deletion,
                    std::optional<uint64_t> acknowledging) {
  constexpr uint64_t kLookupsMax = 10'000'000;
  ArgReader in(deletion.ids, 0);
  const std::vector<StreamId> ids = ids_of(in, in.rest());
  if (in.failed()) return context.reply.error(in.error());
  auto stream = context.keyspace.edit<Stream>(context.args[1]);
  std::vector<StreamGroups::Group> groups;
  if (deletion.references != ReferencePolicy::kKeep) groups = groups_of(*stream);
  if (groups.size() * ids.size() > kLookupsMax) {
    return context.reply.error(
        "ERR the number of IDs multiplied by the number of consumer groups exceeds 10000000");
  }
  const uint64_t size = stream->size();
  context.reply.array(ids.size());
  for (const StreamId id : ids) {
    DeleteStatus deleted = DeleteStatus::kNotFound;
    if (!acknowledging || stream->groups().acknowledge(*acknowledging, id)) {
      deleted = delete_entry(*stream, groups, deletion.references, id);
      if (acknowledging && deleted == DeleteStatus::kNotFound) deleted = DeleteStatus::kYes;
    }
    context.reply.integer(static_cast<int64_t>(deleted));
  }
  if (stream->size() != size) context.notify(EventClass::kStream, "xdel", context.args[1]);
}

void reply_none_found(DataContext& context, const DeletionArgs& deletion) {
  context.reply.array(deletion.ids.size());
  for (size_t i = 0; i < deletion.ids.size(); ++i) {
    context.reply.integer(static_cast<int64_t>(DeleteStatus::kNotFound));
  }
}

}  // namespace

uint64_t erase_oldest(Stream::Editor& stream, uint64_t count, uint64_t end,
                      ReferencePolicy references) {
  if (count == 0) return 0;
  if (references == ReferencePolicy::kAcked) {
    const std::vector<StreamId> ids = acknowledged_by_all(stream, count, end);
    for (const StreamId id : ids) stream.erase(id);
    return ids.size();
  }
  if (references == ReferencePolicy::kDelete) drop_references(stream, stream.at(count - 1).id());
  stream.erase_oldest(count);
  return count;
}

void xdelex(DataContext& context) {
  const data::Entry* entry = lookup_write(context, context.args[1]);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  ArgReader in(context.args, 2);
  const DeletionArgs deletion = read_deletion(in);
  if (in.failed()) return context.reply.error(in.error());
  if (entry == nullptr) return reply_none_found(context, deletion);
  delete_entries(context, deletion, std::nullopt);
}

void xackdel(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  ArgReader in(context.args, 3);
  const DeletionArgs deletion = read_deletion(in);
  if (in.failed()) return context.reply.error(in.error());
  const auto found = find_group(entry, context.args[2]);
  if (!found) return reply_none_found(context, deletion);
  delete_entries(context, deletion, found->group.number);
}

}  // namespace raftkv::server::stream
