#include "server/command/inspection/monitors.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <iterator>
#include <string>

#include "server/command/core/host.h"
#include "server/command/core/secrets.h"
#include "server/command/pubsub/subscriptions.h"

namespace raftkv::server {
namespace {

void append_escaped(std::string& out, char c) {
  constexpr std::string_view kEscaped = "\\\"\n\r\t\a\b";
  constexpr std::string_view kLetters = "\\\"nrtab";
  if (const size_t at = kEscaped.find(c); at != std::string_view::npos) {
    out += '\\';
    out += kLetters[at];
  } else if (c >= ' ' && c <= '~') {
    out += c;
  } else {
    fmt::format_to(std::back_inserter(out), "\\x{:02x}", static_cast<unsigned char>(c));
  }
}

bool is_shown(const CommandSpec& spec) {
  if (spec.flags & kAdmin) return false;
  // Redis shows calls of scripts, although they have the flag skip_monitor.
  return !(spec.flags & kSkipMonitor) || spec.runs_script();
}

}  // namespace

void Monitors::add(Subscriber& subscriber) {
  if (!std::ranges::contains(monitors_, &subscriber)) monitors_.push_back(&subscriber);
}

void Monitors::show(const CommandSpec& spec, Args args, uint32_t database,
                    std::string_view source) {
  if (!is_shown(spec)) return;
  using std::chrono::microseconds;
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  const int64_t now_us = std::chrono::duration_cast<microseconds>(now).count();
  std::string line =
      fmt::format("+{}.{:06} [{} {}]", now_us / 1'000'000, now_us % 1'000'000, database, source);
  size_t bytes = line.size() + 2;
  for (const std::string_view arg : args) bytes += 3 + 4 * arg.size();
  line.reserve(bytes);  // the worst case; reallocating would need three times the memory
  for (size_t i = 0; i < args.size(); ++i) {
    line += " \"";
    for (const char c : is_secret(spec, args, i) ? kRedacted : args[i]) append_escaped(line, c);
    line += '"';
  }
  line += "\r\n";
  PushMessage message{line};
  for (Subscriber* subscriber : monitors_) {
    if (!subscriber->user_is_changing()) subscriber->push(message);
  }
  std::erase_if(monitors_, [](const Subscriber* monitor) { return monitor->is_closing(); });
}

void monitor(LocalContext& context) {
  ClientState& client = context.client;
  if (client.multi_queued >= 0) {
    return context.reply.error("ERR MONITOR isn't allowed for DENY BLOCKING client");
  }
  client.monitors = true;
  context.host.services.monitors().add(*client.subscriber);
  context.reply.ok();
}

}  // namespace raftkv::server
