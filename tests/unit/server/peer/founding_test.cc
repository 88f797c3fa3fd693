// How nodes found a cluster, find each other at new addresses, and notice a copy of a member.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/cluster/cluster_identity.h"
#include "server/peer/founding.h"
#include "server/peer/peer_registry.h"

namespace raftkv::server {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::Not;

const std::string kGivenId(40, 'a');

std::vector<Member> list_of(const std::vector<uint64_t>& ids, const std::string& site = "old") {
  std::vector<Member> listed;
  for (const uint64_t id : ids) {
    const std::string host = site + std::to_string(id);
    listed.push_back({id, host, 7001, host, 17001});
  }
  return listed;
}

// A data directory, and the process that runs on it.
class Machine {
 public:
  Machine(uint64_t id, ClusterFlags flags) : Machine(new_identity(id), std::move(flags)) {}
  Machine(storage::Identity directory, ClusterFlags flags) : stored(std::move(directory)) {
    restart(std::move(flags));
  }
  Machine(const Machine&) = delete;
  Machine& operator=(const Machine&) = delete;

  void restart(ClusterFlags flags) {
    static uint64_t runs = 0;
    stored = identity_at_start(stored, flags).value();
    registry.emplace(PeerRegistry::Options{
        .shard_id = flags.shard_id,
        .self = {.id = id(), .client_port = listen_port},
        .members = {},
        .known = {},
        .on_known_peer_changed = {},
        .run = ++runs,
        .listed = flags.listed,
        .on_founded =
            [this, flags](const Founders& founders, const std::string& shard_id) {
              stored = founder_identity(stored, {flags.listed, shard_id}, founders);
            },
        .on_joined =
            [this](const Founders& founders) { stored = joined_identity(stored, founders); },
        .on_claimed = [this](uint64_t by) { claimed_by = by; }});
    registry->restore(stored);
  }

  uint64_t id() const { return stored.node_id; }
  Hello hello_to(const Machine& other) const {
    return registry->hello(other.id(), Purpose::kMessages);
  }
  std::string dialled_host(const Machine& other) const {
    return registry->peers().at(other.id()).where.peer_host;
  }
  std::string client_host_of(const Machine& other) const {
    return registry->reached(first_members(stored, {}).at(other.id() - 1)).client_host;
  }

  // The refusal, or empty.
  std::string dials(Machine& other) {
    const Hello hello = hello_to(other);
    if (const auto verdict = other.registry->validate(hello); !verdict)
      return verdict.error().message();
    const Hello welcome = other.hello_to(*this);
    other.registry->on_connected(hello);
    if (const auto verdict = registry->validate_welcome(welcome, other.id()); !verdict) {
      return verdict.error().message();
    }
    registry->answered(welcome, registry->peers().at(other.id()).where);
    return "";
  }

  uint16_t listen_port = 0;
  uint64_t claimed_by = 0;
  storage::Identity stored;
  std::optional<PeerRegistry> registry;
};

void connect(Machine& one, Machine& other) {
  EXPECT_EQ(one.dials(other), "");
  EXPECT_EQ(other.dials(one), "");
}

TEST(ClusterName, MayBeMissingOnlyBetweenMembersOfOneCluster) {
  const auto accepts = [](const char* name, const char* id, const char* own_name,
                          const char* own_id) {
    return !cluster_name_mismatch({.shard_id = id, .cluster_name = name}, own_name, own_id);
  };
  EXPECT_TRUE(accepts("a", "", "a", "1"));
  EXPECT_TRUE(accepts("", "1", "a", "1"));
  EXPECT_TRUE(accepts("a", "1", "", "1"));
  EXPECT_FALSE(accepts("a", "1", "b", "1")) << "a copy of the volumes";
  EXPECT_FALSE(accepts("a", "", "", "1"));
  EXPECT_FALSE(accepts("", "", "a", "1"));
  EXPECT_FALSE(accepts("", "", "a", ""));
}

class Founding : public testing::Test {
 protected:
  void found() {
    connect(one_, two_);
    connect(one_, three_);
    connect(two_, three_);
  }

