// The CLIENT command: inspects and changes the connections of this node.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "server/command/core/host.h"

namespace raftkv::server {

CommandSpec client_command();

// Sets the name of the connection; an empty one removes it. False, without a change, if the name
// has characters that CLIENT LIST could not show.
bool set_client_name(ClientState& client, std::string_view name);
inline constexpr char kBadClientName[] =
    "ERR Client names cannot contain spaces, newlines or special characters.";

// The client's line in CLIENT LIST and CLIENT INFO, without a newline.
std::string client_line(const ClientState& client, uint64_t now_us);
// The letters of CLIENT LIST's "flags=" field, in Redis's order.
std::string client_flags(const ClientState& client);
// Whole seconds, for CLIENT LIST's "age" and "idle"; 0 if `to_us` is before `from_us`.
uint64_t seconds_between(uint64_t from_us, uint64_t to_us);

// Handlers of CLIENT LIST, KILL and UNBLOCK (client_command_select.cc).
void client_list(LocalContext& context);
void client_kill(LocalContext& context);
void client_unblock(LocalContext& context);

// client_tracking.cc
void client_tracking(LocalContext& context);
void client_caching(LocalContext& context);
void client_getredir(LocalContext& context);
void client_trackinginfo(LocalContext& context);
void stop_tracking(Tracking& tracking, ClientState& client);
// The client that gets this client's invalidation messages: 0 if that is itself, -1 if it
// does not track.
int64_t tracking_redirect_id(const ClientState& client);

}  // namespace raftkv::server
