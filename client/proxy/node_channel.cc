#include "client/proxy/node_channel.h"

#include <ctime>
#include <utility>

namespace raftkv::client::proxy {

std::string encode_login(const std::vector<std::string>& words) {
  const std::vector<std::string_view> views(words.begin(), words.end());
  return views.empty() ? "" : resp::sidecar::encode_request(views);
}

void Environment::confirm_login(const std::vector<std::string>& sent) {
  plan.login.confirm(sent);
  const std::string login = encode_login(sent);
  if (std::exchange(context.login, login) != login)
    plan.log("switching to the new password in the password file");
}

void Environment::read_clock() {
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  context.now_ms = static_cast<uint64_t>(now.tv_sec * 1000 + now.tv_nsec / 1'000'000);
}

std::unique_ptr<Socket> Target::connect(const Environment& environment,
                                        Socket::OnReady on_ready) const {
  return std::make_unique<Socket>(environment.loop, endpoint,
                                  environment.plan.tls.open_stream(address.host),
                                  std::move(on_ready));
}

void NodeChannel::ask(const Target& target, std::string_view request, OnReply on_reply) {
  on_reply_ = std::move(on_reply);
  asked_at_ms_ = environment_.context.now_ms;
  if (!connected()) {
    socket_ = target.connect(environment_, [this] { on_ready(); });
    log_in(environment_.plan.login.command());
  }
  request_ = request;
  flush();
}

void NodeChannel::log_in(std::vector<std::string> words) {
  login_ = std::move(words);
  output_.append(encode_login(login_));
}

void NodeChannel::on_ready() {
  constexpr size_t kLineBytesMax = size_t{64} << 10;
  environment_.read_clock();
  socket_->receive(input_);
  for (size_t end = 0; (end = input_.view().find("\r\n", 1)) != std::string_view::npos;) {
    const char type = input_.view().front();
    std::string line(input_.view().substr(1, end - 1));
    input_.consume(end + 2);
    const std::vector<std::string> login = std::exchange(login_, {});
    if (type != '-') {
      if (login.empty()) return finish(line);
      environment_.confirm_login(login);
    } else {
      if (!login.empty()) log_in(environment_.plan.login.alternative(login, line));
      if (login_.empty()) return finish(make_error(ErrorCode::kErrorReply, std::move(line)));
    }
  }
  if (input_.size() > kLineBytesMax) return finish(std::unexpected("the reply is too long"));
  flush();
}

void NodeChannel::flush() {
  if (login_.empty()) output_.append(std::exchange(request_, {}));
  socket_->send(output_);
  socket_->watch(true);
  if (socket_->ended()) finish(std::unexpected(socket_->why_ended()));
}

void NodeChannel::check_timeout() {
  if (busy() && elapsed_ms() > environment_.plan.node_timeout_ms)
    finish(std::unexpected("timed out"));
}

void NodeChannel::finish(const Result<std::string>& reply) {
  const OnReply on_reply = std::exchange(on_reply_, nullptr);
  if (!reply || !input_.empty() || socket_->ended()) reset();
  if (on_reply) on_reply(reply);
}

void NodeChannel::reset() {
  socket_.reset();
  input_.clear();
  output_.clear();
  on_reply_ = nullptr;
}

}  // namespace raftkv::client::proxy
