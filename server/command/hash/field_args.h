// What the hash commands share: lookups that know about the field TTLs, and the arguments of
// the commands that end in FIELDS numfields field...
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include "server/command/args/container_args.h"
#include "storage/data/type/hash.h"

namespace raftkv::server::hash {

// Arguments that name fields. With a `step` of 2, each field is followed by its value.
struct Fields {
  Args words;
  size_t step = 1;
};

// The hash of the command's key, for a read; an empty one if there is no such key. Nothing after an
// error reply.
std::optional<data::LiveHash> hash_or_reply(DataContext& context);

// Deletes those of `fields` that have expired, so that a write command need not check their TTLs.
// `entry` is the hash of the command's key, or null. Returns the key's entry afterwards, or null.
const data::Entry* delete_fields_if_expired(DataContext& context, const data::Entry* entry,
                                            Fields fields);
// Prepares to set `fields` in the hash of the command's key: deletes the expired ones, and sends
// the "new" event if the key is absent. False after a WRONGTYPE reply.
bool prepare_field_write_or_reply(DataContext& context, Fields fields);

// Reads "FIELDS numfields field...", which must be all arguments, and returns the fields.
Args read_field_list(ArgReader& in);

// The unit of a time in an argument or reply, and whether it is a Unix time or relative to now.
struct TimeForm {
  int64_t unit_ms = 1;
  bool absolute = false;
};

// What HEXPIRE and its relatives, HGETEX or HSETEX ask for.
struct TtlCall {
  enum class Ttl : uint8_t { kUnnamed, kExpireAt, kKeep, kPersist };
  enum class Condition : uint8_t { kNone, kNx, kXx, kGt, kLt };

  Args fields;  // HSETEX: with their values
  Ttl ttl = Ttl::kUnnamed;
  data::TimeMs expire_at = data::kNoExpiry;
  Condition condition = Condition::kNone;      // on each field's TTL; HSETEX: on all fields
  Condition key_condition = Condition::kNone;  // HSETEX NX and XX, as in Valkey
};

// These read the arguments after the key: options and FIELDS, in any order. The errors are those of
// Redis 8. `command` is the name to use in them.
TtlCall read_hexpire(ArgReader& in, const DataContext& context, const char* command, TimeForm form);
TtlCall read_hgetex(ArgReader& in, const DataContext& context);
TtlCall read_hsetex(ArgReader& in, const DataContext& context);

}  // namespace raftkv::server::hash
