// Functions and the log: the code of a library runs on the leader only, and all nodes have the
// library, also after a restart.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "server/replica/state/library_set.h"
#include "storage/snapshot/rdb/rdb_libraries.h"
#include "storage/snapshot/rdb/rdb_payload.h"
#include "tests/support/cpu_time.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;
using testing::HasSubstr;
using testing::StartsWith;
using Words = std::vector<std::string_view>;

class Functions : public testing::Test {
 protected:
  static server::Execution send(Client& from, const Words& words) {
    return from.session().execute(words);
  }
  std::string call_by(Client& from, const Words& words) {
    while (send(from, words) != server::Execution::kDone) node.settle();
    node.settle();
    return from.take();
  }
  std::string call(const Words& words) { return call_by(client, words); }
  std::string load(const std::string& name, const std::string& body) {
    return call({"FUNCTION", "LOAD", "REPLACE", library(name, body)});
  }
  static std::string library(const std::string& name, const std::string& body) {
    return "#!lua name=" + name + "\n" + body;
  }
  // The code of a function that returns its own name.
  static std::string simple(const std::string& function) {
    return "redis.register_function('" + function + "', function() return '" + function + "' end) ";
  }
  static std::string payload(const std::vector<std::string>& codes) {
    std::string bytes;
    for (const std::string& code : codes) storage::append_library(bytes, code);
    storage::append_footer(bytes);
    return bytes;
  }
  const server::LibrarySet& libraries() { return node.replica().state().libraries(); }

  OneNode node{{}, 3};
  Client client{node};
};

constexpr char kIncrementLibrary[] =
    "redis.register_function('inc', function(keys) return redis.call('INCR', keys[1]) end)";

TEST_F(Functions, WriteAndAnswer) {
  EXPECT_EQ(load("lib", kIncrementLibrary), "$3\r\nlib\r\n");
  EXPECT_EQ(call({"FCALL", "inc", "1", "k"}), ":1\r\n");
  EXPECT_EQ(call({"FCALL", "INC", "1", "k"}), ":2\r\n");
  EXPECT_EQ(call({"GET", "k"}), "$1\r\n2\r\n");
}

TEST_F(Functions, AreThereAfterARestartAndFromASnapshot) {
  load("lib", std::string(kIncrementLibrary) +
                  "redis.register_function{function_name = 'read', description = 'reads', "
                  "callback = function() return 7 end, flags = {'no-writes'}}");
  load("other", simple("f"));
  const std::string listed = call({"FUNCTION", "LIST", "WITHCODE"});
  const auto digest = node.replica().state().digest_of_parts();
  for (const bool with_snapshot : {false, true}) {
    if (with_snapshot) {
      node.replica().dataset().request_snapshot();
      node.settle();
    }
    client.close();
    const server::StartPoint start = node.restart();
    EXPECT_EQ(start.snapshot.index != 0, with_snapshot);
    if (with_snapshot) {
      auto state = node.read_snapshot(start.snapshot);
      ASSERT_TRUE(state.has_value()) << state.error();
      node.replica().loaded(std::move(*state));
    }
    node.become_leader();
    Client again(node);
    EXPECT_EQ(call_by(again, {"FUNCTION", "LIST", "WITHCODE"}), listed);
    EXPECT_EQ(node.replica().state().digest_of_parts(), digest);
    EXPECT_THAT(call_by(again, {"FCALL", "inc", "1", "k"}), StartsWith(":"));
    EXPECT_EQ(call_by(again, {"FCALL_RO", "read", "0"}), ":7\r\n");
  }
}

// The leader runs the code of a library before it enters the log, so replicas never wait for it.
TEST_F(Functions, ThatDoNotLoadNeverReachTheLog) {
  load("lib", simple("f"));
  const auto before = node.replica().consensus().last_index();
  EXPECT_THAT(load("lib", "while true do end"), HasSubstr("FUNCTION LOAD timeout"));
  EXPECT_THAT(load("lib", "redis.register_function('f', 1)"), HasSubstr("must be a function"));
  EXPECT_THAT(load("lib", "("), HasSubstr("Error compiling function"));
  EXPECT_EQ(node.replica().consensus().last_index(), before);
  EXPECT_EQ(call({"FCALL", "f", "0"}), "$1\r\nf\r\n");
}

