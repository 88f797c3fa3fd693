// The file of --requirepass_file, and the passwords that it allows.
#include "server/auth/passwords.h"
#include "server/command/acl/user.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <string>

namespace raftkv::server {
namespace {

using testing::HasSubstr;

class PasswordsTest : public testing::Test {
 protected:
  PasswordsTest() : file_(testing::TempDir() + "/passwords." + std::to_string(::getpid())) {}
  ~PasswordsTest() override { std::filesystem::remove(file_); }

  Result<Passwords> read(const std::string& text) {
    std::ofstream(file_, std::ios::binary) << text;
    return Passwords::read(file_);
  }
  std::string error(const std::string& text) {
    const auto passwords = read(text);
    return passwords ? "none" : passwords.error().text;
  }

  std::string file_;
};

TEST_F(PasswordsTest, WithoutAFileNobodyNeedsOne) {
  const Passwords none;
  EXPECT_FALSE(none.required());
}

TEST_F(PasswordsTest, EachLineIsAPassword) {
  const auto passwords = read("first one\r\n\nsecond\n");
  ASSERT_TRUE(passwords) << passwords.error();
  EXPECT_TRUE(passwords->required());
  const auto accepts = [&](std::string_view given) {
    return acl::is_among(acl::hash_password(given), passwords->hashes());
  };
  for (const char* right : {"first one", "second"}) EXPECT_TRUE(accepts(right)) << right;
  for (const std::string& wrong :
       {std::string(), std::string("first"), std::string("first one "), std::string("secone"),
        std::string("secondsecond"), std::string("second\0", 7), std::string("first one\r"),
        std::string(100'000, 's')}) {
    EXPECT_FALSE(accepts(wrong)) << wrong.substr(0, 20);
  }
}

TEST_F(PasswordsTest, AnInvalidFileIsRefusedWithAReason) {
  EXPECT_THAT(error(""), HasSubstr("the file contains no password"));
  EXPECT_THAT(error("\n\r\n"), HasSubstr("the file contains no password"));
  EXPECT_THAT(error(std::string(513, 'x')), HasSubstr("longer than 512 bytes"));
  EXPECT_EQ(error(std::string(512, 'x')), "none");
  EXPECT_THAT(error(std::string(20'000, '\n')), HasSubstr("too large"));
  std::string many;
  for (int i = 0; i < 17; ++i) many += std::to_string(i) + "\n";
  EXPECT_THAT(error(many), HasSubstr("at most 16 passwords"));
  const auto missing = Passwords::read("/nowhere/passwords");
  ASSERT_FALSE(missing);
  EXPECT_EQ(missing.error().text,
            "--requirepass_file=/nowhere/passwords: No such file or directory");
  EXPECT_FALSE(Passwords::read("/"));
}

}  // namespace
}  // namespace raftkv::server
