// To which node a data directory belongs, and which process may use it now.
#include "storage/log/identity.h"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <iterator>

#include "storage/log/rocksdb/directory_log.h"
#include "tests/log_store/log_world.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

using testing::AllOf;
using testing::HasSubstr;
using testing::Not;

const std::string kClusterA(40, 'a');
const std::string kClusterB(40, 'b');

Identity identity(uint64_t node_id = 1, const std::string& cluster = kClusterA,
                  uint64_t incarnation = 77) {
  return {.shard_id = cluster, .node_id = node_id, .incarnation = incarnation};
}

std::string contents_of(const std::string& file) {
  std::ifstream in(file, std::ios::binary);
  return {std::istreambuf_iterator<char>(in), {}};
}

// Unlike put(), this keeps the blocks of the file, which is many times faster on a real disk.
void put_byte(const std::string& file, size_t at, char byte) {
  std::fstream out(file, std::ios::binary | std::ios::in | std::ios::out);
  out.seekp(static_cast<std::streamoff>(at));
  out.put(byte);
}

class DataDirectory : public testing::Test {
 protected:
  // Opens the directory, checks that this worked, and closes it again.
  OpenedDirectory open_once(const Identity& wanted = identity()) {
    auto opened = open_data_directory(path_, wanted);
    EXPECT_TRUE(opened) << opened.error();
    if (!opened) return {};
    opened->lock.reset();
    return *std::move(opened);
  }
  std::string error(const Identity& wanted = identity()) {
    const auto opened = open_data_directory(path_, wanted);
    EXPECT_FALSE(opened);
    if (opened) return "";
    EXPECT_THAT(opened.error().text, Not(HasSubstr("\n")));
    return opened.error().text;
  }

  TempDir dir_;
  std::string path_ = dir_ / "data";
};

TEST_F(DataDirectory, IsCreatedIfMissing) {
  const OpenedDirectory opened = open_once();
  EXPECT_TRUE(opened.created);
  EXPECT_EQ(opened.identity, identity());
  EXPECT_FALSE(fs::exists(path_ + "/IDENTITY.tmp"));
}

TEST_F(DataDirectory, IsMadeWithItsParents) {
  path_ = dir_ / "a/b/c/";
  EXPECT_TRUE(open_once().created);
  EXPECT_FALSE(open_once().created);
}

TEST_F(DataDirectory, AnEmptyOneIsTaken) {
  fs::create_directories(path_ + "/lost+found");  // a new file system contains this
  EXPECT_TRUE(open_once().created);
}

TEST_F(DataDirectory, OneWithOnlyHiddenFilesIsTaken) {
  fs::create_directories(path_ + "/.snapshot");
  std::ofstream(path_ + "/.keep").close();
  EXPECT_TRUE(open_once().created);
  EXPECT_TRUE(fs::exists(path_ + "/.keep"));
}

TEST_F(DataDirectory, OpensAgainWithTheIncarnationItWasMadeWith) {
  open_once(identity(1, kClusterA, 77));
  const OpenedDirectory again = open_once(identity(1, kClusterA, 99));
  EXPECT_FALSE(again.created);
  EXPECT_EQ(again.identity.incarnation, 77);
}

TEST_F(DataDirectory, OfAnotherNodeIsRefused) {
  open_once(identity(1));
  EXPECT_THAT(error(identity(2)), AllOf(HasSubstr("belongs to node 1"), HasSubstr("node 2"),
                                        HasSubstr("--node_id"), HasSubstr(path_)));
}

TEST_F(DataDirectory, HasNoClusterUntilItStoresTheFounders) {
  EXPECT_FALSE(open_once(identity(1, "")).identity.has_cluster());
  EXPECT_FALSE(open_once().identity.has_cluster());
  Identity founded = identity();
  for (uint64_t id = 1; id <= 31; ++id) {
    founded.founders.push_back({.id = id, .incarnation = ~id, .context = std::string(530, 'h')});
  }
  ASSERT_TRUE(rewrite_identity(path_, founded));
  put_byte(path_ + "/IDENTITY", 5000, '?');
  EXPECT_EQ(open_once(identity(1, kClusterB)).identity, founded);
  EXPECT_TRUE(open_log(path_)) << "no log was made before";
}

TEST_F(DataDirectory, IsFreedByARefusal) {
  open_once(identity(1));
  error(identity(2));
  EXPECT_FALSE(open_once(identity(1)).created);
}

