#include "client/proxy/node_channel.h"

#include <ctime>
#include <utility>

namespace raftkv::client::proxy {

void Environment::read_clock() {
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  context.now_ms = static_cast<uint64_t>(now.tv_sec * 1000 + now.tv_nsec / 1'000'000);
}

std::unique_ptr<Socket> Target::connect(const Environment& environment,
                                        Socket::OnReady on_ready) const {
  const TlsOptions& options = environment.plan.tls;
  std::unique_ptr<tls::Stream> stream;
  if (options.context) {
    stream = tls::Stream::connect(options.context,
                                  options.server_name.empty() ? address.host : options.server_name,
                                  options.insecure ? tls::Verify::kNo : tls::Verify::kYes);
  }
  return std::make_unique<Socket>(environment.loop, endpoint, std::move(stream),
                                  std::move(on_ready));
}

void NodeChannel::ask(const Target& target, std::string_view request, OnReply on_reply) {
  on_reply_ = std::move(on_reply);
  asked_at_ms_ = environment_.context.now_ms;
  if (!connected()) {
    socket_ = target.connect(environment_, [this] { on_ready(); });
    output_.append(environment_.context.login);
    awaits_login_ = !output_.empty();
  }
  output_.append(request);
  flush();
}

void NodeChannel::on_ready() {
  constexpr size_t kLineBytesMax = size_t{64} << 10;
  environment_.read_clock();
  socket_->receive(input_);
  for (size_t end = 0; (end = input_.view().find("\r\n", 1)) != std::string_view::npos;) {
    const char type = input_.view().front();
    std::string line(input_.view().substr(1, end - 1));
    input_.consume(end + 2);
    if (type == '-') return finish(make_error(ErrorCode::kErrorReply, std::move(line)));
    if (!std::exchange(awaits_login_, false)) return finish(line);
  }
  if (input_.size() > kLineBytesMax) return finish(std::unexpected("the reply is too long"));
  flush();
}

void NodeChannel::flush() {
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
