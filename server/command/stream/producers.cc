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

// Takes the setting with its value, if it is the next option.
bool read_producer_setting(ArgReader& in, ProducerSetting& setting) {
  if (!in.option(setting.name, 1)) return false;
  if (setting.value) in.fail(fmt::format("ERR {} specified multiple times", setting.name));
  setting.value = in.integer();  // a negative number becomes too large
  if (setting.value == 0u || setting.value > setting.max) {
    in.fail(
        fmt::format("ERR {} must be between 1 and {} {}", setting.name, setting.max, setting.unit));
  }
  return true;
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

void read_idempotency_key(ArgReader& in, bool named, std::optional<IdempotencyKey>& message) {
  if (message) in.fail("ERR syntax error, IDMP/IDMPAUTO specified multiple times");
  message = {in.word(), std::string(named ? in.word() : "")};
  if (message->producer.empty()) {
    in.fail(fmt::format("ERR syntax error, {} requires a non-empty producer ID",
                        named ? "IDMP" : "IDMPAUTO"));
  }
  if (named && message->name.empty()) {
    in.fail("ERR syntax error, IDMP requires a non-empty idempotent ID");
  }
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

void xidmprecord(DataContext& context) {
  const Args args = context.args;
  const data::Entry* entry = lookup_write(context, args[1]);
  if (entry == nullptr) return context.reply.error(kNoSuchKey);
  if (!type_or_reply(context, entry, Stream::kType)) return;
  const auto id = parse_id(args[4]);
  if (!id) return context.reply.error(kSyntaxError);
  if (!data::view_of<Stream>(entry).producers().find(args[2], args[3])) {
    auto stream = context.keyspace.edit<Stream>(args[1]);
    record_idempotency_key(context, *stream, {args[2], std::string(args[3])}, *id);
  }
  context.reply.ok();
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
  ArgReader in(args, 2);
  while (read_producer_setting(in, duration) || read_producer_setting(in, size)) {
  }
  in.expect_end();
  if (in.failed()) return context.reply.error(in.error());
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
