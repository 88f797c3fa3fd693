#include "client/admin/known_error.h"

#include <algorithm>
#include <utility>

#include "client/error_class.h"

namespace raftkv::client {
namespace {

using ConnectionFailure = Connection::Failure;

constexpr std::pair<std::string_view, KnownError> kErrorsByCode[] = {
    {"NOAUTH",
     {Rule::kPassword,
      "Specify the password with --password_file or RAFTKV_PASSWORD. For a user other than "
      "`default`, also specify --user."}},
    {"WRONGPASS",
     {Rule::kPassword,
      "Check --user and the password (--password_file, RAFTKV_PASSWORD or REDISCLI_AUTH). If other "
      "nodes accept this password for the default user, add it to this node's --requirepass_file "
      "and send the node SIGHUP (systemctl reload raftkv). A restored node has the passwords of "
      "its backup; see *Locked out* in docs/operating/security.md."}},
    {"NOPERM",
     {Rule::kPassword,
      "Specify a --user that is allowed to run this command, or grant the permission with ACL "
      "SETUSER."}},
    {"DENIED",
     {Rule::kProtected,
      "A node without a password accepts only local connections. Run the command on the node's "
      "machine, or start the node with --requirepass_file. All nodes need the same password and "
      "TLS settings."}},
    {"LOADING",
     {Rule::kLoading, "Wait until the node has loaded its data; its log shows the progress."}},
    {"NOTLS",
     {Rule::kTls,
      "Specify --tls, and also --cacert unless the node's certificate was issued by a public CA."}},
};

constexpr KnownError kTooManyClients = {
    Rule::kNoPlace,
    "The node has reached its connection limit. Increase maxclients in its settings file and run "
    "'systemctl reload raftkv' (or send SIGHUP). Alternatively, stop applications that keep "
    "unneeded connections open."};

constexpr std::pair<ConnectionFailure, KnownError> kErrorsByFailure[] = {
    {ConnectionFailure::kNoAnswer,
     {Rule::kHangs,
      "The node accepts connections but does not respond: it is blocked by a long-running command, "
      "or its process is suspended. Check its log, and check the process state with ps."}},
    {ConnectionFailure::kSpeaksTls, {Rule::kPort, "This port expects TLS; specify --tls."}},
    {ConnectionFailure::kSpeaksHttp,
     {Rule::kPort,
      "This is an HTTP port; use the client port instead (the HTTP port minus 1000)."}},
    {ConnectionFailure::kUntrustedCertificate,
     {Rule::kTls, "Use --cacert to specify the CA that issued the node's certificate."}},
    {ConnectionFailure::kOutdatedCertificate,
     {Rule::kTls,
      "Either the node's certificate (tls_cert_file) or the CA certificate in --cacert has expired "
      "and must be renewed. The node reloads its certificate automatically. If both certificates "
      "are still valid, check this machine's clock. For details, run 'raftkv-cli doctor "
      "--insecure'."}},
    {ConnectionFailure::kCertificateOfOtherHost,
     {Rule::kTls,
      "Issue a certificate that matches the node's host name or IP address, or use --sni to "
      "specify a name listed in the current certificate."}},
    {ConnectionFailure::kOwnCertificateRefused,
     {Rule::kTls,
      "Use --cert and --key to specify a valid client certificate issued by a CA in the node's "
      "tls_ca_cert_file."}},
};

template <typename Key>
const KnownError* look_up_error(const auto& table, Key key) {
  const auto* const found = std::ranges::find(table, key, &std::pair<Key, KnownError>::first);
  return found == std::end(table) ? nullptr : &found->second;
}

}  // namespace

const KnownError* known_error_of(Connection::Failure failure) {
  return look_up_error(kErrorsByFailure, failure);
}

const KnownError* known_error_of_reply(std::string_view error) {
  if (error.starts_with(kTooManyClientsError)) return &kTooManyClients;
  return look_up_error(kErrorsByCode, error.substr(0, error.find(' ')));
}

std::string_view password_advice(std::string_view error) {
  if (error.starts_with("NOAUTH "))
    return "Specify the password with --password_file or RAFTKV_PASSWORD, and the user with --user";
  if (error.starts_with("WRONGPASS "))
    return "Check --user and the password in --password_file or RAFTKV_PASSWORD";
  if (error.starts_with("NOPERM ")) return "Specify a --user that has this permission";
  return {};
}

std::string with_advice(std::string_view error, std::string_view advice) {
  std::string text(error);
  if (!advice.empty()) text.append(error.ends_with('.') ? " " : ". ").append(advice);
  return text;
}

}  // namespace raftkv::client
