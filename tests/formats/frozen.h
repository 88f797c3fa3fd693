// Values that a release has recorded in tests/fixtures/version-N, and that every later build must
// reproduce at cluster version N (docs/internals/formats.md).
#pragma once

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <fstream>
#include <map>
#include <string>
#include <string_view>

namespace raftkv::test {

// A file with a name, a tab and a value on each line.
class FrozenValues {
 public:
  explicit FrozenValues(std::string_view file, int version = 1)
      : path_(fmt::format("{}/version-{}/{}", RAFTKV_FIXTURES, version, file)) {
    std::ifstream lines(path_);
    for (std::string name, value; std::getline(lines, name, '\t') && std::getline(lines, value);)
      values_[name] = value;
  }

  const std::map<std::string, std::string>& all() const { return values_; }

  // With RAFTKV_FREEZE in the environment, a new name is appended to the file. A recorded value is
  // never replaced.
  void expect(const std::string& name, const std::string& value) {
    if (!values_.contains(name) && std::getenv("RAFTKV_FREEZE") != nullptr) {
      std::ofstream(path_, std::ios::app) << name << '\t' << value << '\n';
      values_[name] = value;
    }
    const auto frozen = values_.find(name);
    EXPECT_EQ(value, frozen != values_.end() ? frozen->second : "nothing recorded")
        << "'" << name << "' differs from " << path_ << ". The change needs a new cluster version "
        << "or peer protocol version; see docs/internals/formats.md";
  }

 private:
  std::string path_;
  std::map<std::string, std::string> values_;
};

// Compares the bytes of a message or record with those of the cluster version that introduced it.
inline void expect_frozen(const std::string& name, std::string_view bytes, int version = 1) {
  std::string escaped;
  for (const char c : bytes) {
    const bool plain = c >= ' ' && c <= '~' && c != '%';
    escaped += plain ? std::string(1, c) : fmt::format("%{:02x}", static_cast<uint8_t>(c));
  }
  FrozenValues("encodings.txt", version).expect(name, escaped);
}

}  // namespace raftkv::test
