#include "client/cli/output/watch.h"

#include <fmt/format.h>

#include <algorithm>
#include <condition_variable>
#include <cstdlib>
#include <mutex>
#include <optional>
#include <stop_token>
#include <thread>
#include <utility>

#include "client/admin/diagnosis.h"
#include "client/cli/output/text_table.h"

namespace raftkv::client {
namespace {

// How often the screen polls for new answers.
constexpr std::chrono::milliseconds kScreenPollInterval{100};
constexpr size_t kAnyWidth = SIZE_MAX;
// Other columns are dropped to make room for up to this many characters of the "state" column.
constexpr size_t kStateWidthMax = 30;

std::string or_dash(std::string_view text) {
  return text.empty() ? "-" : std::string(text);
}

std::string milliseconds_text(const InfoText& info, std::string_view field) {
  const auto us = info.number(field);
  return us ? fmt::format("{:.1f} ms", static_cast<double>(*us) / 1000) : "-";
}

std::vector<std::string> watch_table_row(const ClusterStatus& status, const NodeStatus& node) {
  const auto lag = status.lag_of(node);
  std::vector<std::string> row = {node_display_name(node), node.address.to_string()};
  const std::string behind = lag ? std::to_string(*lag) : "-";
  if (!node.up()) {
    row.insert(row.end(), {"-", "-", "-", behind, "-", "-", "-", node.error});
    return row;
  }
  const std::string_view membership = node.member_state;
  const bool votes = membership.empty() || membership == "voter";
  row.insert(row.end(), {votes ? node.role : std::string(membership), std::to_string(node.term),
                         std::to_string(node.applied_index), behind,
                         or_dash(node.info.text("instantaneous_ops_per_sec")),
                         or_dash(node.info.text("used_memory_human")),
                         milliseconds_text(node.info, "raft_sync_us_last"), "up"});
  return row;
}

std::vector<std::string> split_screen_lines(std::string_view text) {
  std::vector<std::string> lines;
  while (!text.empty()) {
    const size_t end = text.find('\n');
    lines.emplace_back(text.substr(0, end));
    text.remove_prefix(std::min(text.size(), lines.back().size() + 1));
  }
  return lines;
}

// Leaves out less important columns until the state, which is the last column, can be read.
std::string nodes_table(const std::vector<ProbedShard>& shards, size_t columns) {
  std::vector<std::vector<std::string>> rows = {{"node", "address", "role", "term", "applied",
                                                 "lag", "ops/s", "memory", "last sync", "state"}};
  if (shards.size() > 1) rows[0].insert(rows[0].begin(), "shard");
  for (const ProbedShard& shard : shards) {
    for (const NodeStatus& node : shard.status.nodes) {
      auto& row = rows.emplace_back(watch_table_row(shard.status, node));
      if (shards.size() > 1) row.insert(row.begin(), std::to_string(shard.number));
    }
  }
  size_t state_width = 0;
  for (const auto& row : rows) state_width = std::max(state_width, row.back().size());
  state_width = std::min(state_width, kStateWidthMax);
  for (const char* dispensable : {"last sync", "memory", "term", "ops/s", "applied", "address"}) {
    if (format_table(rows).find("state") + state_width <= columns) break;
    const auto column = std::ranges::find(rows.front(), dispensable) - rows.front().begin();
    for (auto& row : rows) row.erase(row.begin() + column);
  }
  return format_table(rows);
}

// Asks the nodes in a separate thread, so that the screen reacts to keys and a new size at once.
class ProbeThread {
 public:
  ProbeThread(const std::vector<Address>& nodes, int64_t shard, std::chrono::milliseconds interval,
              std::chrono::milliseconds timeout)
      : thread_([this, nodes, shard, interval, timeout](const std::stop_token& ending) {
          ClusterProbe probe(nodes, shard, ShardProbe::Events::kFollow);
          while (!ending.stop_requested()) {
            const Deadline next = Clock::now() + interval;
            std::vector<ProbedShard> status = probe.ask(timeout);
            std::unique_lock lock(mutex_);
            updates_.push_back(std::move(status));
            wakeup_.wait_until(lock, ending, next, [] { return false; });
          }
        }) {}

  std::vector<std::vector<ProbedShard>> take_updates() {
    const std::lock_guard lock(mutex_);
    return std::exchange(updates_, {});
  }