  const ClusterFlags flags_{.listed = list_of({1, 2, 3})};
  Machine one_{1, flags_};
  Machine two_{2, flags_};
  Machine three_{3, flags_};
};

TEST_F(Founding, AQuorumIsNotEnough) {
  connect(one_, two_);
  EXPECT_FALSE(one_.stored.has_cluster());
  EXPECT_FALSE(one_.registry->awaits(2));
  EXPECT_TRUE(one_.registry->awaits(3));
}

TEST_F(Founding, AllStoreTheSameIdAndMembers) {
  found();
  for (const Machine* machine : {&one_, &two_, &three_}) {
    EXPECT_FALSE(machine->registry->founding());
    EXPECT_EQ(machine->stored.shard_id, one_.stored.shard_id);
    EXPECT_EQ(machine->stored.founders, one_.stored.founders);
    EXPECT_EQ(first_members(machine->stored, {}), flags_.listed);
  }
}

TEST_F(Founding, AllFoundersNeedTheSameFile) {
  const auto give = [this](Machine& machine, const char* digest) {
    machine.stored.import_digest = digest;
    machine.restart(flags_);
  };
  give(one_, "A");
  EXPECT_THAT(one_.dials(two_), HasSubstr("(node 1: A; node 2: none)"));
  give(two_, "A");
  give(three_, "A");
  connect(one_, two_);
  connect(one_, three_);
  ASSERT_TRUE(one_.stored.import_pending);
  // It was counted as a founder, but has not stored that.
  one_.registry->on_disconnected(2);
  give(two_, "B");
  EXPECT_THAT(two_.dials(one_), HasSubstr("(node 2: B; node 1: A)"));
  EXPECT_FALSE(two_.stored.has_cluster());
  give(two_, "A");
  connect(one_, two_);
  EXPECT_TRUE(two_.stored.import_pending);
  EXPECT_EQ(two_.stored.shard_id, shard_id_of(founders_of(one_.stored), "A"));
  EXPECT_NE(two_.stored.shard_id, shard_id_of(founders_of(one_.stored), "B"));
}

TEST_F(Founding, TheSameListGivesAnotherIdEachTime) {
  const ClusterFlags alone{.listed = list_of({1})};
  EXPECT_NE(Machine(1, alone).stored.shard_id, Machine(1, alone).stored.shard_id);
}

TEST_F(Founding, ANodeThatCrashedInTheMiddleLearnsTheResultFromAnyFounder) {
  connect(one_, two_);
  connect(one_, three_);
  ASSERT_TRUE(one_.stored.has_cluster());
  ASSERT_FALSE(two_.stored.has_cluster());
  one_.restart(flags_);
  two_.restart({.listed = list_of({1, 2, 3}, "new")});
  EXPECT_EQ(two_.dials(one_), "");
  EXPECT_EQ(founders_of(two_.stored), founders_of(one_.stored));
  EXPECT_EQ(two_.stored.shard_id, one_.stored.shard_id);
}

TEST_F(Founding, ANodeThatHasLeftMustAnswerAgain) {
  connect(one_, two_);
  one_.registry->on_disconnected(2);
  connect(one_, three_);
  EXPECT_TRUE(one_.registry->awaits(2));
  Machine wiped(2, flags_);
  connect(one_, wiped);
  EXPECT_EQ(founders_of(one_.stored).at(2), wiped.stored.incarnation);
}

TEST_F(Founding, TheListsAndGivenIdsMustBeEqual) {
  for (const ClusterFlags& other :
       {ClusterFlags{list_of({1, 2})}, ClusterFlags{list_of({1, 2, 3}, "new")},
        ClusterFlags{flags_.listed, kGivenId}}) {
    two_.restart(other);
    EXPECT_THAT(two_.dials(one_), HasSubstr("have different --cluster or --shard_id"));
  }
}

TEST_F(Founding, AWipedFounderIsRefusedEvenByANodeThatHasNeverMetIt) {
  connect(one_, two_);
  connect(one_, three_);
  ASSERT_EQ(one_.dials(two_), "");
  Machine wiped(3, flags_);
  EXPECT_THAT(wiped.dials(two_), HasSubstr("its data directory was replaced"));
  EXPECT_THAT(two_.dials(wiped), HasSubstr("its data directory was replaced"));
  EXPECT_FALSE(wiped.stored.has_cluster());
  wiped.restart({.shard_id = one_.stored.shard_id});
  EXPECT_THAT(two_.registry->validate(wiped.hello_to(two_)).error().message(),
              HasSubstr("was replaced"));
}

TEST_F(Founding, ALongerListNeitherChangesAClusterNorFoundsAnother) {
  Machine old(1, {list_of({1}), kGivenId});
  const ClusterFlags longer{list_of({1, 2, 3}), kGivenId};
  old.restart(longer);
  EXPECT_EQ(first_members(old.stored, longer.listed), list_of({1}));
  two_.restart(longer);
  three_.restart(longer);
  connect(two_, three_);
  EXPECT_THAT(two_.dials(old),
              AllOf(HasSubstr("already belongs to a cluster"), HasSubstr("--join")));
  EXPECT_TRUE(two_.registry->founding());
}

TEST_F(Founding, AGivenIdDoesNotMakeTwoClustersOne) {
  for (Machine* each : {&one_, &two_, &three_}) each->restart({flags_.listed, kGivenId});
  connect(one_, two_);
  connect(one_, three_);
  two_.restart({list_of({2}), kGivenId});
  EXPECT_THAT(one_.dials(two_), HasSubstr("bootstrapped separately"));
}

TEST_F(Founding, AGivenIdMustBeTheStoredOne) {
  found();
  EXPECT_THAT(identity_at_start(one_.stored, {flags_.listed, kGivenId}).error().text,
              AllOf(HasSubstr(one_.stored.shard_id), HasSubstr(kGivenId)));
}

TEST_F(Founding, ANodeThatJoinsNeverTakesMembersFromItsFlags) {
  Machine four(4, {.shard_id = kGivenId});
  four.restart({.listed = list_of({4})});
  EXPECT_TRUE(first_members(four.stored, list_of({4})).empty());
}

TEST_F(Founding, AJoinedNodeKnowsTheFoundersAndAWipedLoneFounderIsToldToStop) {
  const ClusterFlags alone{list_of({1}), kGivenId};
  Machine founder(1, alone);
  Machine joined(2, {.shard_id = kGivenId});
  founder.registry->set_members(list_of({1, 2}), {.index = 5});
  ASSERT_EQ(founder.dials(joined), "");
  joined.restart({.shard_id = kGivenId});
  EXPECT_TRUE(first_members(joined.stored, {}).empty());
  joined.registry->set_members(list_of({1, 2}), {.index = 5});
  EXPECT_EQ(joined.dials(founder), "");
  EXPECT_EQ(founder.claimed_by, 0U);

  Machine wiped(1, alone);
  EXPECT_THAT(joined.dials(wiped), HasSubstr("bootstrapped separately"));
  EXPECT_EQ(wiped.claimed_by, 2U);
  Machine other_cluster(1, {.listed = list_of({1})});
  EXPECT_THAT(joined.dials(other_cluster), HasSubstr("belongs to a different cluster"));
  EXPECT_EQ(other_cluster.claimed_by, 0U);
}

// --- addresses --------------------------------------------------------------------------------

using AddressHints = Founding;

TEST_F(AddressHints, TheLogAndTheListTakeTurnsAndAnAddressCountsOnceItAnswers) {
  found();
  for (Machine* each : {&one_, &two_}) each->restart({.listed = list_of({1, 2, 3}, "new")});
  EXPECT_EQ(one_.dialled_host(two_), "old2");
  for (const char* host : {"new2", "old2", "new2"}) {
    one_.registry->try_other_address(2);
    EXPECT_EQ(one_.dialled_host(two_), host);
  }
  EXPECT_EQ(one_.client_host_of(two_), "old2");
  ASSERT_EQ(one_.dials(two_), "");
  EXPECT_EQ(one_.client_host_of(two_), "new2");
  EXPECT_EQ(two_.client_host_of(two_), "new2");
}

TEST_F(AddressHints, ANodeThatHasMovedAloneTellsTheOthers) {
  found();
  one_.registry->on_disconnected(2);
  two_.restart({.listed = {flags_.listed[0], list_of({2}, "new")[0]}});
  ASSERT_EQ(two_.dials(one_), "");
  one_.registry->try_other_address(2);
  EXPECT_EQ(one_.dialled_host(two_), "new2");
}

TEST_F(AddressHints, TheOnlyMemberIsWhereItsFlagsSay) {
  Machine alone(1, {.listed = list_of({1})});
  alone.restart({.listed = list_of({1}, "new")});
  EXPECT_EQ(alone.client_host_of(alone), "new1");
  const Member updated = list_of({1}, "updated")[0];
  alone.registry->set_members({updated}, {.index = 5});
  EXPECT_EQ(alone.registry->reached(updated), updated);
}

TEST_F(AddressHints, AListedClientPortCountsOnlyIfTheNodeListensOnIt) {
  found();
  ClusterFlags edited = flags_;
  edited.listed[1].client_port = 7002;
  for (const uint16_t port : {uint16_t{7002}, uint16_t{7001}}) {
    one_.registry->on_disconnected(2);
    two_.listen_port = port;
    two_.restart(edited);
    connect(one_, two_);
    EXPECT_EQ(one_.registry->reached(flags_.listed[1]).client_port, port);
    EXPECT_EQ(two_.registry->reached(flags_.listed[1]).client_port, port);
  }
}

// --- copies -----------------------------------------------------------------------------------

using Copies = Founding;

TEST_F(Copies, ASecondProcessIsToldToExitOnceTheFirstHasProvedToBeAlive) {
  found();
  Machine copy(two_.stored, flags_);
  EXPECT_THAT(one_.registry->validate_welcome(copy.hello_to(one_), 2).error().message(),
              HasSubstr("already connected"));
  for (int pongs = 0; pongs < 2; ++pongs) {
    EXPECT_THAT(copy.dials(one_),
                AllOf(HasSubstr("already connected"), Not(HasSubstr("two instances"))));
    one_.registry->on_pong(two_.hello_to(one_));
  }
  EXPECT_THAT(copy.dials(one_), HasSubstr("two instances"));
  one_.registry->on_disconnected(2);
  EXPECT_THAT(copy.dials(one_), HasSubstr("two instances")) << "its log is out of date";
  two_.restart(flags_);
  EXPECT_EQ(two_.dials(one_), "");
}

TEST_F(Copies, TheProcessAtTheStoredAddressIsPreferredToOneThatComesFirst) {
  found();
  one_.restart(flags_);
  two_.registry->on_disconnected(1);
  Machine copy(two_.stored, {.listed = list_of({1, 2, 3}, "new")});
  const Hello hello = copy.hello_to(one_);
  const Hello original = two_.hello_to(one_);
  EXPECT_TRUE(one_.registry->validate(hello, {})) << "nobody is at the stored address";
  EXPECT_TRUE(one_.registry->validate(hello, {.welcome = &hello})) << "both addresses lead to it";
  EXPECT_TRUE(one_.registry->validate(original, {.pending = true}));
  EXPECT_EQ(one_.registry->validate(hello, {.pending = true}).error().code,
            PeerError::Code::kProbing);
  for (int pongs = 0; pongs < 2; ++pongs) {
    EXPECT_EQ(one_.registry->validate(hello, {.welcome = &original}).error().code,
              PeerError::Code::kSecondProcess);
    one_.registry->on_pong(original);
  }
  EXPECT_THAT(copy.dials(one_), HasSubstr("two instances"));
  EXPECT_EQ(two_.dials(one_), "");
}

TEST_F(Copies, ARestartOnlyWaitsForTheOldConnectionToEnd) {
  found();
  const Hello before_crash = two_.hello_to(one_);
  two_.restart(flags_);
  EXPECT_THAT(two_.dials(one_), HasSubstr("already connected"));
  one_.registry->on_pong(before_crash);
  one_.registry->on_disconnected(2);
  for (int pongs = 0; pongs < 2; ++pongs) one_.registry->on_pong(two_.hello_to(one_));
  EXPECT_EQ(two_.dials(one_), "");
}

}  // namespace
}  // namespace raftkv::server
