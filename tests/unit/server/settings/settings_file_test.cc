#include "server/settings/settings_file.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>

namespace raftkv::server {
namespace {

class SettingsFileTest : public ::testing::Test {
 protected:
  void write(const std::string& text) { std::ofstream(path_, std::ios::trunc) << text; }
  std::string read() const {
    std::ostringstream text;
    text << std::ifstream(path_).rdbuf();
    return text.str();
  }
  void TearDown() override { std::filesystem::remove(path_); }

  std::string path_ = ::testing::TempDir() + "settings_file.conf";
};

TEST_F(SettingsFileTest, ARewrittenFileKeepsItsOtherLines) {
  write("# ours\n\ntimeout=5   # seconds\n data_dir = /srv/a#b\nmaxclients = 7");
  ASSERT_TRUE(rewrite_settings_file(path_, {{"timeout", "60"}, {"maxmemory", "1000"}}));
  EXPECT_EQ(read(),
            "# ours\n\ntimeout = 60  # seconds\n data_dir = /srv/a#b\nmaxclients = 7\n"
            "maxmemory = 1000\n");
}

TEST_F(SettingsFileTest, ARewrittenFileKeepsItsPermissions) {
  write("timeout=5\n");
  ASSERT_EQ(::chmod(path_.c_str(), 0600), 0);
  ASSERT_TRUE(rewrite_settings_file(path_, {{"timeout", "6"}}));
  struct stat now{};
  ASSERT_EQ(::stat(path_.c_str(), &now), 0);
  EXPECT_EQ(now.st_mode & 0777, 0600U);
  EXPECT_FALSE(std::filesystem::exists(path_ + ".tmp"));
}

TEST_F(SettingsFileTest, AFileThatIsNotThereIsNotMade) {
  const auto written = rewrite_settings_file(path_, {{"timeout", "6"}});
  ASSERT_FALSE(written);
  EXPECT_EQ(written.error().text, "--config=" + path_ + ": No such file or directory");
}

TEST_F(SettingsFileTest, AValueThatWouldBeReadAsAnotherIsNotWritten) {
  for (const std::string& value :
       std::vector<std::string>{"a\nnonsense", "a #b", " a", std::string(1 << 20, 'a')}) {
    const auto written = rewrite_settings_file(path_, {{"tls_cert_file", value}});
    ASSERT_FALSE(written);
    EXPECT_TRUE(written.error().text.contains("cannot save the value of tls_cert_file"));
  }
}

}  // namespace
}  // namespace raftkv::server
