// CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO. The order of the checks is Redis's.

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <set>
#include <vector>

#include "server/command/args/arg_reader.h"
#include "server/command/connection/access.h"
#include "server/command/connection/client_command.h"
#include "server/command/connection/tracking.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

struct ClientTrackingArgs {
  TrackingOptions options;
  Subscriber* redirect = nullptr;
  std::vector<std::string_view> prefixes;
};

void read_redirect(ArgReader& in, const ClientRegistry& clients, ClientTrackingArgs& call) {
  if (call.options.redirect != 0)
    in.fail("ERR A client can only redirect to a single other client");
  call.options.redirect = static_cast<uint64_t>(in.integer());
  const ClientState* receiver = clients.find(call.options.redirect);
  call.redirect = receiver != nullptr ? receiver->subscriber : nullptr;
  if (call.redirect == nullptr) in.fail("ERR The client ID you want redirect to does not exist");
}

ClientTrackingArgs read_tracking_options(ArgReader& in, const ClientRegistry& clients) {
  ClientTrackingArgs call;
  TrackingOptions& options = call.options;
  while (in.more()) {
    if (in.option("REDIRECT", 1)) {
      read_redirect(in, clients, call);
    } else if (in.option("PREFIX", 1)) {
      call.prefixes.push_back(in.word());
    } else if (!in.flag("BCAST", options.broadcast) && !in.flag("OPTIN", options.opt_in) &&
               !in.flag("OPTOUT", options.opt_out) && !in.flag("NOLOOP", options.no_loop)) {
      in.fail(kSyntaxError);
    }
  }
  return call;
}

bool overlap(std::string_view one, std::string_view other) {
  return one.starts_with(other) || other.starts_with(one);
}

// The first of the client's existing prefixes that overlaps with `prefix`, or null. Apart from the
// empty one they do not overlap with each other, so only the neighbours of `prefix` can.
const std::string* find_overlapping_tracked_prefix(std::string_view prefix, const Tracker* before) {
  if (before == nullptr || before->prefixes.empty()) return nullptr;
  const auto& present = before->prefixes;
  const auto next = present.lower_bound(prefix);
  const auto previous = next == present.begin() ? next : std::prev(next);
  for (const auto at : {present.begin(), previous, next}) {
    if (at != present.end() && overlap(prefix, *at)) return &*at;
  }
  return nullptr;
}

// Those of `prefixes` that overlap with another one. When they are sorted, a prefix is directly
// followed by all that begin with it.
std::set<std::string_view> mutually_overlapping_prefixes(std::vector<std::string_view> prefixes) {
  std::ranges::sort(prefixes);
  std::set<std::string_view> found;
  for (size_t shortest = 0, i = 1; i < prefixes.size(); ++i) {
    if (prefixes[i].starts_with(prefixes[shortest])) {
      found.insert({prefixes[shortest], prefixes[i]});
    } else {
      shortest = i;
    }
  }
  return found;
}

// The error if two prefixes overlap: the client would get two messages about the same key. Else
// empty.
std::string validate_prefixes(const std::vector<std::string_view>& prefixes,
                              const Tracker* before) {
  constexpr char kEnd[] = "Prefixes for a single client must not overlap.";
  const std::set<std::string_view> overlapping = mutually_overlapping_prefixes(prefixes);
  for (auto at = prefixes.begin(); at != prefixes.end(); ++at) {
    if (const std::string* other = find_overlapping_tracked_prefix(*at, before)) {
      return fmt::format("ERR Prefix '{}' overlaps with an existing prefix '{}'. {}", *at, *other,
                         kEnd);
    }
    if (!overlapping.contains(*at)) continue;
    const auto other = std::find_if(at + 1, prefixes.end(),
                                    [&](std::string_view later) { return overlap(*at, later); });
    return fmt::format("ERR Prefix '{}' overlaps with another provided prefix '{}'. {}", *at,
                       *other, kEnd);
  }
  return {};
}

