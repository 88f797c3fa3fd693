#include "server/sentinel/sentinel_note.h"

#include "server/peer/tagged_fields.h"
#include "server/replica/side_message.h"

namespace raftkv::server {
namespace {

constexpr auto kSentinelNote = static_cast<char>(SideMessageType::kSentinel);
constexpr size_t kNoteTextMax = 255;

enum SentinelTag : uint8_t {
  kStandaloneHost = 1,
  kStandalonePort,
  kSentinelHost,
  kSentinelPort,
  kRunId,
  kQuestion,
  kAnswer,
  kTransferTerm,
  kOnLoopback,
};

}  // namespace

std::string SentinelNote::encode() const {
  std::string note(1, kSentinelNote);
  put_field(note, kStandaloneHost, single.host);
  put_field(note, kStandalonePort, single.port);
  put_field(note, kSentinelHost, sentinel.host);
  put_field(note, kSentinelPort, sentinel.port);
  put_field(note, kRunId, run_id);
  put_field(note, kQuestion, question);
  put_field(note, kAnswer, answer);
  put_field(note, kTransferTerm, transfer_term);
  put_field(note, kOnLoopback, static_cast<uint8_t>(on_loopback));
  return note;
}

std::optional<SentinelNote> SentinelNote::decode(std::string_view bytes) {
  if (!bytes.starts_with(kSentinelNote)) return std::nullopt;
  const auto fields = TaggedFields::parse(bytes.substr(1));
  SentinelNote note;
  uint8_t on_loopback = 0;
  const bool whole = fields && fields->get(kStandaloneHost, kNoteTextMax, note.single.host) &&
                     fields->get(kStandalonePort, note.single.port) &&
                     fields->get(kSentinelHost, kNoteTextMax, note.sentinel.host) &&
                     fields->get(kSentinelPort, note.sentinel.port) &&
                     fields->get(kRunId, kNoteTextMax, note.run_id) &&
                     fields->get(kQuestion, note.question) && fields->get(kAnswer, note.answer) &&
                     fields->get(kTransferTerm, note.transfer_term) &&
                     fields->get(kOnLoopback, on_loopback);
  note.on_loopback = on_loopback != 0;
  return whole ? std::optional(note) : std::nullopt;
}

}  // namespace raftkv::server
