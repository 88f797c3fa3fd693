#include "server/command/connection/client_filter.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "server/command/args/arg_reader.h"
#include "server/command/connection/access.h"
#include "server/command/connection/client_command.h"
#include "server/command/core/local_text.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server {
namespace {

using ParsedPredicate = Result<ClientFilter::Test>;

struct FilterArg {
  const LocalContext& context;
  std::string_view name;  // of the filter, in lower case, including any "not-"
  std::string_view value;

  bool negated() const { return name.starts_with("not-"); }
};

// The TYPE filter. "master" matches nothing, and "replica" only clients of SYNC or PSYNC: Raft
// members use the peer port, and are not clients.
ParsedPredicate by_type(const FilterArg& call) {
  const std::string type = lower_word(call.value);
  if (type == "master" || type == "primary") return [](const ClientState&) { return false; };
  if (type == "replica" || type == "slave") {
    return [](const ClientState& client) { return client.is_replica; };
  }
  if (type != "normal" && type != "pubsub") {
    return std::unexpected(fmt::format("ERR Unknown client type '{}'", call.value));
  }
  return [pubsub = type == "pubsub"](const ClientState& client) {
    return !client.is_replica &&
           pubsub == (client.subscriber != nullptr && client.subscriber->subscribed_to_any());
  };
}

template <std::string ClientState::* kField>
ParsedPredicate filter_by_text_field(const FilterArg& call) {
  return [value = call.value](const ClientState& client) { return client.*kField == value; };
}

ParsedPredicate by_ip(const FilterArg& call) {
  return [ip = call.value](const ClientState& client) {
    return split_address(client.address).host == ip;
  };
}

ParsedPredicate by_user(const FilterArg& call) {
  const acl::UserSet& users = call.context.host.services.access().users().in_force();
  if (users.find(call.value) == nullptr && call.value != acl::kOperator) {
    return std::unexpected(fmt::format("ERR No such user '{}'", call.value));
  }
  return [name = call.value](const ClientState& client) { return client.login.user == name; };
}

ParsedPredicate by_skipme(const FilterArg& call) {
  const bool skips = same_word(call.value, "yes");
  if (!skips && !same_word(call.value, "no")) return std::unexpected(kSyntaxError);
  return [skips, self = call.context.client.id](const ClientState& client) {
    return !skips || client.id != self;
  };
}

// Matches the clients for which at least the given seconds have passed since `kSince`.
template <uint64_t ClientState::* kSince>
ParsedPredicate filter_by_elapsed_seconds(const FilterArg& call) {
  const std::optional<int64_t> seconds = parse_integer(call.value);
  if (!seconds) {
    return std::unexpected(fmt::format("ERR {} is not an integer or out of range", call.name));
  }
  if (*seconds < 1)
    return std::unexpected(fmt::format("ERR {} should be greater than 0", call.name));
  return [least = static_cast<uint64_t>(*seconds),
          now_us = call.context.host.node.monotonic_us()](const ClientState& client) {
    return seconds_between(client.*kSince, now_us) >= least;
  };
}

ParsedPredicate by_database(const FilterArg& call) {
  const std::optional<int64_t> number = parse_integer(call.value);
  const uint32_t count = call.context.host.dataset.database_count();
  const std::string name = upper_word(call.name);
  if (!number)
    return std::unexpected(fmt::format("ERR {} is not an integer or out of range", name));
  if (*number < 0 || *number >= count) {
    return std::unexpected(
        fmt::format("ERR {} number should be between 0 and {}", name, count - 1));
  }
  return [number](const ClientState& client) { return client.database == *number; };
}

// The FLAGS and CAPA filters: match a client if `letters_of` returns each letter of the value. A
// letter that is not in `known` is an error, in which `what` names the filter.
ParsedPredicate filter_by_letters(const FilterArg& call, std::string_view what,
                                  std::string_view known,
                                  std::string (*letters_of)(const ClientState&)) {
  if (call.value.find_first_not_of(known) != std::string_view::npos) {
    return std::unexpected(fmt::format("ERR Unknown {} found in the {} filter: {}", what,
                                       call.negated() ? upper_word(call.name) : "provided",
                                       call.value));
  }
  std::string wanted(known);  // each letter once, however long the value is
  std::erase_if(wanted, [&call](char letter) { return !call.value.contains(letter); });
  return [wanted, letters_of](const ClientState& client) {
    return wanted.find_first_not_of(letters_of(client)) == std::string::npos;
  };
}

ParsedPredicate by_flags(const FilterArg& call) {
  return filter_by_letters(call, "flags", "OSMPxbtRBdcuAUreTIiEN", client_flags);
}

ParsedPredicate by_capabilities(const FilterArg& call) {
  return filter_by_letters(call, "capa", "r", [](const ClientState& client) {
    return std::string(client.follows_redirects ? "r" : "");
  });
}

struct FilterKind {
  std::string_view name;
  ParsedPredicate (*parse)(const FilterArg&);
  bool has_negation = true;  // the filter also exists with the prefix NOT-
};
constexpr FilterKind kFilterKinds[] = {
    {"type", by_type},
    {"addr", filter_by_text_field<&ClientState::address>},
    {"laddr", filter_by_text_field<&ClientState::local_address>},
    {"name", filter_by_text_field<&ClientState::name>},
    {"lib-name", filter_by_text_field<&ClientState::library_name>},
    {"lib-ver", filter_by_text_field<&ClientState::library_version>},
    {"ip", by_ip},
    {"user", by_user},
    {"db", by_database},
    {"flags", by_flags},
    {"capa", by_capabilities},
    {"maxage", filter_by_elapsed_seconds<&ClientState::created_us>, false},
    {"idle", filter_by_elapsed_seconds<&ClientState::last_command_us>, false},
    {"skipme", by_skipme, false},
};

ParsedPredicate parse_filter_predicate(const FilterArg& call) {
  const std::string_view name = call.name.substr(call.negated() ? 4 : 0);
  const auto* const kind = std::ranges::find(kFilterKinds, name, &FilterKind::name);
  if (kind == std::end(kFilterKinds) || (call.negated() && !kind->has_negation)) {
    return std::unexpected(kSyntaxError);
  }
  ParsedPredicate test = kind->parse(call);
  if (!test || !call.negated()) return test;
  return std::not_fn(std::move(*test));
}

}  // namespace

