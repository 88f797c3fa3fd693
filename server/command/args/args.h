// Helpers for the handlers of data commands: error texts, numbers as Redis reads and writes them,
// and lookups that check expiry and count hits.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/command/args/arg_reader.h"
#include "server/command/core/command.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

inline constexpr char kWrongType[] =
    "WRONGTYPE Operation against a key holding the wrong kind of value";
inline constexpr char kNotAFloat[] = "ERR value is not a valid float";
inline constexpr char kOutOfRange[] = "ERR value is out of range";
inline constexpr char kNoSuchKey[] = "ERR no such key";
inline constexpr char kStringTooLong[] =
    "ERR string exceeds maximum allowed size (proto-max-bulk-len)";

// A string may not grow beyond this. A constant, not a setting: replicas with different settings
// would come to different results.
inline constexpr int64_t kStringBytesMax = 512LL * 1024 * 1024;

// For a command whose only argument to parse is a 64-bit integer; all others use an ArgReader.
// Empty after an error reply if the text is not an integer in canonical form.
std::optional<int64_t> integer_or_reply(DataContext& context, std::string_view text);

// "ERR wrong number of arguments for 'hset' command", for commands whose arity can't express it.
std::string wrong_number_of_arguments(std::string_view command);
// "ERR value is out of range, value must between 0 and 9".
std::string out_of_range(int64_t min, int64_t max);
// "ERR invalid expire time in 'set' command".
std::string invalid_expire_time(std::string_view command);

// --- floating point of INCRBYFLOAT -------------------------------------------------------------

// As Redis reads it: C's decimal and hexadecimal notation, "inf", "infinity"; no spaces, not "nan",
// no overflow, no underflow to zero. Never depends on the process's locale.
std::optional<long double> parse_long_double(std::string_view text);
// Fixed notation with at most 17 decimals, no trailing zeros, "0" instead of "-0". The value is
// finite.
std::string format_long_double(long double value);

// --- lookups -----------------------------------------------------------------------------------

// True if an entry found by iteration has not expired, by the rule of
// Keyspace::find().
bool is_live(const data::Entry& entry, data::Clock& clock);

// The live entry of `key`, or null; counts a hit or a miss, as Redis does for commands that read.
const data::Entry* lookup_read(DataContext& context, std::string_view key);
// Like lookup_read(), without the event "keymiss".
const data::Entry* lookup_quietly(DataContext& context, std::string_view key);
// The live entry of `key` for a write, or null; counts nothing. An entry that has expired is
// deleted, so that the write does not find its old value.
const data::Entry* lookup_write(DataContext& context, std::string_view key);

// Like lookup_write(), in another database than the command's.
const data::Entry* lookup_write_in(DataContext& context, uint32_t database, std::string_view key);

// Deletes the key and sends the event; true if there was a live entry.
bool erase_live(DataContext& context, std::string_view key);

// Emits the keyspace events for a key that gets a new value: "new" if the key is missing, then
// `event`. Call it before the value changes.
inline void notify_value_set(DataContext& context, EventClass event_class, std::string_view event,
                             std::string_view key) {
  if (context.listener == nullptr) [[likely]]
    return;
  if (!lookup_write(context, key)) context.notify(EventClass::kNew, "new", key);
  context.notify(event_class, event, key);
}
// This overload is for a command that has looked up the current entry, `old`, already.
inline void notify_value_set(DataContext& context, EventClass event_class, std::string_view event,
                             std::string_view key, const data::Entry* old) {
  if (old == nullptr) context.notify(EventClass::kNew, "new", key);
  context.notify(event_class, event, key);
}

// True if there is no entry or it is of this type. Else replies with the error.
bool type_or_reply(DataContext& context, const data::Entry* entry, data::Type type);
inline bool string_or_reply(DataContext& context, const data::Entry* entry) {
  return type_or_reply(context, entry, data::Type::kString);
}

// Stores a string with an expire time. If that has passed already, removes the key instead.
// `given`: the time comes from the command's arguments, so the event "expire" is sent.
void store_string(DataContext& context, std::string_view key, std::string_view value,
                  data::TimeMs expiry, bool given);

}  // namespace raftkv::server
