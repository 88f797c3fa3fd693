// The replies of a node that has no replica yet (loading_responder.h). A client can complete its
// handshake, read the progress with INFO, and send SHUTDOWN. All other commands get LOADING.
//
// The users may still change, because an imported file can contain some. A login that fails, or a
// command that is not permitted, therefore gets LOADING too, so that the client retries later.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "resp/reply_writer.h"
#include "server/command/acl/accounts.h"
#include "server/command/acl/guess_limiter.h"
#include "server/command/core/command.h"
#include "server/net/client_source.h"
#include "server/recovery/load_meter.h"

namespace raftkv::server {

class LoadingCommands {
 public:
  struct Client {
    ClientSource source{};
    std::string_view mode{};          // `redis_mode` in INFO
    const acl::User* user = nullptr;  // null: not logged in
    resp::Protocol protocol = resp::Protocol::kResp2;
    bool quits = false;
  };

  // Exits the process, unless a client of a port with this `mode` may not stop the node now.
  using Shutdown = std::function<void(std::string_view mode)>;

  // The references must outlive this object.
  LoadingCommands(const acl::Accounts& accounts, bool protected_mode, const LoadMeter& meter,
                  const std::string& run_id, Shutdown shutdown)
      : accounts_(accounts),
        protected_mode_(protected_mode),
        meter_(meter),
        run_id_(run_id),
        shutdown_(std::move(shutdown)) {}

  // The client is logged in if its certificate names a user, or if no password is required.
  Client connect(ClientSource source, std::string_view mode) const;
  void execute(Client& client, Args args, resp::ReplyBuffer& out);

 private:
  const acl::User* verify(const Client& client, const acl::Login& login) const;
  // These return false, without a reply, if the command must get LOADING.
  bool try_execute(Client& client, Args args, resp::ReplyWriter& reply);
  bool log_in(Client& client, std::string_view user, std::string_view password);
  bool hello(Client& client, Args args, resp::ReplyBuffer& out);
  bool shut_down(const Client& client, Args args) const;
  bool info(const Client& client, Args sections, resp::ReplyWriter& reply) const;

  const acl::Accounts& accounts_;
  const bool protected_mode_;
  const LoadMeter& meter_;
  const std::string& run_id_;
  const Shutdown shutdown_;
  acl::GuessLimiter guesses_;
  uint64_t logins_resume_us_ = 0;
};

}  // namespace raftkv::server