TEST_F(Functions, ComeAndGoWithinAPipeline) {
  const std::string code = library("lib", simple("f"));
  for (const Words& words :
       {Words{"FUNCTION", "LOAD", code}, Words{"FCALL", "f", "0"}, Words{"FUNCTION", "LOAD", code},
        Words{"FUNCTION", "DELETE", "lib"}, Words{"FCALL", "f", "0"},
        Words{"FUNCTION", "LOAD", code}, Words{"FUNCTION", "FLUSH", "SYNC"},
        Words{"FUNCTION", "FLUSH", "no"}, Words{"FCALL", "f", "0"}}) {
    ASSERT_EQ(send(client, words), server::Execution::kDone);
  }
  node.settle();
  EXPECT_EQ(client.take(),
            "$3\r\nlib\r\n$1\r\nf\r\n-ERR Library 'lib' already exists\r\n+OK\r\n"
            "-ERR Function not found\r\n$3\r\nlib\r\n+OK\r\n"
            "-ERR FUNCTION FLUSH only supports SYNC|ASYNC option\r\n-ERR Function not found\r\n");
}

TEST_F(Functions, AreCommandsOfATransaction) {
  const std::string code = library("lib", kIncrementLibrary);
  for (const Words& words : {Words{"MULTI"}, Words{"FUNCTION", "FLUSH"},
                             Words{"FUNCTION", "LOAD", code}, Words{"FCALL", "inc", "1", "k"},
                             Words{"FUNCTION", "DELETE", "other"}, Words{"FUNCTION", "STATS"}}) {
    call(words);
  }
  EXPECT_EQ(call({"EXEC"}),
            "*5\r\n+OK\r\n$3\r\nlib\r\n:1\r\n-ERR Library not found\r\n"
            "*4\r\n$14\r\nrunning_script\r\n$-1\r\n$7\r\nengines\r\n*2\r\n$3\r\nLUA\r\n"
            "*4\r\n$15\r\nlibraries_count\r\n:1\r\n$15\r\nfunctions_count\r\n:1\r\n");
}

TEST_F(Functions, AreExecutedOnceInASession) {
  load("lib", kIncrementLibrary);
  const std::string opened = call({"RAFT.SESSION", "OPEN"});
  const std::string id = opened.substr(1, opened.size() - 3);
  const Words once = {"RAFT.ONCE", id, "1", "FCALL", "inc", "1", "k"};
  EXPECT_EQ(call(once), ":1\r\n");
  EXPECT_EQ(call(once), ":1\r\n");
  EXPECT_EQ(call({"GET", "k"}), "$1\r\n1\r\n");
}

TEST_F(Functions, ThatAreStoppedLeaveNoTrace) {
  load("lib",
       "redis.register_function('f', function() redis.call('SET', 'k', 1) local s = 'x' while true "
       "do s = s .. s end end)");
  EXPECT_THAT(
      call({"FCALL", "f", "0"}),
      StartsWith("-ERR the script was stopped because it exceeded the memory limit of 64 MB"));
  EXPECT_EQ(call({"EXISTS", "k"}), ":0\r\n");
}

TEST_F(Functions, AreNotFlushedWithTheData) {
  load("lib", simple("f"));
  call({"FLUSHALL"});
  EXPECT_EQ(call({"FCALL", "f", "0"}), "$1\r\nf\r\n");
}

// The new library a has the function g, which still belongs to the old library b, and vice versa.
TEST_F(Functions, MayChangeTheirLibrariesWhenTheyAreRestored) {
  load("a", simple("f"));
  load("b", simple("g"));
  const std::string swapped = payload({library("a", simple("g")), library("b", simple("f"))});
  EXPECT_EQ(call({"FUNCTION", "RESTORE", swapped}), "-ERR Library a already exists\r\n");
  EXPECT_EQ(call({"FUNCTION", "RESTORE", swapped, "REPLACE"}), "+OK\r\n");
  EXPECT_EQ(libraries().find_function("f").library->name, "b");
  EXPECT_EQ(libraries().find_function("g").library->name, "a");
  EXPECT_EQ(libraries().functions_count(), 2u);

  const std::string dumped = call({"FUNCTION", "DUMP"});
  const std::string bytes = dumped.substr(dumped.find('\n') + 1);
  load("c", simple("h"));
  EXPECT_EQ(
      call({"FUNCTION", "RESTORE", std::string_view(bytes).substr(0, bytes.size() - 2), "FLUSH"}),
      "+OK\r\n");
  EXPECT_EQ(libraries().all().size(), 2u);
}

