// HSCAN and HRANDFIELD.

#include <set>
#include <vector>

#include "server/command/args/number_args.h"
#include "server/command/args/repeated_values.h"
#include "server/command/args/scan_args.h"
#include "server/command/hash/field_args.h"
#include "server/command/hash/handlers.h"

namespace raftkv::server::hash {
namespace {

using data::Cursor;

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
  ArgReader in(context.args, hash->all().size() == 0 ? context.args.size() : 3);
  const ScanOptions options = read_scan_options(in, ScanTarget::kHash);
  if (in.failed()) return context.reply.error(in.error());
  std::vector<std::string_view> found;
  const uint64_t next = hash->all().scan(*cursor, options.count, [&](const data::Record& field) {
    if (!options.matches(field.key) || hash->hides(field.key)) return;
    found.push_back(field.key);
    if (!options.only_names) found.push_back(field.value);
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
  ArgReader in(context.args, 2);
  const int64_t wanted = read_signed_count(in);  // negative: that many fields, with repetition
  const bool with_values = in.option("WITHVALUES");
  in.expect_end();
  if (wanted < -kRandomPicksWithRepeatsMax || (with_values && wanted > INT64_MAX / 2))
    in.fail(kOutOfRange);
  if (in.failed()) return context.reply.error(in.error());
  const auto hash = hash_or_reply(context);
  if (!hash) return;
  const auto size = hash->size();
  const bool again = wanted < 0 && size != 0;
  const auto count = again ? static_cast<uint64_t>(-wanted)
                           : std::min(size, static_cast<uint64_t>(std::max<int64_t>(wanted, 0)));
  const bool flat = with_values && context.reply.protocol() == resp::Protocol::kResp2;
  RepeatedValues draws(context);
  FieldSampler ranks(context, *hash, count);
  context.reply.array(flat ? 2 * count : count);
  if (again) {
    for (uint64_t i = 0; i < count && draws.within_limit(); ++i) {
      reply_field(context.reply, hash->all().at(ranks.random_rank()), with_values);
    }
  } else {
    for (const uint64_t rank : ranks.distinct_random_ranks()) {
      reply_field(context.reply, hash->all().at(rank), with_values);
    }
  }
}

}  // namespace raftkv::server::hash
