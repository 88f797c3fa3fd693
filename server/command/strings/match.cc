#include "server/command/strings/match.h"

#include <fmt/format.h>
#include <xxhash.h>

#include "server/command/args/args.h"
#include "server/command/strings/handlers.h"

namespace raftkv::server::strings {

void check_operand(ArgReader& in, Match match, std::string_view operand) {
  const bool is_digest = match == Match::kDigestEqual || match == Match::kDigestDifferent;
  if (is_digest && operand.size() != 16) in.fail("ERR must be exactly 16 hexadecimal characters");
}

std::string digest_of(const data::Entry& entry) {
  data::IntBuffer buffer;
  const std::string_view text = data::string_of(entry, buffer);
  return fmt::format("{:016x}", XXH3_64bits(text.data(), text.size()));
}

bool matches(const data::Entry& entry, Match match, std::string_view operand) {
  if (match == Match::kDigestEqual) return same_word(digest_of(entry), operand);
  if (match == Match::kDigestDifferent) return !same_word(digest_of(entry), operand);
  data::IntBuffer buffer;
  return (data::string_of(entry, buffer) == operand) == (match == Match::kEqual);
}

void digest(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!string_or_reply(context, entry)) return;
  if (entry == nullptr) return context.reply.null();
  context.reply.bulk(digest_of(*entry));
}

void delex(DataContext& context) {
  const Args args = context.args;
  if (args.size() == 2) return context.reply.integer(erase_live(context, args[1]) ? 1 : 0);
  if (args.size() != 4) return context.reply.error(wrong_number_of_arguments("delex"));
  const data::Entry* entry = lookup_read(context, args[1]);
  if (entry == nullptr) return context.reply.integer(0);
  if (data::type_of(*entry) != data::Type::kString) {
    return context.reply.error("ERR Key should be of string type if conditions are specified");
  }
  ArgReader in(args, 2);
  const Match match = in.choice(kMatches, "ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
  check_operand(in, match, args[3]);
  if (in.failed()) return context.reply.error(in.error());
  const bool deleted = matches(*entry, match, args[3]);
  if (deleted) erase_live(context, args[1]);
  context.reply.integer(deleted ? 1 : 0);
}

void delifeq(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!string_or_reply(context, entry)) return;
  const bool deleted = entry != nullptr && matches(*entry, Match::kEqual, context.args[2]);
  if (deleted) erase_live(context, context.args[1]);
  context.reply.integer(deleted ? 1 : 0);
}

}  // namespace raftkv::server::strings
