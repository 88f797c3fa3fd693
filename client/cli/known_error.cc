#include "client/cli/known_error.h"

#include <algorithm>
#include <array>

namespace raftkv::client {
namespace {

struct ErrorPattern {
  std::string_view words;  // which the error contains
  KnownError refusal;
};

constexpr char kClientCertificateAdvice[] =
    "Give --cert and --key of a valid certificate from an authority in its tls_ca_cert_file.";

constexpr std::array kErrorPatterns = {
    ErrorPattern{
        "NOAUTH ",
        {"password",
         "Give the nodes' password with --password_file, or in RAFTKV_PASSWORD, and a --user "
         "unless it is that of `default`."}},
    ErrorPattern{
        "WRONGPASS ",
        {"password",
         "Check --user, and --password_file (or RAFTKV_PASSWORD, REDISCLI_AUTH). If other nodes "
         "accept that password without a user, write it into this node's --requirepass_file, and "
         "send the node SIGHUP (systemctl reload raftkv)."}},
    ErrorPattern{
        "NOPERM ",
        {"password",
         "Give a --user that may run this command, or change its rules with ACL SETUSER."}},
    ErrorPattern{"DENIED the leader requires",
                 {"tls", "Give all nodes the same settings for TLS."}},
    ErrorPattern{
        "DENIED ",
        {"protected",
         "This node has no password, so it answers its own machine only: ask it there, or start "
         "it with a --requirepass_file, as all nodes should be."}},
    ErrorPattern{"max number of clients reached",
                 {"no-place",
                  "It is at its connection limit. On its machine, raise maxclients in the settings "
                  "file, and run systemctl reload raftkv (SIGHUP); or stop applications that keep "
                  "connections "
                  "which they do not need."}},
    // The first byte of a TLS alert.
    ErrorPattern{"got \"\\x15\"", {"port", "Something there speaks TLS: give --tls."}},
    ErrorPattern{
        "requires TLS",
        {"tls", "Give --tls, and --cacert unless a public authority has issued its certificate."}},
    ErrorPattern{
        "TLS: we refuse",
        {"tls",
         "Give its authority with --cacert. Its certificate must be valid now, and name the host "
         "in its address, or that of --sni."}},
    ErrorPattern{"TLS: it requires", {"tls", kClientCertificateAdvice}},
    ErrorPattern{"TLS: it refuses", {"tls", kClientCertificateAdvice}},
    ErrorPattern{"got \"H\"",
                 {"port", "That port speaks HTTP: give the one for clients, which is 1000 below."}},
    ErrorPattern{
        "not a RaftKV node",
        {"port", "Another Redis answers there: look at --nodes, and at who has that port."}},
    ErrorPattern{
        "no answer in time",
        {"hangs",
         "It accepts connections but does not answer: a long command blocks it, or its process "
         "is stopped. Look at its log, and with ps at its process."}},
};

}  // namespace

const KnownError* find_known_error(std::string_view error) {
  const auto* const found =
      std::ranges::find_if(kErrorPatterns, [error](const ErrorPattern& known) {
        return error.find(known.words) != std::string_view::npos;
      });
  return found == kErrorPatterns.end() ? nullptr : &found->refusal;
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