TEST_F(Functions, HaveALimitForAllLibrariesTogether) {
  // Mostly a comment, which costs memory and takes no time to run.
  const std::string filler = "--" + std::string(1'000'000, 'x') + "\n";
  int loaded = 0;
  std::string reply;
  do {
    const std::string name = "l" + std::to_string(loaded);
    reply = load(name, simple(name) + filler);
  } while (reply.starts_with('$') && ++loaded < 100);
  EXPECT_EQ(loaded, 16);
  EXPECT_THAT(reply, StartsWith("-ERR at most 1000 function libraries can be loaded, with a total "
                                "size of at most 16 MB"));
  EXPECT_THAT(load("l3", simple("l3") + filler), StartsWith("$"));
  EXPECT_THAT(load("large", simple("f") + std::string(1'100'000, ' ')),
              HasSubstr("the library is 1100057 bytes long"));
}

TEST_F(Functions, AreNotRestoredIfTheirLibrariesTogetherLoadTooSlowly) {
  std::vector<std::string> codes;
  for (int i = 0; i < 300; ++i) {
    const std::string name = "f" + std::to_string(i);
    codes.push_back(library(name, "for i = 1, 1e6 do end " + simple(name)));
  }
  EXPECT_THAT(call({"FUNCTION", "RESTORE", payload(codes)}), HasSubstr("restore fewer at a time"));
  EXPECT_TRUE(libraries().all().empty());
  EXPECT_EQ(call({"FUNCTION", "RESTORE", payload({codes[0], codes[1]})}), "+OK\r\n");
}

TEST_F(Functions, AreNotRestoredFromACorruptPayload) {
  EXPECT_THAT(call({"FUNCTION", "RESTORE", "x"}), HasSubstr("version or checksum are wrong"));
  std::string other = "\xfe";
  storage::append_footer(other);
  EXPECT_THAT(call({"FUNCTION", "RESTORE", other}), HasSubstr("given type is not a function"));
  // 88 MB of zeros, compressed to one megabyte.
  std::string bomb = "\xf5\xc3\x80";
  bomb += std::string("\x00\x10\x00\x00\x80\x05\x00\x00\x00", 9) + std::string(0x100000, '\0');
  storage::append_footer(bomb);
  EXPECT_THAT(call({"FUNCTION", "RESTORE", bomb}), HasSubstr("Failed loading library payload"));
  // An empty library has two bytes in the payload, but 32 in memory.
  std::string many;
  for (int i = 0; i < 100'000; ++i) many.append("\xf5\x00", 2);
  storage::append_footer(many);
  EXPECT_THAT(call({"FUNCTION", "RESTORE", many}), HasSubstr("number or total size of libraries"));
}

// A transaction can delete a thousand libraries, and all nodes do it in one turn.
TEST(LibrarySet, RemovesALibraryWithoutLookingAtAllOthers) {
  server::LibrarySet libraries;
  const double put_ms = test::cpu_ms([&] {
    for (int i = 0; i < 1000; ++i) {
      lua::Functions functions;
      for (int j = 0; j < 100; ++j) {
        const std::string name = "f" + std::to_string(i) + "_" + std::to_string(j);
        functions.emplace(name, lua::Function{.name = name});
      }
      libraries.put(server::make_library({.name = "l" + std::to_string(i)}, "", functions));
    }
  });
  const double ms = test::cpu_ms([&] {
    for (int i = 0; i < 1000; ++i) EXPECT_TRUE(libraries.remove("l" + std::to_string(i)));
  });
  EXPECT_LT(ms, 2 * put_ms);
  EXPECT_EQ(libraries.functions_count(), 0u);
  EXPECT_EQ(libraries.bytes(), 0u);
}

}  // namespace
}  // namespace raftkv
