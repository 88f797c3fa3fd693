// The server's end of a connection that carries bytes, as in server/net/client_connection.cc.
#pragma once

#include <string>
#include <utility>

#include "resp/request_parser.h"
#include "server/session/session.h"

namespace raftkv::test {

class ByteSession final : public server::SessionOwner {
 public:
  // open(owner) returns a new session.
  template <typename Open>
  explicit ByteSession(Open open) : session_(open(*this)) {}
  ByteSession(const ByteSession&) = delete;
  ByteSession& operator=(const ByteSession&) = delete;
  ~ByteSession() override { session_->close(); }

  // Executes all complete requests, until one has to wait.
  void receive(std::string_view bytes = {}) {
    input_ += bytes;
    if (std::exchange(may_resume_, false)) waits_ = false;
    while (!waits_ && !input_.empty() && !session_->state().close_after_reply &&
           parser_.parse(input_) == resp::ParseStatus::kRequest) {
      waits_ = session_->execute(parser_.args()) == server::Execution::kWait;
      if (!waits_) input_.erase(0, parser_.consumed());
    }
  }
  std::string take_output() { return std::exchange(session_->output(), {}).str(); }
  // True if receive() should be called even without input.
  bool can_resume() const { return may_resume_; }
  bool finished() const { return session_->finished(); }

  size_t allowance = SIZE_MAX;

 private:
  size_t memory_allowance() const override { return allowance; }
  void output_ready() override {}
  void may_resume() override { may_resume_ = true; }

  server::Session* session_;
  resp::RequestParser parser_;
  std::string input_;
  bool waits_ = false;
  bool may_resume_ = false;
};

}  // namespace raftkv::test
