#include "tests/sim/sim_client.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <iterator>
#include <utility>

namespace raftkv::sim {

namespace {

// Errors which say that the command surely has no effect.
bool is_refusal(const Reply& reply) {
  for (const char* code :
       {"MOVED ", "CLUSTERDOWN ", "LOADING ", "EXECABORT ", "MISCONF ", "OOM "}) {
    if (reply.text.starts_with(code)) return true;
  }
  return false;
}

// Tells the nodes of all shards apart: 203 is node 3 of shard 2.
uint64_t label(const SimNode& node) {
  return node.profile().host.empty() ? node.id() : node.shard() * 100 + node.id();
}

}  // namespace

SimClient::Character SimClient::Character::draw(Random& random, const Profile& profile) {
  constexpr uint64_t kPatienceUs[] = {60'000, 300'000, 1'500'000};
  constexpr uint64_t kMusingUs[] = {30'000, 100'000, 500'000, 2'000'000};
  Character character;
  character.stays_anywhere = random.chance(0.2);
  character.only_reads = !character.stays_anywhere && random.chance(profile.readers);
  if (character.stays_anywhere || random.chance(0.5)) character.wanders = 0.2;
  if (random.chance(0.5)) character.think_us_max = 2'000;
  if (random.chance(character.only_reads ? profile.musing_readers : profile.musing_writers)) {
    character.think_us_max = profile.musing_us_max != 0
                                 ? profile.musing_us_max
                                 : kMusingUs[random.below(std::size(kMusingUs))];
  } else if (!character.only_reads && profile.restless > 0) {
    character.wanders = profile.restless;
    character.think_us_max = 2'000;
  }
  character.patience_us = kPatienceUs[random.below(std::size(kPatienceUs))];
  if (!character.stays_anywhere && !character.only_reads && random.chance(profile.bankers)) {
    character.only_watches = true;
    character.wanders = 0;
    character.think_us_max = kMusingUs[2];
  } else if (!character.stays_anywhere && random.chance(profile.mortals)) {
    character.only_deadlines = true;
  }
  return character;
}

SimClient::SimClient(World& world, const Trace& trace, uint64_t number, std::vector<SimNode*> nodes,
                     std::vector<std::unique_ptr<Workload>> workloads, Character character,
                     std::vector<const Safety*> safety, std::function<void(std::string)> fail)
    : world_(world),
      trace_(trace),
      number_(number),
      nodes_(std::move(nodes)),
      workloads_(std::move(workloads)),
      character_(character),
      safety_(std::move(safety)),
      fail_(std::move(fail)),
      preferred_(world.random().below(nodes_.size())) {}

SimClient::~SimClient() {
  disconnect();
}

void SimClient::think() {
  world_.after(world_.random().below(character_.think_us_max), [this] { act(); });
}

void SimClient::stop() {
  stopped_ = true;
  for (const auto& workload : workloads_) workload->stop();
}

Workload* SimClient::unfinished() const {
  for (const auto& workload : workloads_) {
    if (workload->unfinished()) return workload.get();
  }
  return nullptr;
}

void SimClient::act() {
  if (finished()) return;
  if (pending_.empty() && !workloads_.front()->sleeps()) {
    if (world_.random().chance(character_.wanders)) {
      preferred_ = world_.random().below(nodes_.size());
    }
    if (const uint32_t shard = workloads_.front()->shard()) choose_node_of(shard);
    if (!nodes_[preferred_]->up()) {
      preferred_ = world_.random().below(nodes_.size());
    } else {
      connect();
      issue_pipeline();
    }
  }
  think();
}

void SimClient::choose_node_of(uint32_t shard) {
  Random& random = world_.random();
  while (nodes_[preferred_]->shard() != shard) {
    const bool remembers = last_preferred_.contains(shard) && random.chance(0.7);
    preferred_ = remembers ? last_preferred_[shard] : random.below(nodes_.size());
  }
  last_preferred_[shard] = preferred_;
}

// Goes to the node of another shard that the error names, or else to the leader of this shard.
void SimClient::follow(const Reply& error) {
  const auto is_named = [&error](const SimNode* node) {
    const server::Member member = node->reached(node->as_member());
    return error.text.ends_with(fmt::format(" {}:{}", member.client_host, member.client_port));
  };
  const auto is_leader = [this, leader = node_->raft_status().leader](const SimNode* node) {
    return node->shard() == node_->shard() && node->id() == leader;
  };
  auto next = safety_.size() > 1 ? std::ranges::find_if(nodes_, is_named) : nodes_.end();
  if (next == nodes_.end()) next = std::ranges::find_if(nodes_, is_leader);
  // A shard that does not serve yet names no other.
  const bool lost = next == nodes_.end() || (*next == node_ && safety_.size() > 1 &&
                                             error.text.starts_with("CLUSTERDOWN "));
  preferred_ =
      lost ? world_.random().below(nodes_.size()) : static_cast<size_t>(next - nodes_.begin());
}

void SimClient::connect() {
  SimNode* node = nodes_[preferred_];
  if (session_ != nullptr && node_ == node) return;
  disconnect();
  node_ = node;
  session_ = node->connect(*this);
  counts_input_ = world_.random().chance(0.7);
}

void SimClient::issue_pipeline() {
  if (stopped_) {
    playing_ = unfinished();
  } else if (playing_ == nullptr || !playing_->in_conversation()) {
    playing_ = workloads_[world_.random().below(workloads_.size())].get();
  }
  std::vector<Request> requests;
  for (Step& step : playing_->next(world_.random())) {
    trace_.say("client {} to node {}: {}", number_, label(*node_), fmt::join(step.args, " "));
    requests.push_back({step.args, step.waits, step.before});
    pending_.push_back({std::move(step), safety_[node_->shard() - 1]->committed(), ++commands_sent_,
                        node_->now_monotonic_us()});
  }
  in_next_turn([this, requests = std::move(requests)] { receive(requests); });
  world_.after(character_.patience_us, [this, patience = ++patience_] {
    if (patience == patience_ && !pending_.empty()) {
      preferred_ = world_.random().below(nodes_.size());
      disconnect();
    }
  });
}

void SimClient::in_next_turn(std::function<void()> input) {
  node_->enqueue([this, connection = connection_, input = std::move(input)] {
    if (connection == connection_) input();
  });
}

// --- the server's side of the connection, as in server/net/client_connection.cc ------------------

void SimClient::receive(const std::vector<Request>& requests) {
  input_.insert(input_.end(), requests.begin(), requests.end());
  if (counts_input_) session_->state().total_input_bytes += requests.size();
  execute_input();
}

// A command that must wait stays in the input, also if it is answered in the meantime.
void SimClient::execute_input() {
  while (!blocked_ && !input_.empty() && !session_->state().close_after_reply) {
    resume_ = false;
    if (input_.front().before) input_.front().before(*node_);
    if (node_->execute(*session_, input_.front().args) == server::Execution::kDone) {
      input_.pop_front();
      continue;
    }
    blocked_ = true;
    if (session_->awaits_element()) set_asleep(true);
  }
}

void SimClient::may_resume() {
  if (asleep_) set_asleep(false);
  resume_ = true;
}

void SimClient::set_asleep(bool asleep) {
  asleep_ = asleep;
  trace_.say("client {} {}", number_, asleep ? "waits for an element" : "waits no more");
  input_.front().waits(label(*node_), asleep);
}

void SimClient::node_turned(const SimNode& node) {
  if (session_ == nullptr || node_ != &node) return;
  if (std::exchange(resume_, false) && blocked_) {
    in_next_turn([this] {
      blocked_ = false;
      execute_input();
    });
  }
  if (std::exchange(output_ready_, false)) read_replies();
  if (session_->finished()) return disconnect();
  if (!node.has_only_committed() || session_->held_bytes() != 0) return;
  const FinalValue value_of = [this](const std::string& key) { return node_->read({"GET", key}); };
  if (std::string wrong = playing_->check_cache(value_of); !wrong.empty()) fail_(wrong);
}

// --- replies -------------------------------------------------------------------------------------

void SimClient::read_replies() {
  const std::string output = std::exchange(session_->output(), {}).str();
  for (std::string_view rest = output; !rest.empty();) {
    const bool is_push = rest.starts_with('>');
    const Reply reply = take_reply(rest);
    is_push ? playing_->pushed(reply) : on_reply(reply);
  }
}

void SimClient::on_reply(const Reply& reply) {
  if (pending_.empty()) return fail_("a reply came that nobody waits for");
  const Pending command = std::move(pending_.front());
  const Step& step = command.step;
  pending_.pop_front();
  if (pending_.empty()) ++patience_;
  if (trace_.on()) {
    trace_.say("client {} from node {}: {} -> {}", number_, label(*node_),
               fmt::join(step.args, " "), to_text(reply));
  }
  const bool unknown = reply.text.starts_with("UNKNOWN ");
  const bool timed_out = has_timed_out(command, reply);
  const bool refused = timed_out || is_refusal(reply);
  if (reply.is_error() && (!step.takes_errors || unknown || refused)) {
    const std::string code = reply.text.substr(0, reply.text.find(' '));
    if (step.may_fail && (code == "ERR" || code == "NOPERM" || code == "WRONGPASS"))
      return lose(step, false);
    if (!unknown && !refused) {
      return fail_(fmt::format("{} gave an unexpected error: {}", step.args[0], reply.text));
    }
    if (reply.text.starts_with("UNKNOWN this command was not persisted")) ++totals_.stalled;
    if (reply.text.starts_with("OOM the change stream")) ++totals_.full_streams;
    if (timed_out) ++totals_.timed_out;
    lose(step, unknown);
    if (!character_.stays_anywhere) follow(reply);
    return;
  }
  ++totals_.acknowledged;
  if (!step.replied) return;
  // The timeout of a pop shows no progress of the cluster.
  const bool by_majority = !step.local && !(step.waits && reply.is_nil());
  if (!character_.stays_anywhere && by_majority) ++totals_.confirmed;
  if (std::string wrong = stale(command, reply); !wrong.empty()) fail_(wrong);
  if (std::string wrong = step.replied(reply); !wrong.empty()) fail_(wrong);
}

// A script that yields can outlast the time limit if the main thread stalls before it resumes.
bool SimClient::has_timed_out(const Pending& command, const Reply& reply) const {
  return reply.is_error() && reply.text.starts_with("ERR the command was stopped because") &&
         node_->now_monotonic_us() - command.sent_us >= node_->profile().options.main_busy_us;
}

std::string SimClient::stale(const Pending& command, const Reply& reply) const {
  const std::string& name = command.step.args[0];
  // A node may say without asking others that a watched key may have changed.
  if (playing_->reads_stale() || (name == "EXEC" && reply.is_nil())) return "";
  if (reply.is_error() && reply.text.starts_with("NOLINK ")) return "";  // depends on no data
  if (command.step.local || node_->applied_index() >= command.committed) return "";
  return fmt::format("stale: node {} answered {} from index {}, but {} was committed before",
                     node_->id(), name, node_->applied_index(), command.committed);
}

void SimClient::lose(const Step& step, bool maybe) {
  ++(maybe ? totals_.unknown : totals_.refused);
  if (step.lost) step.lost(maybe);
}

void SimClient::disconnect() {
  uint64_t begun = 0;
  if (session_ != nullptr) {
    begun = session_->state().commands;
    std::exchange(session_, nullptr)->close();
  }
  ++connection_;
  commands_sent_ = 0;
  input_.clear();
  output_ready_ = resume_ = blocked_ = asleep_ = false;
  if (!pending_.empty()) {
    trace_.say("client {} loses node {} with {} commands open", number_, label(*node_),
               pending_.size());
  }
  for (const Pending& pending : pending_) lose(pending.step, pending.number <= begun);
  pending_.clear();
  for (auto& workload : workloads_) workload->disconnected();
  ++patience_;
}

void SimClient::connection_lost(SimNode& node) {
  if (node_ == &node) disconnect();
}

}  // namespace raftkv::sim
