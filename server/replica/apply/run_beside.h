// A command or transaction that runs in another thread, on the lent dataset. It owns all that it
// needs, because the loop may refuse the command meanwhile and forget it.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "resp/reply_buffer.h"
#include "server/replica/batch.h"
#include "storage/data/keyspace.h"

namespace raftkv::server {

struct RunBeside {
  const CommandSpec* spec = nullptr;      // null for a transaction
  std::unique_ptr<TransactionPlan> plan;  // null for a single command
  resp::Protocol protocol = resp::Protocol::kResp2;
  ClientState client;  // its name and address, for the slow log
  // Of a read: its arguments as one payload item, and the time by which it judges deadlines.
  std::string arguments;
  data::Clock clock;
  raft::Index applied = 0;  // the index that the read sees
  // Of an item of an entry: the rest of the entry's payload, which begins with the item, and the
  // outcomes of its scripts.
  std::string_view payload;
  std::vector<ScriptOutcome> outcomes;

  // The result. Use it only when the dataset is back.
  resp::ReplyBuffer reply;
  bool settled = true;  // see StateMachine::run_read()
};

// The part of a client's state that a command in another thread may use.
inline ClientState copy_for_other_thread(const ClientState& client) {
  ClientState copy;
  copy.address = client.address;
  copy.name = client.name;
  copy.no_touch = client.no_touch;
  return copy;
}

}  // namespace raftkv::server