TEST_F(DataDirectory, ThatHoldsOtherThingsIsNotTouched) {
  fs::create_directories(path_);
  put(path_ + "/thesis.tex", "years of work");
  EXPECT_THAT(error(),
              AllOf(HasSubstr("not empty"), HasSubstr("thesis.tex"), HasSubstr("--data_dir")));
  EXPECT_FALSE(fs::exists(path_ + "/LOCK"));
  EXPECT_FALSE(fs::exists(path_ + "/IDENTITY"));
}

TEST_F(DataDirectory, ThatLostItsIdentityIsRefused) {
  open_once();
  fs::create_directories(path_ + "/log");
  fs::remove(path_ + "/IDENTITY");
  EXPECT_THAT(error(), AllOf(HasSubstr("contains log, but no IDENTITY"), HasSubstr("backup")));
}

TEST_F(DataDirectory, ThatIsAFileIsRefused) {
  put(path_, "");
  EXPECT_THAT(error(), HasSubstr("is not a directory"));
}

TEST_F(DataDirectory, BelowAFileIsRefused) {
  put(path_, "");
  path_ += "/below";
  EXPECT_THAT(error(), AllOf(HasSubstr("could not create"), HasSubstr("Not a directory")));
}

// While this object exists, the process has the rights of another user. (Root could write
// anywhere.)
class AsStranger {
 public:
  AsStranger() : was_(::geteuid()) {
    if (was_ == 0) {
      EXPECT_EQ(::seteuid(kNobody), 0);
    }
  }
  ~AsStranger() { EXPECT_EQ(::seteuid(was_), 0); }

 private:
  static constexpr uid_t kNobody = 65534;
  uid_t was_;
};

TEST_F(DataDirectory, WhereNothingMayBeWrittenIsRefused) {
  fs::permissions(dir_.path(), fs::perms{0755});
  fs::permissions(fs::path(dir_.path()).parent_path(), fs::perms{0755});
  fs::create_directories(path_);
  fs::permissions(path_, fs::perms{0555});
  {
    const AsStranger stranger;
    EXPECT_THAT(error(), AllOf(HasSubstr("not writable"), HasSubstr("Permission denied"),
                               HasSubstr("access")));
    path_ += "/below";
    EXPECT_THAT(error(), AllOf(HasSubstr("could not create"), HasSubstr("Permission denied")));
  }
  fs::permissions(dir_ / "data", fs::perms::owner_all);
}

TEST_F(DataDirectory, OnAReadOnlyFileSystemIsRefused) {
  if (!fs::is_directory("/proc/self")) GTEST_SKIP() << "no /proc to stand for one";
  path_ = "/proc/self/raftkv";
  EXPECT_THAT(error(), HasSubstr("could not create"));
}

TEST_F(DataDirectory, AnyFlippedBitInTheIdentityIsRepaired) {
  open_once();
  const std::string intact = contents_of(path_ + "/IDENTITY");
  const size_t record_bytes = intact.find("\n\n") + 1;
  for (const size_t begin : {size_t{0}, intact.size() - record_bytes}) {
    for (size_t bit = begin * 8; bit < (begin + record_bytes) * 8; ++bit) {
      put_byte(path_ + "/IDENTITY", bit / 8, static_cast<char>(intact[bit / 8] ^ (1 << (bit % 8))));
      ASSERT_EQ(open_once().identity, identity()) << bit;
      ASSERT_EQ(contents_of(path_ + "/IDENTITY"), intact) << bit;
    }
  }
}

TEST_F(DataDirectory, AnIdentityThatIsDamagedTwiceIsRefused) {
  open_once();
  const std::string intact = contents_of(path_ + "/IDENTITY");
  const size_t record_bytes = intact.find("\n\n") + 1;
  std::string damaged = intact;
  damaged.back() = 'x';
  for (size_t bit = 0; bit < record_bytes * 8; ++bit) {
    put(path_ + "/IDENTITY", damaged);
    put_byte(path_ + "/IDENTITY", bit / 8, static_cast<char>(intact[bit / 8] ^ (1 << (bit % 8))));
    ASSERT_THAT(error(), AllOf(HasSubstr("IDENTITY is damaged"), HasSubstr("backup"))) << bit;
  }
}

TEST_F(DataDirectory, ATruncatedIdentityIsNoticed) {
  open_once();
  const std::string intact = contents_of(path_ + "/IDENTITY");
  for (size_t size = intact.find("\n\n") + 1; size-- > 0;) {
    put(path_ + "/IDENTITY", intact.substr(0, size));
    ASSERT_THAT(error(), HasSubstr("IDENTITY is damaged")) << size;
  }
}

