// The file with the secrets of a cluster.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <string>

#include "server/auth/cluster_secrets.h"

namespace raftkv::server {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

const std::string kOldSecret(32, 'o');
const std::string kNewSecret(32, 'n');

TEST(ClusterSecrets, AreReadOnePerLine) {
  EXPECT_THAT(*ClusterSecrets::parse(kOldSecret + "\r\n\n" + kNewSecret + " \t\n"),
              ElementsAre(kOldSecret, kNewSecret));
  EXPECT_THAT(*ClusterSecrets::parse(kOldSecret), ElementsAre(kOldSecret));
  const auto wrong = [](const std::string& text) {
    return ClusterSecrets::parse(text).error().text;
  };
  EXPECT_EQ(wrong(""), "the file is empty");
  EXPECT_EQ(wrong(" \n\n"), "the file is empty");
  EXPECT_EQ(wrong(kOldSecret + "\nhunter2\n"),
            "the secret on line 2 is too short (7 bytes); at least 32 bytes are required");
  // For HMAC, zero bytes are the same as no secret.
  EXPECT_EQ(wrong(std::string(40, '\0')), "line 1 contains a NUL byte; a secret must be text");
  std::string many;
  for (int i = 0; i < 17; ++i) many += kOldSecret + "\n";
  EXPECT_EQ(wrong(many), "the file contains more than 16 secrets");
}

TEST(ClusterSecrets, AreReadAgainAndStayInForceWhenTheFileIsSpoilt) {
  const std::string path = fmt::format("{}cluster_secret_{}", testing::TempDir(), getpid());
  const auto write = [&path](const std::string& text) { std::ofstream(path) << text; };
  const auto missing = ClusterSecrets::open(path);
  ASSERT_FALSE(missing);
  EXPECT_THAT(missing.error().text, AllOf(HasSubstr("--cluster_secret_file=" + path),
                                          HasSubstr("No such file"), HasSubstr("/dev/urandom")));
  write("short\n");
  EXPECT_THAT(ClusterSecrets::open(path).error().text, HasSubstr("line 1 is too short (5 bytes)"));
  write(kOldSecret + "\n");
  auto secrets = ClusterSecrets::open(path);
  ASSERT_TRUE(secrets) << secrets.error();
  EXPECT_THAT(secrets->current(), ElementsAre(kOldSecret));
  write(kNewSecret + "\n" + kOldSecret + "\n");
  EXPECT_THAT(secrets->current(), ElementsAre(kNewSecret, kOldSecret));
  write("");
  EXPECT_THAT(secrets->current(), ElementsAre(kNewSecret, kOldSecret));
  EXPECT_THAT(ClusterSecrets::open("")->current(), IsEmpty());
  std::filesystem::remove(path);
}

}  // namespace
}  // namespace raftkv::server