 private:
  std::mutex mutex_;
  std::condition_variable_any wakeup_;
  std::vector<std::vector<ProbedShard>> updates_;
  std::jthread thread_;  // the last member, so that it ends before the others are destroyed
};

[[noreturn]] void watch_on_screen(const std::vector<Address>& nodes, int64_t shard,
                                  std::chrono::milliseconds interval,
                                  std::chrono::milliseconds timeout) {
  std::optional<Screen> screen(std::in_place);
  ProbeThread probe_thread(nodes, shard, interval, timeout);
  WatchView view;
  bool known = false;
  for (;;) {
    const Screen::Event event = screen->wait(Clock::now() + kScreenPollInterval);
    if (event == Screen::Event::kEnd) break;
    std::vector<std::vector<ProbedShard>> updates = probe_thread.take_updates();
    for (std::vector<ProbedShard>& status : updates) view.update(std::move(status));
    known = known || !updates.empty();
    if (!updates.empty() || (known && event == Screen::Event::kResized)) {
      screen->draw(view.render(screen->columns(), screen->rows()));
    }
  }
  screen.reset();
  std::_Exit(kExitOk);  // ~ProbeThread() would wait for an unresponsive node until the timeout
}

}  // namespace

void WatchView::update(std::vector<ProbedShard> shards) {
  if (shards.empty()) shards.emplace_back();
  updates_.clear();
  for (ProbedShard& shard : shards) {
    for (NodeStatus& node : shard.status.nodes) {
      std::ranges::move(node.events, std::back_inserter(updates_));
      node.events.clear();
    }
  }
  std::ranges::stable_sort(updates_, {}, &Event::time_us);
  events_.insert(events_.end(), updates_.begin(), updates_.end());
  std::ranges::stable_sort(events_, {}, &Event::time_us);
  while (events_.size() > kEventsMax) events_.pop_front();
  shards_ = std::move(shards);
}

std::vector<ScreenLine> WatchView::header_lines(size_t columns) const {
  std::vector<ScreenLine> lines;
  const auto say = [&](std::string_view text, std::string_view severity) {
    for (std::string& line : wrapped(text, columns)) lines.push_back({std::move(line), severity});
  };
  const ClusterStatus& status = shards_.front().status;
  const NodeStatus* informed = best_informed_node(status);
  if (shards_.size() > 1) {
    const Diagnosis diagnosis = diagnose_shards(shards_);
    if (diagnosis.is_healthy())
      say(fmt::format("All {} shards are healthy.", shards_.size()), "good");
    for (const Finding& finding : diagnosis.findings) {
      // A ScreenLine only refers to its severity.
      const std::string_view colour = finding.severity == "error" ? "error" : "warning";
      say(fmt::format("{} {}", finding_text(finding), finding.advice), lines.empty() ? colour : "");
    }
  } else if (informed == nullptr) {
    say("No node is reachable.", "error");
  } else if (const auto mixed = status.mixed()) {
    say(fmt::format("{} {}", mixed->what, mixed->advice), "error");
  } else {
    // The first finding says whether all is well. Only this one has a colour.
    for (const Finding& finding : informed->findings) {
      const bool first = &finding == &informed->findings.front();
      say(fmt::format("{}{}{}", finding.what, finding.advice.empty() ? "" : " ", finding.advice),
          first ? std::string_view(finding.severity) : "");
    }
  }
  lines.push_back({""});
  for (std::string& line : split_screen_lines(nodes_table(shards_, columns)))
    lines.push_back({std::move(line)});
  return lines;
}

std::vector<ScreenLine> WatchView::render(size_t columns, size_t rows) const {
  std::vector<ScreenLine> lines = header_lines(columns);
  lines.push_back({""});
  for (auto event = events_.rbegin(); event != events_.rend() && lines.size() < rows; ++event) {
    lines.push_back({event_line(*event)});
  }
  return lines;
}

std::string WatchView::render_plain_text() const {
  std::string text = local_time_text(std::time(nullptr)) + "\n";
  for (const ScreenLine& line : header_lines(kAnyWidth)) text += line.text + "\n";
  for (size_t i = updates_.size() - std::min(updates_.size(), kBlockEventsMax); i < updates_.size();
       ++i) {
    text += event_line(updates_[i]) + "\n";
  }
  return text + "\n";
}

void watch_cluster(const Console& console, const std::vector<Address>& nodes, int64_t shard,
                   std::chrono::milliseconds interval, std::chrono::milliseconds timeout) {
  if (console.out_is_terminal) watch_on_screen(nodes, shard, interval, timeout);
  ClusterProbe probe(nodes, shard, ShardProbe::Events::kFollow);
  WatchView view;
  for (;;) {
    const Deadline next = Clock::now() + interval;
    view.update(probe.ask(timeout));
    console.out(view.render_plain_text());
    std::this_thread::sleep_until(next);
  }
}

}  // namespace raftkv::client
