#include "server/replica/state/import_state.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/parse_number.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

void ImportState::run(StateOperation operation, DataContext& context, bool empty) {
  if (operation == StateOperation::kBeginImport) return begin(context, empty);
  if (operation == StateOperation::kApplyImport) return apply(context);
  if (operation == StateOperation::kEndImport) return end(context);
  reply_status(context);
}

void ImportState::begin(DataContext& context, bool empty) {
  const Args args = context.args;
  if (args[kImportTokenAt] == values_.token) return context.reply.ok();  // a retry
  if (args.size() > kImportPreviousAt) {
    if (!is_writer_or_reply(context, args[kImportPreviousAt])) return;
  } else if (active()) {
    return context.reply.error("ERR an import from " + values_.source + " is already in progress");
  } else if (!empty) {
    return context.reply.error(
        "ERR an import requires a cluster with no keys or function libraries; delete them with "
        "FLUSHALL and FUNCTION FLUSH");
  }
  change(context, {.token = std::string(args[kImportTokenAt]),
                   .source = std::string(args[kImportSourceAt]),
                   .changed_ms = context.clock.now,
                   .progress = values_.progress});
  context.reply.ok();
}

void ImportState::begin_for_slots(DataContext& context, std::string_view token,
                                  std::string source) {
  change(
      context,
      {.token = std::string(token), .source = std::move(source), .changed_ms = context.clock.now});
}

void ImportState::apply(DataContext& context) {
  const Args args = context.args;
  if (!is_writer_or_reply(context, args[kImportTokenAt])) return;
  const auto sequence = static_cast<uint64_t>(parse_integer(args[kImportSequenceAt]).value_or(0));
  if (sequence > values_.sequence + 1) {
    return context.reply.error(fmt::format("OUTOFORDER expected batch {}", values_.sequence + 1));
  }
  if (sequence > values_.sequence) {
    change(context, {.token = values_.token,
                     .source = values_.source,
                     .sequence = sequence,
                     .changed_ms = context.clock.now,
                     .progress = std::string(args[kImportProgressAt])});
  }
  context.reply.ok();
}

void ImportState::end(DataContext& context) {
  if (!active()) return context.reply.integer(0);
  if (!is_writer_or_reply(context, context.args[kImportTokenAt])) return;
  change(context, {});
  context.reply.integer(1);
}

void ImportState::reply_status(DataContext& context) const {
  if (!active()) return context.reply.null();
  context.reply.array(4);
  context.reply.bulk(values_.token);
  context.reply.bulk(values_.source);
  context.reply.bulk(values_.progress);
  context.reply.integer(idle_ms(context.clock.now));
}

bool ImportState::is_writer_or_reply(DataContext& context, std::string_view token) const {
  if (active() && token == values_.token) return true;
  context.reply.error(active() ? "NOIMPORT another client has taken over the import"
                               : "NOIMPORT the cluster is not in import mode");
  return false;
}

void ImportState::change(DataContext& context, Values values) {
  Values before = std::exchange(values_, std::move(values));
  data::UndoLog& undo = context.databases.undo();
  if (!undo.needs_record()) return;
  const size_t bytes = sizeof before + before.progress.size();
  undo.add([this, before = std::move(before)] { values_ = before; }, bytes);
}

// Four lines, and then the progress.
std::string ImportState::encode() const {
  if (!active()) return "";
  return fmt::format("{}\n{}\n{}\n{}\n{}", values_.token, values_.source, values_.sequence,
                     values_.changed_ms, values_.progress);
}

Result<ImportState> ImportState::decode(std::string_view bytes) {
  ImportState state;
  if (bytes.empty()) return state;
  std::array<std::string_view, 4> lines;
  for (std::string_view& line : lines) {
    const size_t end = bytes.find('\n');
    if (end == std::string_view::npos) return std::unexpected("the data is truncated");
    line = bytes.substr(0, end);
    bytes.remove_prefix(end + 1);
  }
  Values& values = state.values_;
  values = {.token = std::string(lines[0]),
            .source = std::string(lines[1]),
            .progress = std::string(bytes)};
  if (!parse_number(lines[2], values.sequence) || !parse_number(lines[3], values.changed_ms)) {
    return std::unexpected("invalid sequence number or timestamp");
  }
  return state;
}

data::Keyspace::Digest ImportState::digest() const {
  if (!active()) return {};
  const std::string bytes = encode();
  const XXH128_hash_t hash = XXH3_128bits(bytes.data(), bytes.size());
  return {hash.low64, hash.high64};
}

}  // namespace raftkv::server
