// proxy.
#include "client/proxy/proxy.h"

#include <fmt/format.h>

#include "base/parse_number.h"
#include "client/cli/commands/commands.h"

namespace raftkv::client {
namespace {

class ProxyCommand : public CliCommand {
 public:
  void declare(Flags& flags) override {
    flags.required_text("listen", &listen_,
                        "a loopback address such as 127.0.0.1:6400, or the path of a Unix socket");
    flags.text("http", &http_,
               "serve /livez, /readyz and /metrics at this address, without a login");
    flags.number("outcome_timeout_ms", &outcome_timeout_ms_, 100, 86'400'000,
                 "how long a command waits for a leader before it gets UNKNOWN or CLUSTERDOWN");
    flags.text("max_memory", &max_memory_,
               "the limit for all buffers; above it, the largest connection is closed");
    flags.toggle(
        "unlogged_pubsub", &unlogged_pubsub_,
        "publish without waiting for the log; a leader change then disconnects subscribers");
  }

  int run(const Console& console, const std::vector<Address>& nodes,
          const CommonFlags& common) override {
    proxy::ProxyPlan plan{
        .nodes = nodes,
        .tls = Connection::process_tls(),
        .login = Connection::process_login(),
        .node_timeout_ms = static_cast<uint64_t>(common.timeout_ms),
        .outcome_timeout_ms = static_cast<uint64_t>(outcome_timeout_ms_),
        .logs_messages = !unlogged_pubsub_,
        .on_ready =
            [&] { console.out(fmt::format("Ready to accept connections on {}\n", listen_)); },
        .log =
            [&](const std::string& line) {
              console.err(fmt::format("raftkv-cli proxy: {}\n", line));
            }};
    if (const Result<> parsed = parse_flags(plan); !parsed)
      return report_usage_error(console, common, parsed.error().text);
    const Result<> served = proxy::run_proxy(plan);
    return served ? kExitOk : report_error(console, common, served.error().text);
  }

 private:
  Result<> parse_flags(proxy::ProxyPlan& plan) const {
    if (listen_.contains('/')) {
      plan.listen_path = listen_;
    } else if (const auto address = parse_address(listen_);
               address && is_loopback_name(address->host)) {
      plan.listen = *address;
    } else {
      return std::unexpected(fmt::format(
          "--listen must be a loopback address such as 127.0.0.1:6400, or a path with a '/', not "
          "'{}'. Run one proxy on each machine or in each pod",
          listen_));
    }
    if (!http_.empty()) {
      const auto address = parse_address(http_);
      if (!address) return std::unexpected("--http: " + address.error().text);
      plan.http = *address;
    }
    plan.memory_bytes_max = parse_bytes(max_memory_).value_or(0);
    if (plan.memory_bytes_max >= uint64_t{1} << 20) return {};
    return std::unexpected(
        fmt::format("--max_memory must be a size of at least 1MiB, not '{}'", max_memory_));
  }

  std::string listen_;
  std::string http_;
  int64_t outcome_timeout_ms_ = 30'000;
  std::string max_memory_ = "512MiB";
  bool unlogged_pubsub_ = false;
};

}  // namespace

CliCommandSpecs proxy_commands() {
  return {
      {"proxy", "run the sidecar proxy, which hides failovers from Redis clients",
       "Connections stay open when the leader changes, and each write is executed exactly once.\n"
       "From cluster version 4 on, subscriptions and WATCH survive, too.\n"
       "The proxy's own login needs permission for RAFT.SESSION\n"
       "OPEN and CLOSE; clients do not inherit it, and log in themselves. Requires cluster\n"
       "version 3 and a single shard. SIGTERM lets the commands in progress finish.",
       make_command<ProxyCommand>}};
}

}  // namespace raftkv::client
