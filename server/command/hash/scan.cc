// HSCAN and HRANDFIELD.

#include <limits>
#include <set>
#include <vector>

#include "server/command/args/repeated_values.h"
#include "server/command/args/scan_args.h"
#include "server/command/hash/field_args.h"
#include "server/command/hash/handlers.h"

namespace raftkv::server::hash {
namespace {

using data::Cursor;

// The arguments after the key of HRANDFIELD.
struct HrandfieldArgs {
  int64_t count = 0;  // negative: that many fields, with repetition
  bool with_values = false;
};

// Empty after an error reply.
std::optional<HrandfieldArgs> hrandfield_args_or_reply(DataContext& context) {
  constexpr int64_t kMax = std::numeric_limits<int64_t>::max();
  const Args args = context.args;
  const std::optional<int64_t> count = integer_or_reply(context, args[2]);
  if (!count) return std::nullopt;
  if (*count == std::numeric_limits<int64_t>::min()) {
    context.reply.error(out_of_range(-kMax, kMax));
    return std::nullopt;
  }
  const bool with_values = args.size() == 4 && same_word(args[3], "WITHVALUES");
  if (args.size() > 3 && !with_values) {
    context.reply.error(kSyntaxError);
    return std::nullopt;
  }
  const bool fits = !with_values || (*count >= -kMax / 2 && *count <= kMax / 2);
  if (fits && *count >= -kRandomPicksWithRepeatsMax) return HrandfieldArgs{*count, with_values};
  context.reply.error(kOutOfRange);
  return std::nullopt;
}

void reply_field(resp::ReplyWriter& reply, const Cursor& at, bool with_value) {
  const data::Record field = at.record();
  if (with_value && reply.protocol() == resp::Protocol::kResp3) reply.array(2);
  reply.bulk(field.key);
  if (with_value) reply.bulk(field.value);
}

// Samples the fields that have not expired. There must be one, unless `count` is 0.
class FieldSampler {
 public:
  FieldSampler(DataContext& context, const data::LiveHash& hash, uint64_t count)
      : context_(context), hash_(hash), size_(hash.size()), count_(count) {
    // If some fields have expired and over a third of the live ones are wanted, list the ranks of
    // the live ones: that is faster than drawing again after each miss.
    if (size_ == hash.all().size() || count <= size_ / 3) return;
    uint64_t rank = 0;
    for (Cursor at = hash.all().first(); at; at.next(), ++rank) {
      if (!hash.hides(at.key())) unexpired_ranks_.push_back(rank);
    }
  }

  // random_rank() and distinct_random_ranks() return ranks among all fields of the hash, expired
  // ones included.
  uint64_t random_rank() {
    if (!unexpired_ranks_.empty()) return unexpired_ranks_[random_below(context_, size_)];
    const data::Hash& all = hash_.all();
    for (;;) {
      const uint64_t rank = random_below(context_, all.size());
      if (size_ == all.size() || !hash_.hides(all.at(rank).key())) return rank;
    }
  }
  std::vector<uint64_t> distinct_random_ranks() {
    if (size_ != hash_.all().size() && unexpired_ranks_.empty()) {
      std::set<uint64_t> ranks;
      while (ranks.size() < count_) ranks.insert(random_rank());
      return {ranks.begin(), ranks.end()};
    }
    std::vector<uint64_t> ranks = distinct_random_below(context_, size_, count_);
    if (unexpired_ranks_.empty()) return ranks;
    for (uint64_t& rank : ranks) rank = unexpired_ranks_[rank];
    return ranks;
  }

 private:
  DataContext& context_;
  const data::LiveHash& hash_;
  const uint64_t size_;
  const uint64_t count_;
  std::vector<uint64_t> unexpired_ranks_;
};

}  // namespace

void hscan(DataContext& context) {
  const std::optional<uint64_t> cursor = cursor_or_reply(context, context.args[2]);
  if (!cursor) return;
  const auto hash = hash_or_reply(context);
  if (!hash) return;
  // If the key does not exist, the options are not validated, as in Redis.
  const Args words = hash->all().size() == 0 ? Args() : context.args.subspan(3);
  const auto options = scan_options_or_reply(context, words, ScanTarget::kHash);
  if (!options) return;
  std::vector<std::string_view> found;
  const uint64_t next = hash->all().scan(*cursor, options->count, [&](const data::Record& field) {
    if (!options->matches(field.key) || hash->hides(field.key)) return;
    found.push_back(field.key);
    if (!options->only_names) found.push_back(field.value);
  });
  reply_scanned(context, next, found);
}

void hrandfield(DataContext& context) {
  if (context.args.size() == 2) {
    const auto hash = hash_or_reply(context);
    if (!hash) return;
    if (hash->size() == 0) return context.reply.null();
    return context.reply.bulk(hash->all().at(FieldSampler(context, *hash, 1).random_rank()).key());
  }
  const std::optional<HrandfieldArgs> draw = hrandfield_args_or_reply(context);
  if (!draw) return;
  const auto hash = hash_or_reply(context);
  if (!hash) return;
  const auto size = hash->size();
  const bool again = draw->count < 0 && size != 0;
  const auto count = again
                         ? static_cast<uint64_t>(-draw->count)
                         : std::min(size, static_cast<uint64_t>(std::max<int64_t>(draw->count, 0)));
  const bool flat = draw->with_values && context.reply.protocol() == resp::Protocol::kResp2;
  RepeatedValues draws(context);
  FieldSampler ranks(context, *hash, count);
  context.reply.array(flat ? 2 * count : count);
  if (again) {
    for (uint64_t i = 0; i < count && draws.within_limit(); ++i) {
      reply_field(context.reply, hash->all().at(ranks.random_rank()), draw->with_values);
    }
  } else {
    for (const uint64_t rank : ranks.distinct_random_ranks()) {
      reply_field(context.reply, hash->all().at(rank), draw->with_values);
    }
  }
}

}  // namespace raftkv::server::hash
