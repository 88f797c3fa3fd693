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
      "Give the nodes' password with --password_file, or in RAFTKV_PASSWORD, and a --user unless "
      "it is that of `default`."}},
    {"WRONGPASS",
     {Rule::kPassword,
      "Check --user, and --password_file (or RAFTKV_PASSWORD, REDISCLI_AUTH). If other nodes "
      "accept that password without a user, write it into this node's --requirepass_file, and send "
      "the node SIGHUP (systemctl reload raftkv)."}},
    {"NOPERM",
     {Rule::kPassword,
      "Give a --user that may run this command, or change its rules with ACL SETUSER."}},
    {"DENIED",
     {Rule::kProtected,
      "A node that has no password answers its own machine only: ask it there, or start it with a "
      "--requirepass_file. All nodes need the same settings for passwords and TLS."}},
    {"NOTLS",
     {Rule::kTls,
      "Give --tls, and --cacert unless a public authority has issued its certificate."}},
};

constexpr KnownError kTooManyClients = {
    Rule::kNoPlace,
    "It is at its connection limit. On its machine, raise maxclients in the settings file, and run "
    "systemctl reload raftkv (SIGHUP); or stop applications that keep connections which they do "
    "not need."};

constexpr std::pair<ConnectionFailure, KnownError> kErrorsByFailure[] = {
    {ConnectionFailure::kNoAnswer,
     {Rule::kHangs,
      "It accepts connections but does not answer: a long command blocks it, or its process is "
      "stopped. Check its log, and its process state with ps."}},
    {ConnectionFailure::kSpeaksTls, {Rule::kPort, "Something there speaks TLS: give --tls."}},
    {ConnectionFailure::kSpeaksHttp,
     {Rule::kPort, "That port speaks HTTP: give the client port, which is 1000 lower."}},
    {ConnectionFailure::kUntrustedCertificate, {Rule::kTls, "Give its authority with --cacert."}},
    {ConnectionFailure::kOutdatedCertificate,
     {Rule::kTls,
      "Renew the certificate that is out of date: that in the node's tls_cert_file, which the node "
      "reads by itself, or that of the authority in --cacert. If both are valid, set this "
      "machine's clock. raftkv-cli doctor --insecure says more."}},
    {ConnectionFailure::kCertificateOfOtherHost,
     {Rule::kTls,
      "Give the node a certificate that names the host in its address, or give a name that its "
      "certificate has with --sni."}},
    {ConnectionFailure::kOwnCertificateRefused,
     {Rule::kTls,
      "Give --cert and --key of a valid certificate from an authority in its tls_ca_cert_file."}},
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
    return "give the password with --password_file, or in RAFTKV_PASSWORD, and its --user";
  if (error.starts_with("WRONGPASS "))
    return "check --user, and the password in --password_file, or in RAFTKV_PASSWORD";
  if (error.starts_with("NOPERM ")) return "give a --user that may do that";
  return {};
}

}  // namespace raftkv::client
