#include "client/proxy/http_probes.h"

namespace raftkv::client::proxy {

HttpProbes::HttpProbes(const Environment& environment, const ClientPool& clients,
                       Descriptor listener, std::function<std::string_view()> why_not_ready)
    : environment_(environment),
      clients_(clients),
      why_not_ready_(std::move(why_not_ready)),
      listener_(environment.loop, std::move(listener), [this] { accept(); }) {}

// A new connection displaces the oldest one, so silent clients cannot lock a probe out.
void HttpProbes::accept() {
  constexpr size_t kExchangesMax = 32;
  Descriptor descriptor = listener_.accept();
  if (!descriptor.valid()) return;
  if (exchanges_.size() == kExchangesMax) exchanges_.pop_front();
  const auto exchange = exchanges_.emplace(exchanges_.end());
  exchange->socket.emplace(environment_.loop, std::move(descriptor), [this, exchange] {
    if (!serve(*exchange)) exchanges_.erase(exchange);
  });
}

bool HttpProbes::serve(Exchange& exchange) const {
  constexpr size_t kRequestBytesMax = 8192;
  Socket& socket = *exchange.socket;
  if (exchange.response.empty()) {
    socket.receive(exchange.request);
    if (!exchange.request.view().contains("\r\n\r\n")) {
      socket.watch(true);
      return !socket.ended() && exchange.request.size() <= kRequestBytesMax;
    }
    exchange.response.append(respond(exchange.request.view()));
  }
  socket.send(exchange.response);
  socket.watch(false);
  return !socket.failed() && !exchange.response.empty();
}

std::string HttpProbes::respond(std::string_view request) const {
  const bool is_head = request.starts_with("HEAD ");
  const auto response = [is_head](std::string_view status, const std::string& body) {
    return fmt::format(
        "HTTP/1.1 {}\r\nContent-Type: text/plain; version=0.0.4\r\nContent-Length: {}\r\n"
        "Allow: GET, HEAD\r\nConnection: close\r\n\r\n{}",
        status, body.size(), is_head ? "" : body);
  };
  if (!is_head && !request.starts_with("GET ")) return response("405 Method Not Allowed", "");
  request.remove_prefix(request.find(' ') + 1);
  const std::string_view path = request.substr(0, request.find_first_of(" ?"));
  if (path == "/metrics") return response("200 OK", metrics());
  if (path == "/readyz" && !why_not_ready_().empty())
    return response("503 Service Unavailable", fmt::format("{}\n", why_not_ready_()));
  if (path == "/livez" || path == "/readyz") return response("200 OK", "ok\n");
  return response("404 Not Found", "the paths are /livez, /readyz and /metrics\n");
}

std::string HttpProbes::metrics() const {
  std::string text;
  const auto add = [&text](std::string_view name, uint64_t value, std::string_view help) {
    text += fmt::format("# HELP {0} {1}\n# TYPE {0} {2}\n{0} {3}\n",
                        fmt::format("raftkv_proxy_{}", name), help,
                        name.ends_with("_total") ? "counter" : "gauge", value);
  };
  const Counters& counters = environment_.context.counters;
  add("ready", why_not_ready_().empty() ? 1 : 0, "1 if the proxy has a leader and a session.");
  add("leader_term", environment_.context.route.term, "The term of the last known leader.");
  add("connected_clients", clients_.size(), "Open client connections.");
  add("buffer_bytes", clients_.memory(), "Memory that counts toward --max_memory.");
  add("connections_total", clients_.accepted(), "Accepted client connections.");
  add("rejected_connections_total", clients_.rejected(), "Connections refused at the limit.");
  add("evicted_connections_total", clients_.evicted(), "Connections closed at --max_memory.");
  add("unresumable_connections_total", counters.unresumable,
      "Connections closed because their state, such as a subscription, could not be restored.");
  add("lost_links_total", counters.lost_links, "Connections to the leader that were lost.");
  add("commands_total", counters.requests, "Commands received from clients.");
  add("resent_commands_total", counters.resent, "Commands resent because they had no effect.");
  add("recovered_replies_total", counters.recovered, "Lost replies that the leader had stored.");
  add("unknown_outcomes_total", counters.unknown, "Commands that the proxy answered with UNKNOWN.");
  add("refused_commands_total", counters.refused,
      "Commands that the proxy answered with CLUSTERDOWN.");
  return text;
}

}  // namespace raftkv::client::proxy