TEST_F(DataDirectory, ACrashAtAnyStepOfCreatingItLeavesItNew) {
  open_once();
  const std::string intact = contents_of(path_ + "/IDENTITY");
  for (const bool locked : {false, true}) {
    for (const size_t draft_bytes : {size_t{0}, intact.size() / 2, intact.size()}) {
      fs::remove_all(path_);
      fs::create_directories(path_);
      if (locked) put(path_ + "/LOCK", "");
      put(path_ + "/IDENTITY.tmp", intact.substr(0, draft_bytes));
      EXPECT_TRUE(open_once(identity(2, kClusterB, 5)).created);
      EXPECT_EQ(open_once(identity(2, kClusterB, 6)).identity.incarnation, 5);
    }
  }
}

TEST_F(DataDirectory, InUseIsRefusedAndTheHolderIsNamed) {
  const auto held = open_data_directory(path_, identity());
  ASSERT_TRUE(held);
  EXPECT_EQ(open_data_directory(path_, identity()).error().code, ErrorCode::kRefused);
  EXPECT_THAT(error(), AllOf(HasSubstr("in use by process " + std::to_string(::getpid())),
                             HasSubstr("stop")));
}

TEST_F(DataDirectory, InUseIsFreeAgainAfterItsHolderWasKilled) {
  int ready[2] = {};
  ASSERT_EQ(::pipe(ready), 0);
  const pid_t child = ::fork();
  if (child == 0) {
    const auto held = open_data_directory(path_, identity());
    const char answer = held ? 'y' : 'n';
    if (::write(ready[1], &answer, 1) != 1) ::_exit(1);
    while (true) ::pause();
  }
  char answer = 0;
  ASSERT_EQ(::read(ready[0], &answer, 1), 1);
  ASSERT_EQ(answer, 'y');
  EXPECT_THAT(error(), HasSubstr("in use by process " + std::to_string(child)));
  ASSERT_EQ(::kill(child, SIGKILL), 0);
  ASSERT_EQ(::waitpid(child, nullptr, 0), child);
  EXPECT_FALSE(open_once().created);
  ::close(ready[0]);
  ::close(ready[1]);
}

// --- and its log

TEST_F(DataDirectory, ThatLostWhatWasPromisedByItsLogIsRefused) {
  open_once();
  ASSERT_TRUE(open_log(path_));
  ASSERT_TRUE(open_log(path_)) << "it is there";
  fs::remove_all(path_ + "/log");  // no snapshots exist yet that would show the loss
  for (int attempt = 0; attempt < 2; ++attempt) {
    const auto opened = open_log(path_);
    ASSERT_FALSE(opened);
    EXPECT_THAT(opened.error().text, AllOf(HasSubstr(path_ + "/log is missing"), HasSubstr("mount"),
                                           HasSubstr("members replace"), Not(HasSubstr("\n"))));
    EXPECT_FALSE(fs::exists(path_ + "/log"));
  }
  EXPECT_FALSE(open_once().created) << "it keeps its identity";
}

TEST_F(DataDirectory, WhoseLogIsGoneDoesNotTakeTheDraftOfAnotherForIt) {
  open_once();
  ASSERT_TRUE(open_log(path_));
  fs::rename(path_ + "/log", path_ + "/log.rebuilt");
  EXPECT_FALSE(open_log(path_));
  fs::create_directories(path_ + "/log");
  EXPECT_FALSE(open_log(path_));
}

TEST_F(DataDirectory, WhoseFirstStartCrashedBeforeItHadALogGetsOne) {
  open_once();
  fs::create_directories(path_ + "/log");
  EXPECT_TRUE(open_log(path_));
}

TEST_F(DataDirectory, WithAnotherIdentityMissesItsLogAsWell) {
  open_once();
  ASSERT_TRUE(open_log(path_));
  ASSERT_TRUE(rewrite_identity(path_, identity(1, kClusterB, 5)));
  EXPECT_EQ(open_once(identity(1, kClusterB)).identity.incarnation, 5);
  fs::remove_all(path_ + "/log");
  EXPECT_FALSE(open_log(path_));
}

TEST(DataDirectoryDeathTest, AMalformedShardIdIsAContractViolation) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  TempDir dir;
  EXPECT_DEATH((void)open_data_directory(dir / "data", identity(1, "short")), "40 hexadecimal");
  EXPECT_DEATH((void)open_data_directory(dir / "data", identity(0)), "node id 0");
}

}  // namespace
}  // namespace raftkv::storage
