// Peers with host names, and name servers that are slow or down.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <netdb.h>

#include <condition_variable>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "server/net/on_pool.h"
#include "tests/support/peer_kit.h"

namespace raftkv::server::test {
namespace {

using testing::HasSubstr;

// A lookup blocks until the test gives an answer for its name. Each answer serves one lookup.
class NameServer {
 public:
  LookupResult look_up(const std::string& host) {
    std::unique_lock lock(mutex_);
    ++asked_[host];
    changed_.wait(lock, [&] { return closed_ || answers_.contains(host); });
    return closed_ ? std::unexpected(EAI_AGAIN) : answers_.extract(host).mapped();
  }
  void answer(const std::string& host, LookupResult result) {
    const std::lock_guard lock(mutex_);
    answers_[host] = std::move(result);
    changed_.notify_all();
  }
  void close() {
    const std::lock_guard lock(mutex_);
    closed_ = true;
    changed_.notify_all();
  }
  int asked(const std::string& host) {
    const std::lock_guard lock(mutex_);
    return asked_[host];
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::map<std::string, LookupResult> answers_;
  std::map<std::string, int> asked_;
  bool closed_ = false;
};

class DialerTest : public PeerTransportTest {
 protected:
  ~DialerTest() override { names_->close(); }

  // Node 1 of five, which knows the others as "n2" to "n5".
  std::unique_ptr<Node> start_with_names() {
    PeerOptions with = options(1);
    with.members = members_;
    for (Member& each : with.members) {
      if (each.id != 1) each.peer_host = "n" + std::to_string(each.id);
    }
    with.look_up = [names = names_](const std::string& host) { return names->look_up(host); };
    return start(std::move(with));
  }
  // Its hello has its name, too. Otherwise node 1 would learn the address from there.
  std::unique_ptr<Node> start_two() {
    PeerOptions with = options(2);
    with.members[1].peer_host = with.self.peer_host = "n2";
    return start(std::move(with));
  }
  static LookupResult at(const char* address) { return std::vector{*numeric_address(address, 0)}; }
  bool fails_with(Node& node, const char* text) {
    return until([&] { return node.status(2).last_error.message().contains(text); });
  }
  bool connects(Node& node) {
    return until([&] { return node.status(2).connected; });
  }

  const std::shared_ptr<NameServer> names_ = std::make_shared<NameServer>();
};

TEST_F(DialerTest, AnAnswerThatComesAfterTheAttemptHasTimedOutIsUsed) {
  const auto one = start_with_names();
  const auto two = start_two();
  ASSERT_TRUE(fails_with(*one, "DNS lookup for n2"));
  loop_.turns(100);
  EXPECT_EQ(names_->asked("n2"), 1) << "further attempts wait for the same lookup";
  names_->answer("n2", at("127.0.0.1"));
  EXPECT_TRUE(connects(*one));
}

TEST_F(DialerTest, SlowLookupsDelayNeitherEachOtherNorTheThreadPoolNorTheStop) {
  const auto one = start_with_names();
  for (const char* name : {"n2", "n3", "n4", "n5"}) {
    EXPECT_TRUE(until([&] { return names_->asked(name) == 1; })) << name;
  }
  bool worked = false;
  on_pool(loop_.get(), [] {}, [&] { worked = true; });
  EXPECT_TRUE(until([&] { return worked; }));
  one->stop();
}

TEST_F(DialerTest, TheLastAnswerServesWhileTheNameServerIsSilentOrDown) {
  const auto one = start_with_names();
  names_->answer("n2", at("127.0.0.1"));
  for (int life = 0; life < 3; ++life) {
    if (life == 2) names_->close();
    auto two = start_two();
    ASSERT_TRUE(connects(*one)) << life;
    two.reset();
    ASSERT_TRUE(until([&] { return !one->status(2).connected; }));
  }
}

TEST_F(DialerTest, ANewAnswerReplacesTheLastOneAndADeniedNameIsReported) {
  const auto one = start_with_names();
  const auto two = start_two();
  names_->answer("n2", at("127.0.0.9"));
  ASSERT_TRUE(fails_with(*one, "connection refused"));
  names_->answer("n2", std::unexpected(EAI_NONAME));
  ASSERT_TRUE(
      until([&] { return !one->status(2).last_error.message().contains("connection refused"); }));
  EXPECT_THAT(one->status(2).last_error.message(), HasSubstr("n2"));
  names_->answer("n2", at("127.0.0.1"));
  EXPECT_TRUE(connects(*one));
}

}  // namespace
}  // namespace raftkv::server::test
