#include "client/proxy/proxy.h"

#include <sys/random.h>

#include <csignal>

#include "base/check.h"
#include "base/plural.h"
#include "client/proxy/http_probes.h"

namespace raftkv::client::proxy {

namespace {

constexpr uint64_t kTickMs = 10;
// After SIGTERM. Together they stay below the 10 s after which Docker kills a container.
constexpr uint64_t kDrainMs = 8000;
constexpr uint64_t kExitMs = 1000;
// A resumption that takes this long is logged, and closed connections at most this often.
constexpr uint64_t kReportMs = 1000;

volatile std::sig_atomic_t stop_requested = 0;

ProxyContext make_context(const ProxyPlan& plan) {
  ProxyContext context{.secret = std::string(resp::sidecar::kSecretBytes, '\0'),
                       .login = encode_login(plan.login.command()),
                       .outcome_timeout_ms = plan.outcome_timeout_ms,
                       .logs_messages = plan.logs_messages};
  const int error = getentropy(context.secret.data(), context.secret.size());
  RAFTKV_CHECK(error == 0, "could not get random bytes from the kernel");
  // A request is in several buffers at once.
  context.limits.request_bytes_max =
      std::min<size_t>(context.limits.request_bytes_max, plan.memory_bytes_max / 4);
  return context;
}

// Joins the parts, and decides when the process is ready and when it ends.
class Proxy {
 public:
  Proxy(Environment& environment, Descriptor listener, Descriptor http_listener)
      : environment_(environment),
        finder_(environment),
        keeper_(environment),
        clients_(environment, finder_, keeper_, std::move(listener)) {
    if (http_listener.valid()) {
      http_.emplace(environment, clients_, std::move(http_listener),
                    [this] { return why_not_ready(); });
    }
  }

  // `timer` must be initialized, and is stopped afterwards.
  Result<> run(uv_timer_t& timer) {
    timer.data = this;
    uv_timer_start(
        &timer, [](uv_timer_t* due) { static_cast<Proxy*>(due->data)->tick(); }, 0, kTickMs);
    while (!result_) {
      uv_run(environment_.loop, clients_.has_work() ? UV_RUN_NOWAIT : UV_RUN_ONCE);
      clients_.tick();
    }
    uv_timer_stop(&timer);
    remove_socket_file();
    return *result_;
  }

 private:
  std::string_view why_not_ready() const {
    if (abort_at_ms_ != 0) return "the proxy is shutting down";
    if (!environment_.context.route.reachable) return "no leader is reachable";
    if (finder_.new_links_fail()) return "new connections to the leader fail; see the proxy's log";
    return environment_.context.route.session == 0 ? "the proxy has no session" : "";
  }

  void tick() {
    environment_.read_clock();
    finder_.tick();
    keeper_.tick(finder_.leader(), clients_.awaits_resumption());
    report_resumption();
    if (stop_requested != 0) return shut_down();
    if (environment_.context.route.term == 0 && !was_ready_ && !finder_.refusal().empty())
      result_ = make_error(ErrorCode::kRefused, finder_.refusal());
    if (why_not_ready().empty() && !std::exchange(was_ready_, true)) environment_.plan.on_ready();
  }

  void report_resumption() {
    const ProxyContext& context = environment_.context;
    if (clients_.awaits_resumption()) {
      resuming_since_ms_ = resuming_since_ms_.value_or(context.now_ms);
      if (!context.route.reachable) resuming_since_ms_.reset();
    } else if (const auto since_ms = std::exchange(resuming_since_ms_, std::nullopt);
               since_ms && context.now_ms - *since_ms >= kReportMs) {
      environment_.plan.log(
          fmt::format("resuming the subscribers took {} ms; a new leader waits at most {} ms",
                      context.now_ms - *since_ms, resp::sidecar::kGracePeriodMsMax));
    }
    if (context.counters.unresumable == reported_unresumable_ || context.now_ms < report_at_ms_)
      return;
    environment_.plan.log(fmt::format(
        "closed {} whose state, such as a subscription, could not be restored on the leader",
        plural(context.counters.unresumable - reported_unresumable_, "connection")));
    reported_unresumable_ = context.counters.unresumable;
    report_at_ms_ = context.now_ms + kReportMs;
  }

  void shut_down() {
    const uint64_t now_ms = environment_.context.now_ms;
    if (abort_at_ms_ == 0) {
      environment_.plan.log("shutting down");
      remove_socket_file();
      abort_at_ms_ = now_ms + kDrainMs;
      clients_.drain();
    }
    if (clients_.size() == 0) abort_at_ms_ = std::min(abort_at_ms_, now_ms);
    if (now_ms < abort_at_ms_) return;
    clients_.abort();
    keeper_.close();
    if ((clients_.size() == 0 && keeper_.closed()) || now_ms >= abort_at_ms_ + kExitMs)
      result_.emplace();
  }

  // Once the proxy has stopped listening, the path may belong to its successor.
  void remove_socket_file() const {
    const std::string& path = environment_.plan.listen_path;
    if (!path.empty() && abort_at_ms_ == 0) unlink(path.c_str());
  }

  Environment& environment_;
  LeaderFinder finder_;
  SessionKeeper keeper_;
  ClientPool clients_;
  std::optional<HttpProbes> http_;
  bool was_ready_ = false;
  std::optional<uint64_t> resuming_since_ms_;
  uint64_t reported_unresumable_ = 0;
  uint64_t report_at_ms_ = 0;
  uint64_t abort_at_ms_ = 0;  // 0: the proxy is not shutting down
  std::optional<Result<>> result_;
};

Result<Descriptor> open_listener(const Address& address, const std::string& path) {
  Result<Descriptor> listener = path.empty() ? listen_on_tcp(address) : listen_on_path(path);
  if (listener) return listener;
  return std::unexpected(fmt::format("could not listen on {}: {}",
                                     path.empty() ? address.to_string() : path,
                                     listener.error().text));
}

}  // namespace

Result<> run_proxy(const ProxyPlan& plan) {
  Descriptor http = RAFTKV_TRY(plan.http ? open_listener(*plan.http, "") : Result<Descriptor>());
  Descriptor listener = RAFTKV_TRY(open_listener(plan.listen, plan.listen_path));
  for (const int number : {SIGTERM, SIGINT}) std::signal(number, [](int) { stop_requested = 1; });
  for (const int number : {SIGHUP, SIGPIPE}) std::signal(number, SIG_IGN);

  uv_loop_t loop;
  if (const int error = uv_loop_init(&loop))
    return std::unexpected(fmt::format("could not create the event loop: {}", uv_strerror(error)));
  uv_timer_t timer;
  uv_timer_init(&loop, &timer);
  Environment environment{&loop, plan, make_context(plan)};
  environment.read_clock();
  plan.log("waiting for a leader");
  Result<> result = Proxy(environment, std::move(listener), std::move(http)).run(timer);
  uv_close(reinterpret_cast<uv_handle_t*>(&timer), nullptr);
  uv_run(&loop, UV_RUN_DEFAULT);
  uv_loop_close(&loop);
  return result;
}

}  // namespace raftkv::client::proxy
