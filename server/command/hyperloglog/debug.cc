// PFDEBUG and PFSELFTEST, which Redis's own tests use.

#include <fmt/format.h>

#include "server/command/core/host.h"
#include "server/command/hyperloglog/handlers.h"
#include "server/command/hyperloglog/sketch_args.h"

namespace raftkv::server::hyperloglog {
namespace {

void reply_registers(DataContext& context, const Registers& registers) {
  context.reply.array(kRegisters);
  for (const uint8_t value : registers) context.reply.integer(value);
}

}  // namespace

void pfdebug(DataContext& context) {
  const std::string_view word = context.args[1];
  const std::string_view key = context.args[2];
  const data::Entry* entry = lookup_write(context, key);
  if (entry == nullptr) return context.reply.error("ERR The specified key does not exist");
  const auto bytes = sketch_or_reply(context, entry);
  if (!bytes) return;
  const bool dense = is_dense(*bytes);
  if (same_word(word, "ENCODING")) return context.reply.simple(dense ? "dense" : "sparse");

  Registers registers{};
  std::optional<Sketch> sketch = Sketch::read(*bytes);
  if (!sketch || !merge(*bytes, registers)) return context.reply.error(kDamaged);
  if (same_word(word, "DECODE")) {
    if (dense) return context.reply.error("ERR HLL encoding is not sparse");
    return context.reply.bulk(runs_text(*bytes));
  }
  const bool shows = same_word(word, "GETREG");
  if (!shows && !same_word(word, "TODENSE")) {
    return context.reply.error(fmt::format("ERR Unknown PFDEBUG subcommand '{}'", word));
  }
  if (!dense) {
    sketch->make_dense();
    store(context, key, entry, *sketch);
  }
  if (shows) return reply_registers(context, registers);
  context.reply.integer(dense ? 0 : 1);
}

// Checks that the same elements give the same registers in the sparse and the dense encoding, and
// that the estimated count is within 5%.
void pfselftest(LocalContext& context) {
  constexpr int kElements = 1000;
  Sketch sparse;
  Sketch dense;
  dense.make_dense();
  for (int i = 0; i < kElements; ++i) {
    const RegisterUpdate update = register_update_of(std::to_string(i));
    if (sparse.raise(update) != dense.raise(update)) {
      return context.reply.error("ERR TESTFAILED sparse and dense registers differ");
    }
  }
  Registers from_sparse{};
  Registers from_dense{};
  const bool read = merge(sparse.bytes(), from_sparse) && merge(dense.bytes(), from_dense);
  if (!read || from_sparse != from_dense) {
    return context.reply.error("ERR TESTFAILED sparse and dense registers differ");
  }
  const auto count = static_cast<int64_t>(estimate(from_dense));
  if (std::abs(count - kElements) > kElements / 20) {
    return context.reply.error("ERR TESTFAILED the estimate is off by more than 5%");
  }
  context.reply.ok();
}

}  // namespace raftkv::server::hyperloglog
