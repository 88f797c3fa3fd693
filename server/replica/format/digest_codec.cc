#include "server/replica/format/digest_codec.h"

#include "base/check.h"
#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {

namespace {

enum class EntryType : uint8_t { kCheck = 1, kVerdict = 2, kSkip = 3, kClock = 4, kUpgrade = 5 };

void put_digest(std::string& out, const Digest& digest) {
  put_fixed(out, digest.low);
  put_fixed(out, digest.high);
}

Digest parse_digest_field(WireReader& in) {
  Digest digest;
  digest.low = in.fixed64("the digest");
  digest.high = in.fixed64("the digest");
  return digest;
}

InternalEntry parse_internal_entry(WireReader& in) {
  switch (static_cast<EntryType>(in.byte("the entry type"))) {
    case EntryType::kCheck:
      return DigestCheck{.with_sessions = in.flags(1, "a check's flags") != 0};
    case EntryType::kVerdict: {
      DigestVerdict verdict;
      verdict.index = in.varint("a verdict's index");
      if (in.flags(1, "a verdict's flags") != 0) verdict.digest = parse_digest_field(in);
      return verdict;
    }
    case EntryType::kSkip: {
      PoisonDecision skip;
      skip.command.index = in.varint("a skipped command's index");
      skip.command.ordinal = in.varint("a skipped command's ordinal");
      return skip;
    }
    case EntryType::kClock:
      return ClockReset{.unix_epoch = static_cast<data::TimeMs>(in.fixed64("the Unix epoch"))};
    case EntryType::kUpgrade:
      return Upgrade{.version = static_cast<uint32_t>(in.varint("the cluster version"))};
  }
  in.fail("unknown ", "type");
  return DigestCheck{};
}

}  // namespace

std::string encode_internal_entry(const InternalEntry& entry) {
  std::string out;
  if (const auto* check = std::get_if<DigestCheck>(&entry)) {
    put_byte(out, static_cast<uint8_t>(EntryType::kCheck));
    put_flags(out, check->with_sessions, false);
    return out;
  }
  if (const auto* skip = std::get_if<PoisonDecision>(&entry)) {
    put_byte(out, static_cast<uint8_t>(EntryType::kSkip));
    put_varint(out, skip->command.index);
    put_varint(out, skip->command.ordinal);
    return out;
  }
  if (const auto* reset = std::get_if<ClockReset>(&entry)) {
    put_byte(out, static_cast<uint8_t>(EntryType::kClock));
    put_fixed(out, static_cast<uint64_t>(reset->unix_epoch));
    return out;
  }
  if (const auto* upgrade = std::get_if<Upgrade>(&entry)) {
    put_byte(out, static_cast<uint8_t>(EntryType::kUpgrade));
    put_varint(out, upgrade->version);
    return out;
  }
  const auto& verdict = std::get<DigestVerdict>(entry);
  put_byte(out, static_cast<uint8_t>(EntryType::kVerdict));
  put_varint(out, verdict.index);
  put_flags(out, verdict.digest.has_value(), false);
  if (verdict.digest) put_digest(out, *verdict.digest);
  return out;
}

InternalEntry decode_internal_entry(std::string_view bytes) {
  WireReader in(bytes);
  InternalEntry entry = parse_internal_entry(in);
  const std::string error =
      !in.failed() && !in.rest().empty() ? "unexpected trailing bytes" : in.error();
  if (!error.empty()) {
    die("could not decode an internal log entry: " + error +
        "; if it was written by a newer release, upgrade this node");
  }
  return entry;
}

std::string encode_digest_report(const DigestReport& report) {
  std::string out;
  put_byte(out, static_cast<uint8_t>(SideMessageType::kDigestReport));
  put_varint(out, report.index);
  put_digest(out, report.digest);
  return out;
}

Result<DigestReport> decode_digest_report(std::string_view bytes) {
  WireReader in(bytes);
  DigestReport report;
  if (in.byte("the message's type") != static_cast<uint8_t>(SideMessageType::kDigestReport)) {
    in.fail("unknown ", "type");
  }
  report.index = in.varint("the report's index");
  report.digest = parse_digest_field(in);
  if (in.failed()) return std::unexpected(in.error());
  if (!in.rest().empty()) return std::unexpected(std::string("unexpected trailing bytes"));
  return report;
}

}  // namespace raftkv::server
