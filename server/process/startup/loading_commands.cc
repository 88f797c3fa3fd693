#include "server/process/startup/loading_commands.h"

#include <glog/logging.h>
#include <unistd.h>

#include <utility>

#include "resp/redis_version.h"
#include "server/command/acl/authorize.h"
#include "server/command/args/arg_reader.h"
#include "server/command/core/modules.h"
#include "server/command/core/version.h"
#include "server/command/info/info.h"
#include "server/process/loop/system_clocks.h"
#include "server/session/admission.h"

namespace raftkv::server {

LoadingCommands::Client LoadingCommands::connect(ClientSource source, std::string_view mode) const {
  Client client{.source = std::move(source), .mode = mode};
  if (const std::string& name = client.source.certificate_name; !name.empty())
    client.user = verify(client, {.user = name, .proof = acl::Login::Proof::kCertificate});
  if (client.user == nullptr) client.user = verify(client, {});
  return client;
}

const acl::User* LoadingCommands::verify(const Client& client, const acl::Login& login) const {
  const bool is_local = client.source.from_loopback;
  if (protected_mode_ && !is_local && !accounts_.password_required()) return nullptr;
  return accounts_.verify(login, is_local);
}

void LoadingCommands::execute(Client& client, Args args, resp::ReplyBuffer& out) {
  resp::ReplyWriter reply(out, client.protocol);
  if (!try_execute(client, args, reply)) reply.error(kLoadingError);
}

bool LoadingCommands::try_execute(Client& client, Args args, resp::ReplyWriter& reply) {
  const CommandSpec* const spec = CommandTable::instance().resolve(args);
  if (spec == nullptr || spec->disabled || !arity_fits(*spec, args.size())) return false;
  if (!(spec->flags & kNoAuth) &&
      (client.user == nullptr || acl::authorize(*client.user, *spec, args))) {
    return false;
  }
  const std::string_view name = CommandTable::instance().full_name(*spec);
  if (name == "info") return info(client, args.subspan(1), reply);
  if (name == "hello") return hello(client, args, reply.buffer());
  if (name == "shutdown") return shut_down(client, args);
  if (name == "auth") {
    const std::string_view user = args.size() == 3 ? args[1] : acl::kDefaultUser;
    if (args.size() > 3 || !log_in(client, user, args.back())) return false;
  } else if (name == "quit") {
    client.quits = true;
  } else if (name != "select" && name != "client|setname" && name != "client|setinfo") {
    return false;
  }
  // The database and the names need not be stored, because this connection never accesses data.
  reply.ok();
  return true;
}

bool LoadingCommands::log_in(Client& client, std::string_view user, std::string_view password) {
  const uint64_t now_us = monotonic_clock_us();
  if (now_us < logins_resume_us_) return false;
  const acl::Login login{.user = std::string(user),
                         .proof = acl::Login::Proof::kPassword,
                         .password_hash = acl::hash_password(password)};
  if (const acl::User* const verified = verify(client, login)) {
    client.user = verified;
    return true;
  }
  LOG_EVERY_T(WARNING, 10) << "a login from " << client.source.address << " failed during startup";
  // Pausing all logins is harmless here: other clients only miss a progress report.
  if (guesses_.count_failure(client.source.address, login.user + login.password_hash, now_us))
    logins_resume_us_ = now_us + acl::GuessLimiter::kIntervalUs;
  return false;
}

bool LoadingCommands::hello(Client& client, Args args, resp::ReplyBuffer& out) {
  ArgReader in(args, 1);
  resp::Protocol protocol = client.protocol;
  if (in.more()) protocol = static_cast<resp::Protocol>(in.integer({2, 3}, kLoadingError));
  while (in.more()) {
    if (in.option("AUTH", 2)) {
      const Args credentials = in.words(2);
      if (!log_in(client, credentials[0], credentials[1])) return false;
    } else if (in.option("SETNAME", 1)) {
      in.word();
    } else {
      return false;
    }
  }
  if (in.failed() || client.user == nullptr) return false;
  client.protocol = protocol;
  resp::ReplyWriter reply(out, protocol);
  reply.map(7);
  for (const char* word : {"server", "redis", "version", resp::kRedisVersion, "proto"})
    reply.bulk(word);
  reply.integer(static_cast<int64_t>(protocol));
  reply.bulk("id");
  reply.integer(0);
  reply.bulk("mode");
  reply.bulk(client.mode);
  reply.bulk("role");
  reply.bulk(client.mode == kStandaloneMode ? "master" : "replica");
  reply.bulk("modules");
  reply_modules(reply);
  return true;
}

// As in Redis, a node that is loading saves nothing, whatever the options say.
bool LoadingCommands::shut_down(const Client& client, Args args) const {
  bool save = false;
  bool nosave = false;
  ArgReader in(args, 1);
  while (in.flag("SAVE", save) || in.flag("NOSAVE", nosave) || in.option("NOW") ||
         in.option("FORCE")) {
  }
  if (!in.more() && !(save && nosave)) shutdown_(client.mode);
  return false;
}

bool LoadingCommands::info(const Client& client, Args sections, resp::ReplyWriter& reply) const {
  InfoText text;
  const auto begin_section = [&](std::string_view title) {
    const bool wanted = asks_for_section(sections, {title, /*by_default=*/true, nullptr});
    if (wanted) text.title(title);
    return wanted;
  };
  if (begin_section("Server")) {
    text.field("redis_version", resp::kRedisVersion);
    text.field("redis_mode", client.mode);
    text.field("raftkv_version", kRaftkvVersion);
    text.field("process_id", getpid());
    text.field("run_id", run_id_);
  }
  if (begin_section("Persistence"))
    write_info_loading(/*loading=*/true, meter_.status(), wall_clock_us(), text);
  if (text.text().empty()) return false;
  reply.verbatim("txt", text.text());
  return true;
}

}  // namespace raftkv::server
