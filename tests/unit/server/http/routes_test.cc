#include "server/http/routes.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "tests/support/fake_host.h"

namespace raftkv::server {
namespace {

using testing::HasSubstr;
using testing::StartsWith;
using Json = nlohmann::json;

struct RoutesTest : testing::Test {
  HttpResponse get(const std::string& path, const std::string& query = "") {
    return routes.answer({.path = path, .query = query, .from_loopback = true});
  }
  void pass_a_second() {
    host.monotonic_us_field += 1'000'000;
    host.wall_us_field += 1'000'000;
    monitor.tick(host.monotonic_us_field);
  }

  test::FakeHost host;
  ProcessStatus process;
  HealthMonitor monitor{host, process, "127.0.0.1:8001", [](uint64_t, const std::string&) {}};
  Routes routes{host, process, monitor};
};

TEST_F(RoutesTest, ANodeIsReadyUnlessACheckFails) {
  EXPECT_EQ(get("/readyz").status, 503) << "it may not have caught up";
  host.status_field.commit = host.applied_field = 10;
  pass_a_second();
  EXPECT_EQ(get("/readyz").status, 200);
  EXPECT_EQ(get("/leader").status, 200);
  const auto not_ready_for = [this](const char* why) {
    EXPECT_EQ(get("/readyz").status, 503) << why;
    EXPECT_THAT(get("/readyz", "verbose").body, HasSubstr(why));
    EXPECT_EQ(get("/livez").status, 200) << why;
  };
  process.stopping = true;
  not_ready_for("[-] running");
  EXPECT_EQ(get("/leader").status, 503);
  process.stopping = false;
  process.proxy_error = peer_refusal("it refuses us");
  not_ready_for("[-] proxy");
  process.proxy_error = {};
  host.loading_field = true;
  not_ready_for("[-] loaded");
  host.loading_field = false;
  host.members_field[0].role = MemberRole::kLearner;
  EXPECT_EQ(get("/readyz").status, 200) << "a read replica";
  host.members_field[0].promote = true;
  not_ready_for("[-] promoted");
  host.lead(0);
  not_ready_for("[-] leader");
  host.membership_field.self = MembershipState::kRemoved;
  not_ready_for("[-] member");
}

TEST_F(RoutesTest, ALeaderThatTransfersLeadershipTakesNoMoreWrites) {
  host.status_field.transfer_target = 2;
  EXPECT_EQ(get("/leader").status, 503);
}

TEST_F(RoutesTest, TheStatusHasWhatThePageShows) {
  for (raft::PeerStatus& peer : host.status_field.peers) peer.match = 1;
  for (int i = 0; i < 3; ++i) pass_a_second();
  process.events.add(host.wall_us_field, Severity::kWarning, "slow", "\xff bytes");
  const Json status = Json::parse(get("/api/status").body);
  EXPECT_THAT(status["findings"][0]["what"].get<std::string>(), StartsWith("All is well"));
  EXPECT_EQ(status["members"].size(), 3);
  EXPECT_EQ(status["members"][0]["page"], "http://127.0.0.1:8001/");
  EXPECT_EQ(status["members"][1]["page"], "") << "it has said nothing yet";
  ASSERT_EQ(status["samples"].size(), 3);
  EXPECT_EQ(status["samples"][0].size(), 13);
  EXPECT_EQ(status["events"][0]["severity"], "warning");
  const uint64_t last = status["samples"][2][0];
  EXPECT_EQ(Json::parse(get("/api/status", "since=" + std::to_string(last)).body)["samples"],
            Json::array());
}

TEST_F(RoutesTest, TheStatusHasTheUsageOfEachNode) {
  monitor.on_side_message(
      2, encode_node_report({.memory_max_bytes = 1, .clients = 2, .keys = 3, .errors = 4}));
  monitor.on_side_message(3, encode_node_report({}));
  const Json members = Json::parse(get("/api/status").body)["members"];
  EXPECT_EQ(members[1].at("memory_max_bytes"), 1);
  EXPECT_EQ(members[1].at("clients"), 2);
  EXPECT_EQ(members[1].at("keys"), 3);
  EXPECT_EQ(members[1].at("errors"), 4);
  EXPECT_TRUE(members[2].at("keys").is_null()) << "an older release does not send it";
}

TEST_F(RoutesTest, AClusterIsNamedByItsIdUnlessItHasAName) {
  const auto name_with = [this](const char* sentinel_name, const char* cluster_name = "") {
    host.settings_field = {{"sentinel_name", sentinel_name}, {"cluster_name", cluster_name}};
    pass_a_second();
    return Json::parse(get("/api/status").body)["cluster_name"].get<std::string>();
  };
  EXPECT_EQ(name_with("mymaster"), host.shard_id().substr(0, 8));
  EXPECT_EQ(name_with("orders"), "orders");
  EXPECT_EQ(name_with("orders", "shop/production"), "shop/production");
}

// In containers the nodes listen everywhere, and their machine forwards ports to them.
TEST_F(RoutesTest, LinksLeadToOtherNodesThroughForwardedPorts) {
  host.members_field[1].client_host = "n2";
  host.settings_field = {{"protected-mode", "no"}};
  monitor.on_side_message(2, encode_node_report({.http = "0.0.0.0:8002"}));
  const auto link_in = [this](const std::string& url_host) {
    const HttpResponse status = routes.answer({.path = "/api/status", .host = url_host});
    return Json::parse(status.body)["members"][1]["page"];
  };
  EXPECT_EQ(link_in("n1:8001"), "http://n2:8002/");
  EXPECT_EQ(link_in("127.0.0.1:8001"), "http://127.0.0.1:8002/");
  EXPECT_EQ(link_in("localhost:8001"), "http://localhost:8002/");
  EXPECT_EQ(link_in("[::1]:8001"), "http://[::1]:8002/");
}

TEST_F(RoutesTest, WithoutAPasswordTheNamesOfStrangersAreRefused) {
  host.members_field[2].client_host = "raftkv-2.example.com";
  const auto status_for = [this](const std::string& url_host, bool from_loopback) {
    return routes.answer({.path = "/metrics", .host = url_host, .from_loopback = from_loopback})
        .status;
  };
  for (const char* protected_mode : {"yes", "no"}) {
    host.settings_field = {{"protected-mode", protected_mode}};
    const bool open = protected_mode == std::string("no");
    for (const char* known : {"", "127.0.0.1:8001", "10.0.0.1", "[::1]:8001", "localhost:8001",
                              "n1:8001", "RAFTKV-2.example.com:8001"}) {
      EXPECT_EQ(status_for(known, true), 200) << known;
      EXPECT_EQ(status_for(known, false), open ? 200 : 403) << known;
    }
    for (const char* stranger :
         {"rebind.example", "rebind.example:8001", "127.0.0.1.example.com"}) {
      EXPECT_EQ(status_for(stranger, true), 403) << stranger;
      EXPECT_EQ(status_for(stranger, false), 403) << stranger;
    }
  }
  host.require_password("open sesame");
  EXPECT_EQ(status_for("rebind.example", true), 401);
}

TEST_F(RoutesTest, ThePageIsPartOfTheProgram) {
  const HttpResponse page = get("/");
  EXPECT_THAT(page.body, StartsWith("<!doctype html>"));
  EXPECT_THAT(std::string(page.type), StartsWith("text/html"));
  for (const char* file : {"/page.css", "/page.js", "/chart.js", "/page.svg"}) {
    EXPECT_EQ(get(file).status, 200) << file;
    EXPECT_THAT(page.body + get("/page.js").body, HasSubstr(std::string(file).substr(1)));
  }
  EXPECT_EQ(get("/page.gif").status, 404);
}

}  // namespace
}  // namespace raftkv::server