// Returns an error if the options of CLIENT TRACKING contradict each other, or those that the
// client has already (`before`, null if it does not track). Else empty.
std::string validate_tracking(const ClientTrackingArgs& call, const Tracker* before) {
  const TrackingOptions& options = call.options;
  if (!options.broadcast && !call.prefixes.empty()) {
    return "ERR PREFIX option requires BCAST mode to be enabled";
  }
  if (before != nullptr && before->options.broadcast != options.broadcast) {
    return "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and "
           "then re-enabling it with a different mode.";
  }
  if (options.broadcast && (options.opt_in || options.opt_out)) {
    return "ERR OPTIN and OPTOUT are not compatible with BCAST";
  }
  if (options.opt_in && options.opt_out) {
    return "ERR You can't specify both OPTIN mode and OPTOUT mode";
  }
  if (before != nullptr && ((options.opt_in && before->options.opt_out) ||
                            (options.opt_out && before->options.opt_in))) {
    return "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and "
           "then re-enabling it with a different mode.";
  }
  return options.broadcast ? validate_prefixes(call.prefixes, before) : std::string();
}

}  // namespace

void client_tracking(LocalContext& context) {
  ClientState& client = context.client;
  ArgReader in(context.args, 3);
  ClientTrackingArgs call = read_tracking_options(in, context.host.clients);
  if (in.failed()) return context.reply.error(in.error());
  if (same_word(context.args[2], "off")) {
    stop_tracking(context.host.services.tracking(), client);
    return context.reply.ok();
  }
  if (!same_word(context.args[2], "on")) return context.reply.error(kSyntaxError);
  const std::string error = validate_tracking(call, client.tracker);
  if (!error.empty()) return context.reply.error(error);
  call.options.user = [&access = context.host.services.access(), &client] {
    return access.accounts()->find(client.login);
  };
  Tracking& tracking = context.host.services.tracking();
  try {
    client.tracker =
        tracking.start(client.id, *client.subscriber, call.options, call.redirect, call.prefixes);
    context.reply.ok();
  } catch (...) {
    // A MemoryCeiling has stopped it. The client must not trust its cache any more.
    tracking.stop(client.id);
    client.tracker = nullptr;
    client.close_after_reply = true;
    throw;
  }
}

void stop_tracking(Tracking& tracking, ClientState& client) {
  if (client.tracker == nullptr) return;
  tracking.stop(client.id);
  client.tracker = nullptr;
  client.caching_requested = false;
}

void client_caching(LocalContext& context) {
  ClientState& client = context.client;
  if (client.tracker == nullptr) {
    return context.reply.error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or "
        "OPTOUT mode enabled");
  }
  const bool yes = same_word(context.args[2], "yes");
  if (!yes && !same_word(context.args[2], "no")) return context.reply.error(kSyntaxError);
  if (yes && !client.tracker->options.opt_in) {
    return context.reply.error(
        "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
  }
  if (!yes && !client.tracker->options.opt_out) {
    return context.reply.error(
        "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");
  }
  client.caching_requested = true;
  context.reply.ok();
}

int64_t tracking_redirect_id(const ClientState& client) {
  return client.tracker == nullptr ? -1 : static_cast<int64_t>(client.tracker->options.redirect);
}

void client_getredir(LocalContext& context) {
  context.reply.integer(tracking_redirect_id(context.client));
}

void client_trackinginfo(LocalContext& context) {
  const ClientState& client = context.client;
  const Tracker none{};
  const Tracker& tracker = client.tracker != nullptr ? *client.tracker : none;
  std::vector<std::string_view> flags = {client.tracker != nullptr ? "on" : "off"};
  if (tracker.options.broadcast) flags.emplace_back("bcast");
  if (tracker.options.opt_in) flags.emplace_back("optin");
  if (tracker.options.opt_in && client.caching_requested) flags.emplace_back("caching-yes");
  if (tracker.options.opt_out) flags.emplace_back("optout");
  if (tracker.options.opt_out && client.caching_requested) flags.emplace_back("caching-no");
  if (tracker.options.no_loop) flags.emplace_back("noloop");
  if (tracker.redirect_broken) flags.emplace_back("broken_redirect");
  context.reply.map(3);
  context.reply.bulk("flags");
  context.reply.set(flags.size());
  for (const std::string_view flag : flags) context.reply.bulk(flag);
  context.reply.bulk("redirect");
  context.reply.integer(tracking_redirect_id(client));
  context.reply.bulk("prefixes");
  context.reply.array(tracker.prefixes.size());
  for (const std::string& prefix : tracker.prefixes) context.reply.bulk(prefix);
}

}  // namespace raftkv::server
