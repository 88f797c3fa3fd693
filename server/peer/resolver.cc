#include "server/peer/resolver.h"

#include <fmt/format.h>
#include <netdb.h>

#include <mutex>
#include <system_error>
#include <thread>
#include <utility>

#include "base/check.h"

namespace raftkv::server {
namespace {

// The DNS cache is cleared when it has this many host names. Only names of former members can fill
// it that far.
constexpr size_t kAnswersMax = 256;

}  // namespace

// One DNS lookup, shared by the event loop and the thread that calls getaddrinfo().
struct Resolver::Lookup {
  // Stores the result and wakes the loop, unless the lookup was closed. Any thread.
  void answer(LookupResult found) {
    const std::lock_guard lock(mutex);
    if (closed) return;
    result = std::move(found);
    uv_async_send(&wake);
  }
  // Called on the event loop. After this, the other thread touches neither the handle nor the
  // result.
  void close() {
    const std::lock_guard lock(mutex);
    closed = true;
    uv_close(reinterpret_cast<uv_handle_t*>(&wake), [](uv_handle_t* handle) {
      const auto last = std::move(static_cast<Lookup*>(handle->data)->self);
    });
  }

  Resolver* resolver = nullptr;
  std::string host;
  uv_async_t wake{};
  std::shared_ptr<Lookup> self;
  std::mutex mutex;
  bool closed = false;
  LookupResult result;
};

Resolver::Resolver(uv_loop_t* loop, LookUp look_up, Answered answered)
    : loop_(loop), look_up_(std::move(look_up)), answered_(std::move(answered)) {}

Resolver::~Resolver() {
  RAFTKV_CHECK(in_flight_.empty(), "a resolver was destroyed before stop() completed");
}

void Resolver::refresh(const std::string& host) {
  if (in_flight_.contains(host)) return;
  const auto lookup = std::make_shared<Lookup>();
  lookup->resolver = this;
  lookup->host = host;
  lookup->self = lookup;
  const int error = uv_async_init(loop_, &lookup->wake, [](uv_async_t* wake) {
    Lookup& answered = *static_cast<Lookup*>(wake->data);
    answered.resolver->finish(answered);
  });
  RAFTKV_CHECK(error == 0, uv_strerror(error));
  lookup->wake.data = lookup.get();
  in_flight_.emplace(host, lookup.get());
  // RFC 6761, 6.3: localhost is this machine, also where no file or server says so.
  const std::string name = host == "localhost" ? "" : host;
  try {
    std::thread([lookup, name, look_up = look_up_] { lookup->answer(look_up(name)); }).detach();
  } catch (const std::system_error&) {
    lookup->answer(std::unexpected(EAI_MEMORY));
  }
}

void Resolver::finish(Lookup& lookup) {
  lookup.close();
  in_flight_.erase(lookup.host);
  if (lookup.result) {
    if (answers_.size() >= kAnswersMax) answers_.clear();
    answers_[lookup.host] = std::move(*lookup.result);
    return answered_(lookup.host, "");
  }
  const int error = lookup.result.error();
  if (error == EAI_NONAME || error == EAI_NODATA) answers_.erase(lookup.host);
  answered_(lookup.host, fmt::format("could not resolve {}: {}", lookup.host, gai_strerror(error)));
}

std::span<const sockaddr_storage> Resolver::addresses(const std::string& host) const {
  const auto found = answers_.find(host);
  if (found == answers_.end()) return {};
  return found->second;
}

void Resolver::stop() {
  for (const auto& [host, lookup] : std::exchange(in_flight_, {})) lookup->close();
}

}  // namespace raftkv::server
