#include "server/command/core/key_events.h"

namespace raftkv::server {
namespace {

struct EventClassLetter {
  char letter;
  EventClass event_class;
  bool in_all = true;  // "A" includes it
};
constexpr EventClassLetter kEventLetters[] = {
    {'g', EventClass::kGeneric},        {'$', EventClass::kString},
    {'l', EventClass::kList},           {'s', EventClass::kSet},
    {'h', EventClass::kHash},           {'z', EventClass::kSortedSet},
    {'x', EventClass::kExpired},        {'e', EventClass::kEvicted},
    {'t', EventClass::kStream},         {'d', EventClass::kModule},
    {'n', EventClass::kNew, false},     {'K', EventClass::kToKeyspace, false},
    {'E', EventClass::kToEvent, false}, {'m', EventClass::kMiss, false},
};

constexpr uint16_t all_bits() {
  uint16_t bits = 0;
  for (const EventClassLetter& one : kEventLetters) {
    if (one.in_all) bits |= static_cast<uint16_t>(one.event_class);
  }
  return bits;
}
constexpr uint16_t kAll = all_bits();

uint16_t event_bits_of_letter(char letter) {
  if (letter == 'A') return kAll;
  for (const EventClassLetter& one : kEventLetters) {
    if (one.letter == letter) return static_cast<uint16_t>(one.event_class);
  }
  return 0;
}

}  // namespace

std::optional<EventClasses> EventClasses::parse(std::string_view letters) {
  EventClasses classes;
  for (const char letter : letters) {
    const uint16_t bits = event_bits_of_letter(letter);
    if (bits == 0) return std::nullopt;
    classes.bits_ |= bits;
  }
  return classes;
}

std::string EventClasses::letters() const {
  const bool all = (bits_ & kAll) == kAll;
  std::string text(all ? "A" : "");
  for (const EventClassLetter& one : kEventLetters) {
    // After "A", Redis does not write "n" either, although "A" does not include it.
    const bool covered = all && (one.in_all || one.event_class == EventClass::kNew);
    if (has(one.event_class) && !covered) text += one.letter;
  }
  return text;
}

}  // namespace raftkv::server
