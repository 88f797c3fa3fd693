// The one function that decides whether a user may make a call.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/command/core/command.h"

namespace raftkv::server::acl {

class User;

// Why the ACL does not permit a call. `object` points into the call's arguments.
struct Denial {
  // If several ACL selectors deny a call, the reason that comes last in this enum is reported.
  enum class Reason : uint8_t { kNone, kCommand, kKey, kChannel, kAllKeys };

  Reason reason = Reason::kNone;
  const CommandSpec* command = nullptr;
  // The forbidden key or channel. For kAllKeys: the option (SORT's BY or GET) by which the call
  // reads keys that it does not name; empty if the command always does so.
  std::string_view object{};

  explicit operator bool() const { return reason != Reason::kNone; }
};

// Checks a call against the user's ACL rules; the result converts to false if it is permitted.
// RAFT.ONCE is authorized as the command that it wraps. Any thread.
Denial authorize(const User& user, const CommandSpec& spec, Args args);

// The error for the client, without '-' and CRLF. As in Redis, it does not name a key or a channel.
std::string denial_error(const Denial& denial, std::string_view user);
// Like denial_error(), for a command that a script calls, and for one that EXEC runs.
std::string denial_error_in_script(const Denial& denial, std::string_view user);
std::string denial_error_in_exec(const Denial& denial, std::string_view user);
// For ACL DRYRUN: without an error code, and with the key or the channel.
std::string denial_details(const Denial& denial, std::string_view user);

}  // namespace raftkv::server::acl
