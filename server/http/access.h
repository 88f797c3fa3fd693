// Decides who may read a node's data over HTTP: the clients that may call INFO on the client port.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/command/table/host.h"
#include "server/http/http_server.h"

namespace raftkv::server {

// The password of the user `default` in an Authorization header ("Basic ..."). Nothing if the
// header is another one, or names another user.
std::optional<std::string> basic_password(std::string_view authorization);

// The host in a Host header: "[::1]:8001" names "::1".
std::string_view host_name(std::string_view header);

// Whether a browser connects to `name` without asking a DNS server that an attacker may control.
// That is so for an IP address, for "localhost", and for every name without a dot, because no
// domain has such a name. Also if the name is missing: no browser leaves the header out.
bool is_safe_from_dns_rebinding(std::string_view name);

// The response for a client that may not read the data; nothing if it may.
std::optional<HttpResponse> http_refusal(const Host& host, const HttpRequest& request);
// The same, but asks `host` only for its passwords and members.
std::optional<HttpResponse> http_refusal(const Host& host, const HttpRequest& request,
                                         bool protected_mode);

}  // namespace raftkv::server
