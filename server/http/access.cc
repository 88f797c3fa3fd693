#include "server/http/access.h"

#include <openssl/evp.h>

#include <algorithm>

#include "server/command/config/config_command.h"
#include "server/command/connection/access.h"
#include "server/command/core/local_text.h"
#include "server/net/sockets.h"

namespace raftkv::server {

namespace {

constexpr size_t kCredentialsMax = 1024;

std::optional<std::string> decode_base64(std::string_view text) {
  if (text.empty() || text.size() % 4 != 0 || text.size() > kCredentialsMax) return std::nullopt;
  std::string bytes(text.size() / 4 * 3, '\0');
  const int length = EVP_DecodeBlock(reinterpret_cast<unsigned char*>(bytes.data()),
                                     reinterpret_cast<const unsigned char*>(text.data()),
                                     static_cast<int>(text.size()));
  if (length < 0) return std::nullopt;
  // EVP_DecodeBlock() counts the padding as well.
  const auto padding = static_cast<size_t>(text.ends_with("==") ? 2 : text.ends_with('=') ? 1 : 0);
  bytes.resize(static_cast<size_t>(length) - padding);
  return bytes;
}

// Returns 403 for a connection that is refused whoever the user is: it lacks required TLS, or no
// password is set and protected mode excludes it. Without a password, the Host header must also be
// an IP address, a name without a dot, or a member's name. That prevents DNS rebinding, by which a
// page of another site could read this node's replies through the operator's browser.
std::optional<HttpResponse> connection_refusal(const ClusterState& cluster,
                                               const acl::Accounts& accounts,
                                               const HttpRequest& request, bool protected_mode) {
  if (!request.tls_refusal.empty()) {
    return HttpResponse{.status = 403, .body = std::string(request.tls_refusal)};
  }
  if (accounts.password_required()) return std::nullopt;
  if (!request.from_loopback && protected_mode) {
    return HttpResponse{.status = 403,
                        .body =
                            "No password is set, so this node accepts only local connections. Set "
                            "a password with --requirepass_file, or turn off --protected_mode.\n"};
  }
  const std::string_view name = host_name(request.host);
  if (is_safe_from_dns_rebinding(name)) return std::nullopt;
  const auto is_named = [name](const Member& member) {
    return same_word(name, member.client_host) || same_word(name, member.peer_host);
  };
  if (std::ranges::any_of(cluster.members(), is_named)) return std::nullopt;
  return HttpResponse{.status = 403,
                      .body =
                          "No password is set, so the host in the URL must be an IP address, "
                          "localhost, or the name of a node in --cluster.\n"};
}

// Returns 401, which makes a browser prompt for a password, or 403 with ?no_prompt. The status page
// polls each second with that parameter, and shows the error text itself.
HttpResponse ask_for_password(const HttpRequest& request) {
  return {.status = request.has_parameter("no_prompt") ? 403 : 401,
          .body =
              "Authentication required. Use the same user name and password as on the client port. "
              "If you use requirepass, the user name is 'default'.\n"};
}

acl::Denial status_page_acl_denial(const acl::User& user, bool shows_events) {
  static constexpr std::string_view kCommands[] = {"info", "raft.events"};
  for (const std::string_view& name : Args(kCommands).first(shows_events ? 2 : 1)) {
    const acl::Denial denial =
        acl::authorize(user, *CommandTable::instance().find(name), {&name, 1});
    if (denial) return denial;
  }
  return {};
}

}  // namespace

std::optional<BasicCredentials> basic_credentials(std::string_view authorization) {
  constexpr std::string_view kScheme = "basic ";
  if (!same_word(authorization.substr(0, kScheme.size()), kScheme)) return std::nullopt;
  const auto credentials = decode_base64(authorization.substr(kScheme.size()));
  if (!credentials) return std::nullopt;
  const size_t colon = credentials->find(':');
  if (colon == std::string::npos) return std::nullopt;
  return BasicCredentials{credentials->substr(0, colon), credentials->substr(colon + 1)};
}

std::string_view host_name(std::string_view header) {
  if (!header.starts_with('[')) return header.substr(0, header.find(':'));
  return header.substr(1, header.find(']') - 1);
}

bool is_safe_from_dns_rebinding(std::string_view name) {
  return name.find('.') == std::string_view::npos ||
         numeric_address(std::string(name), 0).has_value();
}

std::optional<HttpResponse> http_refusal(Host& host, const HttpRequest& request,
                                         bool shows_events) {
  acl::Access& access = host.services.access();
  const acl::Accounts& accounts = *access.accounts();
  const bool protected_mode =
      request.from_loopback || setting_value(host, "protected-mode") != "no";
  if (auto refusal = connection_refusal(host.cluster, accounts, request, protected_mode))
    return refusal;
  ClientState client;
  client.address = request.address;
  client.from_loopback = request.from_loopback;
  access.reset_login(client);
  if (const auto given = basic_credentials(request.authorization)) {
    (void)access.log_in(host.node, client, {given->user, given->password}, "HTTP");
  }
  if (!client.authenticated) return ask_for_password(request);
  const acl::User& user = *accounts.find(client.login);
  const acl::Denial denial = status_page_acl_denial(user, shows_events);
  if (!denial) return std::nullopt;
  if (client.login.proof == acl::Login::Proof::kNone) return ask_for_password(request);
  access.record(host.node, client, denial, "toplevel");
  return HttpResponse{.status = 403, .body = acl::denial_details(denial, user.name()) + "\n"};
}

std::optional<HttpResponse> http_refusal(const ClusterState& cluster, const StandbyAccess& access,
                                         const HttpRequest& request) {
  const acl::Accounts& accounts = *access.accounts;
  if (auto refusal = connection_refusal(cluster, accounts, request, access.protected_mode)) {
    return refusal;
  }
  acl::Login login;
  if (const auto given = basic_credentials(request.authorization)) {
    login = {.user = given->user,
             .proof = acl::Login::Proof::kPassword,
             .password_hash = acl::hash_password(given->password)};
  }
  const acl::User* user = accounts.verify(login, request.from_loopback);
  if (user == nullptr && login.proof == acl::Login::Proof::kPassword) {
    *access.failed_logins = {access.failed_logins->count + 1, std::string(request.address),
                             login.user};
  }
  if (user != nullptr && !status_page_acl_denial(*user, /*shows_events=*/false))
    return std::nullopt;
  return ask_for_password(request);
}

}  // namespace raftkv::server
