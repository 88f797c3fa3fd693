#include "server/net/pump.h"

namespace raftkv::server {

void Pump::start() {
  last_activity_ms_ = uv_now(from_.loop());
  from_.set_reading(true);
}

void Pump::pause() {
  paused_ = true;
  from_.set_reading(false);
}

void Pump::drop_rest() {
  dropping_ = true;
  from_.set_reading(true);
}

void Pump::received(size_t bytes) {
  last_activity_ms_ = uv_now(from_.loop());
  if (!dropping_) forward({buffer_.data(), bytes});
}

void Pump::forward(std::string_view bytes) {
  DuplexStream::Piece piece = DuplexStream::piece(bytes);
  const int sent = to_.try_write({&piece, 1});
  if (sent < 0) return owner_.target_failed(*this);
  bytes.remove_prefix(static_cast<size_t>(sent));
  if (bytes.empty()) return;
  unsent_data_ = bytes;
  piece = DuplexStream::piece(unsent_data_);
  if (to_.write({&piece, 1}) != 0) return owner_.target_failed(*this);
  busy_ = true;
  from_.set_reading(false);
}

void Pump::written(int status) {
  busy_ = false;
  // Free the buffer of unsent bytes, so that an idle connection takes no memory for it.
  std::string().swap(unsent_data_);
  if (status != 0) {
    if (!dropping_) owner_.target_failed(*this);
    return;
  }
  last_activity_ms_ = uv_now(from_.loop());
  if (!paused_) from_.set_reading(true);
}

}  // namespace raftkv::server
