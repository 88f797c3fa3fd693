#include "server/command/stream/producers.h"

#include <fmt/format.h>

#include <utility>

#include "server/command/args/container_args.h"
#include "server/command/stream/handlers.h"

namespace raftkv::server::stream {
namespace {

using data::StreamProducers;

// True if an XADD IDMP message is older than IDMP-DURATION, by the timestamp in its entry's `id`.
bool has_expired(const DataContext& context, const StreamProducers::State& state, StreamId id) {
  const auto now_ms = static_cast<uint64_t>(context.to_unix(context.clock.now));
  return id.ms <= now_ms && now_ms - id.ms >= state.duration_s * 1000;
}

// Samples three remembered IDMP messages and erases the expired ones, or those of producers that
// have left would stay for ever. Run for each new message, it keeps the expired share near a third.
void erase_some_expired(DataContext& context, StreamProducers::Editor& producers) {
  constexpr int kSamples = 3;
  const StreamProducers::State state = producers.state();
  uint64_t size = producers.size();
  for (int i = 0; i < kSamples && size != 0; ++i) {
    const StreamProducers::Message message = producers.at(random_below(context, size));
    if (!has_expired(context, state, message.id)) continue;
    producers.erase(message);
    --size;
  }
}

struct ProducerSetting {
  const char* name;
  uint64_t max;
  const char* unit;
  std::optional<uint64_t> value = {};
};

// False after an error reply.
bool parse_producer_setting(DataContext& context, std::string_view text, ProducerSetting& setting) {
  if (setting.value) {
    context.reply.error(fmt::format("ERR {} specified multiple times", setting.name));
    return false;
  }
  const auto number = integer_or_reply(context, text);
  if (!number) return false;
  setting.value = static_cast<uint64_t>(*number);
  if (*number >= 1 && *setting.value <= setting.max) return true;
  context.reply.error(
      fmt::format("ERR {} must be between 1 and {} {}", setting.name, setting.max, setting.unit));
  return false;
}

// Only in an import, from another shard: its count of the retries that it has recognized.
void import_duplicate_count(DataContext& context) {
  const auto count = integer_or_reply(context, context.args[3]);
  if (!count) return;
  auto stream = context.keyspace.edit<Stream>(context.args[1]);
  StreamProducers::State state = stream->producers().state();
  state.duplicates = static_cast<uint64_t>(*count);
  stream->producers().set_state(state);
  context.reply.ok();
}

}  // namespace

bool parse_idmp_option(DataContext& context, size_t& index,
                       std::optional<IdempotencyKey>& message) {
  const Args args = context.args;
  const bool named = same_word(args[index], "IDMP");
  const char* error = nullptr;
  if (message) {
    error = "IDMP/IDMPAUTO specified multiple times";
  } else if (args[index + 1].empty()) {
    error = named ? "IDMP requires a non-empty producer ID"
                  : "IDMPAUTO requires a non-empty producer ID";
  } else if (named && args[index + 2].empty()) {
    error = "IDMP requires a non-empty idempotent ID";
  }
  if (error != nullptr) {
    context.reply.error(fmt::format("ERR syntax error, {}", error));
    return false;
  }
  message = {args[index + 1], std::string(named ? args[index + 2] : "")};
  index += named ? 2 : 1;
  return true;
}

bool reply_if_duplicate(DataContext& context, const Stream& stream, const IdempotencyKey& message) {
  const auto id = stream.producers().find(message.producer, message.name);
  StreamProducers::State state = stream.producers().state();
  if (!id || has_expired(context, state, *id)) return false;
  ++state.duplicates;
  context.keyspace.edit<Stream>(context.args[1])->producers().set_state(state);
  reply_id(context, *id);
  return true;
}

void record_idempotency_key(DataContext& context, Stream::Editor& stream,
                            const IdempotencyKey& message, StreamId id) {
  StreamProducers::Editor producers = stream.producers();
  erase_some_expired(context, producers);
  producers.add({message.producer, message.name, id});
  StreamProducers::State state = producers.state();
  ++state.added;
  producers.set_state(state);
}

LiveIdmpCounts count_live_messages(const DataContext& context, const StreamProducers& producers) {
  const StreamProducers::State state = producers.state();
  LiveIdmpCounts live;
  std::optional<std::string_view> producer;
  for (uint64_t rank = 0, size = producers.size(); rank < size; ++rank) {
    const StreamProducers::Message message = producers.at(rank);
    if (has_expired(context, state, message.id)) continue;
    ++live.messages;
    if (std::exchange(producer, message.producer) != message.producer) ++live.producers;
  }
  return live;
}

void xcfgset(DataContext& context) {
  const Args args = context.args;
  const data::Entry* entry = lookup_write(context, args[1]);
  if (entry == nullptr) return context.reply.error(kNoSuchKey);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  if (args.size() == 2) return context.reply.error("ERR At least one parameter must be specified");
  if (context.clock.imported && args.size() == 4 && same_word(args[2], "IDMP-DUPLICATES"))
    return import_duplicate_count(context);
  ProducerSetting duration{"IDMP-DURATION", StreamProducers::kDurationMaxS, "seconds"};
  ProducerSetting size{"IDMP-MAXSIZE", StreamProducers::kMessagesMax, "entries"};
  for (size_t i = 2; i < args.size(); i += 2) {
    ProducerSetting& setting = same_word(args[i], duration.name) ? duration : size;
    if (!same_word(args[i], setting.name) || i + 1 == args.size()) {
      return context.reply.error(kSyntaxError);
    }
    if (!parse_producer_setting(context, args[i + 1], setting)) return;
  }
  const StreamProducers::State before = data::view_of<Stream>(entry).producers().state();
  StreamProducers::State state = before;
  state.duration_s = duration.value.value_or(before.duration_s);
  state.messages_max = size.value.value_or(before.messages_max);
  if (state != before) {
    auto stream = context.keyspace.edit<Stream>(args[1]);
    stream->producers().clear();
    stream->producers().set_state(state);
  }
  context.reply.ok();
}

}  // namespace raftkv::server::stream