Result<ClientFilter> ClientFilter::parse(const LocalContext& context, Args words, Purpose purpose) {
  const bool kills = purpose == Purpose::kKill;
  ClientFilter filter;
  if (kills) filter.predicates_["skipme"] = *by_skipme({context, "skipme", "yes"});
  ArgReader in(words, 0);
  while (in.more()) {
    const std::string name = lower_word(in.word());
    if (!in.more()) {
      in.fail(kSyntaxError);
    } else if (name == "id" || name == "not-id") {
      Ids& ids = name == "id" ? filter.ids_ : filter.excluded_ids_;
      do {
        const int64_t id = kills ? in.number({.min = 1}, "ERR client-id should be greater than 0")
                                 : in.integer("ERR Invalid client ID");
        ids.emplace(static_cast<uint64_t>(id), ids.size());
      } while (parse_integer(in.peek()));
    } else {
      filter.predicates_[name] = in.require(parse_filter_predicate({context, name, in.word()}));
    }
  }
  return in.result(std::move(filter));
}

std::vector<const ClientState*> ClientFilter::select(const ClientRegistry& clients) const {
  std::vector<const ClientState*> chosen(ids_.size());
  clients.for_each([&](const ClientState& client) {
    const auto passes = [&client](const auto& test) { return test.second(client); };
    if (excluded_ids_.contains(client.id) || !std::ranges::all_of(predicates_, passes)) return;
    if (ids_.empty()) return chosen.push_back(&client);
    if (const auto named = ids_.find(client.id); named != ids_.end())
      chosen[named->second] = &client;
  });
  std::erase(chosen, nullptr);
  return chosen;
}

}  // namespace raftkv::server
