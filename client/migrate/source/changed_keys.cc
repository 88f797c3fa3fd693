#include "client/migrate/source/changed_keys.h"

#include <utility>

namespace raftkv::client {
namespace {

constexpr std::string_view kEventChannel = "__keyevent@";  // then "0__:set"
constexpr size_t kChangedBytesMax = size_t{256} << 20;
constexpr size_t kBytesPerChangedKey = 80;

}  // namespace

Result<> ChangedKeys::start(const RedisSource::Options& source) {
  auto server = RAFTKV_TRY(RedisSource::open(source));
  RAFTKV_TRY(server.call({"PSUBSCRIBE", std::string(kEventChannel) + "*"}));
  thread_ = std::jthread([this, own = std::move(server)](const std::stop_token& stop) mutable {
    const auto listened = listen(own, stop);
    const std::lock_guard lock(mutex_);
    if (!listened) error_ = listened.error().text;
  });
  return {};
}

Result<> ChangedKeys::listen(RedisSource& server, const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    const auto message = server.connection().received();
    const Result<> sound =
        message ? without_value(*message)
                : server.connection().wait(Clock::now() + std::chrono::milliseconds(100));
    if (!sound)
      return server.error("stopped sending keyspace notifications: " + sound.error().text);
    if (!message || (*message)->elements.size() != 4) continue;
    const std::string& channel = (*message)->elements[2].text;
    const std::string& key = (*message)->elements[3].text;
    if (!channel.starts_with(kEventChannel)) continue;
    const std::string_view rest = std::string_view(channel).substr(kEventChannel.size());
    const auto database = info_number(rest.substr(0, rest.find('_')));
    const std::lock_guard lock(mutex_);
    if (database && keys_[static_cast<uint32_t>(*database)].insert(key).second) {
      bytes_ += key.size() + kBytesPerChangedKey;
    }
    if (bytes_ > kChangedBytesMax)
      return server.error("is receiving writes faster than they can be copied");
  }
  return {};
}

Result<ChangedKeys::ByDatabase> ChangedKeys::take_changed_keys() {
  const std::lock_guard lock(mutex_);
  if (!error_.empty()) return std::unexpected(error_);
  bytes_ = 0;
  return std::exchange(keys_, {});
}

}  // namespace raftkv::client
