// BLPOP and its relatives: they pop an element, and wait if there is none.
//
// The log has the command in a form that does not wait: it pops what is there when its entry is
// applied. If there is nothing, the client waits on the leader, without an entry, until a command
// writes to one of its keys. Then the command is tried again.
//
// Before the client waits, it must be certain that there is nothing, as for a read. This node may
// have lost leadership without knowing it yet, or still have to apply entries of an earlier leader.

#include <algorithm>

#include "server/command/args/args.h"
#include "server/command/args/number_args.h"
#include "server/replica/replica.h"
#include "server/replica/session/session.h"

namespace raftkv::server {
namespace {

constexpr uint64_t kLookAgainUs = 5000;

// Calls visit(key) for the keys that elements are taken from.
template <typename Visit>
void for_each_source(const CommandSpec& spec, Args args, Visit visit) {
  for_each_key_place(spec, args, [&](size_t place, uint32_t access) {
    if (access & kKeyDelete) visit(args[place]);
  });
}

std::vector<PlacedKey> sources_of(const CommandSpec& spec, Args args, uint32_t database) {
  std::vector<PlacedKey> keys;
  for_each_source(spec, args, [&](std::string_view key) { keys.emplace_back(database, key); });
  return keys;
}

data::Type type_of_source(const CommandSpec& spec) {
  if (std::string_view(spec.group) == "stream") return data::Type::kStream;
  return std::string_view(spec.group) == "list" ? data::Type::kList : data::Type::kZset;
}

std::string_view timeout_of(const CommandSpec& spec, Args args) {
  return spec.keys.rows().front().counted ? args[1] : args.back();
}

// Finds the errors in the arguments. The real keys may have elements that belong to earlier
// clients.
void pop_from_nothing(const CommandSpec& spec, Args args, resp::ReplyWriter& reply) {
  static data::Databases empty(0);
  data::Clock clock = data::Clock::at(0);
  uint64_t random_state = 0;
  DataContext context{empty, 0, clock, args, reply, random_state};
  spec.data(context);
}

}  // namespace

// Whether the reply says that there was no element.
bool Session::found_nothing() const {
  const std::string& text = popped_.text();
  return text == "*-1\r\n" || text == "$-1\r\n" || text == "_\r\n";
}

// A key of another type is an error for a new client, but a client that waits already ignores it.
Session::Source Session::look_at_source(const CommandSpec& spec, std::string_view key) const {
  data::Clock clock = data::Clock::at(replica_.state().log_time_ms());
  const data::Entry* entry = replica_.state().keyspace(state_.database).find(key, clock);
  const data::Type type = type_of_source(spec);
  if (entry != nullptr && data::Keyspace::type_of(*entry) != type) {
    return pop_wait_ ? Source::kIgnored : Source::kReady;
  }
  const uint64_t elements = data::Keyspace::trees_of(entry, type).front().size();
  // An empty key may get an element before this client's entry is applied.
  const KeyWaits& waits = replica_.effects().key_waits();
  const uint64_t order = pop_wait_ ? pop_wait_->order : UINT64_MAX;
  if (waits.has_turn(order, {state_.database, key}, type, std::max<uint64_t>(elements, 1))) {
    return elements == 0 ? Source::kEmpty : Source::kReady;
  }
  if (waits.only_claims_before(order, {state_.database, key}, type)) {
    return elements == 0 ? Source::kEmpty : Source::kClaimed;
  }
  return elements == 0 ? Source::kIgnored : Source::kReserved;
}

bool Session::has_source(const CommandSpec& spec, Args args, Source wanted) const {
  bool found = false;
  for_each_source(spec, args, [&](std::string_view key) {
    found = found || look_at_source(spec, key) == wanted;
  });
  return found;
}

// The command enters the log without the keys from which this client may not take an element.
Execution Session::propose_pop(const CommandSpec& spec, Args args) {
  if (pop_wait_ && !pop_wait_->refusal.empty())
    return refuse(std::exchange(pop_wait_->refusal, {}), &spec);
  if (!replica_.accepts_commands()) return wait_for(Wait::kReplica);
  std::vector<bool> left_out(args.size());
  size_t kept = 0;
  for_each_key_place(spec, args, [&](size_t place, uint32_t access) {
    if (!(access & kKeyDelete)) return;
    const Source source = look_at_source(spec, args[place]);
    left_out[place] = source == Source::kReserved || source == Source::kIgnored;
    if (!left_out[place]) ++kept;
  });
  std::vector<std::string_view> words;
  for (size_t place = 0; place < args.size(); ++place) {
    if (!left_out[place]) words.push_back(args[place]);
  }
  const std::string count = std::to_string(kept);
  if (words.size() != args.size() && spec.keys.rows().front().counted) {
    words[2] = count;  // BLMPOP timeout count key ...
  }
  const Growth growth =
      replica_.memory().growth_of(spec, words, state_.database, encoded_size(words));
  if (!pop_wait_) {
    claim_ = replica_.effects().key_waits().claim(type_of_source(spec),
                                                  sources_of(spec, words, state_.database));
  }
  replica_.batches().add_write(begin_pop_step(spec, PopStep::kPopped), spec, words, growth);
  return wait_for(Wait::kDrained);
}

Execution Session::pop(const CommandSpec& spec, Args args) {
  if (issued_ != completed_) return wait_for(Wait::kDrained);
  if (replica_.state().lent()) return wait_for_dataset(spec);
  const PopStep done = std::exchange(pop_step_, PopStep::kNone);
  if (done != PopStep::kNone) begun_ = nullptr;
  if (done == PopStep::kPopped) {
    // If another client was faster, execute() checks again whether this one may wait here.
    if (!found_nothing()) return answer_pop(spec);
    replica_.counter().take_back_call(spec);
    return execute(args);
  }
  const bool looked = done == PopStep::kRead;
  if (looked && !is_sure()) return execute(args);
  popped_.clear();
  if (has_source(spec, args, Source::kReady)) return propose_pop(spec, args);
  if (!pop_wait_ && !looked) return make_sure(spec, args);
  if (!pop_wait_) {
    resp::ReplyWriter reply(popped_, state_.protocol);
    pop_from_nothing(spec, args, reply);
    if (!found_nothing()) return fail_pop(spec);
    begin_element_wait(*parse_timeout(timeout_of(spec, args)));
  }
  // The earlier client may not take the element that is reserved for it. Until that is known, a
  // timeout could say that a list is empty which never was. CLIENT UNBLOCK sets the deadline to 0.
  const uint64_t now_us = replica_.monotonic_us();
  if (pop_wait_->deadline_us != 0 && now_us >= pop_wait_->deadline_us &&
      (has_source(spec, args, Source::kReserved) || has_source(spec, args, Source::kClaimed))) {
    pop_wait_->deadline_us = now_us + kLookAgainUs;
  }
  return wait_for_element(spec, sources_of(spec, args, state_.database));
}

// Sends an empty read-only transaction. Its reply proves that this node leads, and has applied all
// that was committed before.
Execution Session::make_sure(const CommandSpec& spec, Args args) {
  replica_.add_transaction(begin_pop_step(spec, PopStep::kRead),
                           std::make_unique<TransactionPlan>(), {}, /*read_only=*/true,
                           /*watched=*/false, command_slot(spec, args), {});
  return wait_for(Wait::kDrained);
}

// False if leadership was lost meanwhile. Then the command must be judged again.
bool Session::is_sure() const {
  return replica_.is_leader() && popped_.text() == "*0\r\n";
}

void Session::begin_element_wait(uint64_t timeout_us) {
  const uint64_t now = replica_.monotonic_us();
  pop_wait_ = PopWait{.order = replica_.effects().key_waits().next_order(),
                      .deadline_us = timeout_us == 0 ? UINT64_MAX : now + timeout_us,
                      .sure = false,
                      .words = {},
                      .applied = 0};
}

// Waits until a command writes to one of these keys, or to one of these groups of a stream
// (KeyWaits).
Execution Session::wait_for_element(const CommandSpec& spec, std::vector<PlacedKey> names) {
  if (replica_.monotonic_us() >= pop_wait_->deadline_us) {
    if (ends_with_error_) return answer_unblocked(spec);
    popped_.clear();
    resp::ReplyWriter(popped_, state_.protocol).null_array();
    ++replica_.counter().of(spec).calls;
    return answer_pop(spec);
  }
  replica_.effects().key_waits().add(this, pop_wait_->order, pop_wait_->deadline_us,
                                     type_of_source(spec), std::move(names));
  wait_ = Wait::kElement;
  return Execution::kWait;
}

// The reply to this step is for the session, which continues when the reply is complete.
ReplyTo Session::begin_pop_step(const CommandSpec& spec, PopStep step) {
  begun_ = &spec;
  pop_step_ = step;
  ReplyTo origin = take_origin();
  origin.for_session = true;
  origin.tracked = false;  // its reply leaves later, perhaps after a change
  return origin;
}

Execution Session::answer_pop(const CommandSpec& spec) {
  begin_command(&spec);
  answer_with([&](resp::ReplyBuffer& out) { out.append(popped_); });
  popped_.clear();
  return Execution::kDone;
}

// Replies with the error in popped_, which no run of the command has counted.
Execution Session::fail_pop(const CommandSpec& spec) {
  CommandStats& stats = replica_.counter().of(spec);
  ++stats.calls;
  ++stats.failed;
  replica_.counter().count_error(popped_.text());
  return answer_pop(spec);
}

// While a script makes the node BUSY, a client whose timeout has ended gets that error.
Execution Session::wait_for_dataset(const CommandSpec& spec) {
  if (pop_wait_ && !pop_wait_->refusal.empty() && replica_.monotonic_us() >= pop_wait_->deadline_us)
    return refuse(std::exchange(pop_wait_->refusal, {}), &spec);
  return wait_for(Wait::kDataset);
}

}  // namespace raftkv::server
