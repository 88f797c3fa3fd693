// No command shows state that is not committed. The followers answer heartbeats, but store nothing.
// One client changes all keys. A reply that another client gets then must be the one from before.
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/command_calls.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

// KEY stands for each key in turn.
constexpr std::string_view kUncommittedChanges[] = {
    "DEL KEY",
    "SET KEY other",
    "EXPIRE KEY 7",
    "RENAME KEY new",
    "MOVE KEY 1",
    "RAFT.EVICT allkeys KEY",
    "FLUSHALL",
    "SWAPDB 0 1",
    "BF.ADD bloom z, BF.ADD bloom a, "
    "APPEND str x, INCR int, HDEL hash 1, HPERSIST timed FIELDS 1 2, LPOP list, SREM set 1, "
    "ZINCRBY zset 9 1, PFADD hll z, XDEL stream 1-1, GEOADD geo 3 3 1, SET new x",
    "JSON.NUMINCRBY json $..* 1, JSON.ARRPOP json .list, JSON.STRAPPEND json .text \"x\"",
    "SCRIPT LOAD return(7), RAFT.SESSION OPEN",
};
constexpr std::string_view kKeysOfCalls[] = {"bloom", "str",    "int", "ttl",  "hash", "timed",
                                             "list",  "list2",  "set", "set2", "zset", "zset2",
                                             "hll",   "stream", "geo", "json"};
constexpr std::string_view kCallsOfScripts =
    "EVAL_RO return(redis.call('GET','str')) 0, EVAL return(redis.call('TYPE','hash')) 0, "
    "SCRIPT EXISTS bc70ae583496ef68242126e5f723b4224435af02, RAFT.SESSION LIST";

// The reply that `call` gets before `change` is committed; empty if it has to wait.
std::string reply_during(std::string_view change, std::string_view call, server::ReadMode mode) {
  server::ReplicaOptions options;
  options.read_mode = mode;
  test::OneNode node(options, 3);
  test::Client writer(node);
  for (const std::string& create : test::calls_that_create_keys(3, call)) writer.send(create);
  node.pass_ms(30);
  writer.call("DEL due");
  node.stop_followers_disks();
  for (const std::string_view write : test::calls_in(change)) {
    const size_t at = write.find("KEY");
    for (const std::string_view key : kKeysOfCalls) {
      EXPECT_TRUE(writer.send(at == write.npos ? std::string(write)
                                               : std::string(write).replace(at, 3, key)));
      if (at == write.npos) break;
    }
  }
  node.settle();
  test::Client reader(node);
  reader.send(std::string(call));
  node.settle();
  return reader.take();
}

TEST(DirtyReads, NoCommandShowsAnUncommittedChange) {
  size_t early_replies = 0;
  size_t calls = 0;
  for (const std::string_view list :
       {test::kCallsOfAllCommands, test::kCallsWithoutEffect, kCallsOfScripts}) {
    for (const std::string_view call : test::calls_in(list)) {
      const auto mode = ++calls % 2 == 0 ? server::ReadMode::kReadIndex : server::ReadMode::kLease;
      const std::string before = reply_during("", call, mode);
      for (const std::string_view change : kUncommittedChanges) {
        const std::string reply = reply_during(change, call, mode);
        if (reply.empty()) continue;
        ++early_replies;
        EXPECT_EQ(reply, before) << call << " during " << change;
      }
    }
  }
  EXPECT_GT(early_replies, calls / 4) << "a read of keys that nobody changes does not wait";
}

}  // namespace
}  // namespace raftkv
