// The results of the regular expressions that one logged command has matched, in their order.
//
// Releases of RE2 differ in their syntax, their Unicode tables and the size of their programs. So
// only the leader runs RE2. The results are logged with the command, and a replay reads them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace raftkv::server {

// The log has these values, in two bits each.
enum class PatternResult : uint8_t { kTooMuchWork = 0, kNoMatch = 1, kMatch = 2 };

class PatternResults {
 public:
  // Records the results, on the leader.
  PatternResults() = default;
  // Replays what was recorded().
  explicit PatternResults(std::string_view logged) : logged_(logged) {}

  // Returns the result of the command's next match. Only the leader calls match().
  template <typename Match>
  PatternResult next(Match match) {
    const size_t byte = count_ / kPerByte;
    const size_t shift = count_ % kPerByte * kBits;
    ++count_;
    if (logged_) {
      // After a poison command was skipped, the document may have more strings than the leader saw.
      if (byte >= logged_->size()) return PatternResult::kTooMuchWork;
      return static_cast<PatternResult>((static_cast<uint8_t>((*logged_)[byte]) >> shift) & kMask);
    }
    const PatternResult result = match();
    recorded_.resize(byte + 1);
    recorded_[byte] = static_cast<char>(recorded_[byte] | (static_cast<int>(result) << shift));
    return result;
  }

  std::string_view recorded() const { return recorded_; }

 private:
  static constexpr size_t kBits = 2;
  static constexpr size_t kPerByte = 8 / kBits;
  static constexpr int kMask = (1 << kBits) - 1;

  std::optional<std::string_view> logged_;
  std::string recorded_;
  size_t count_ = 0;
};

}  // namespace raftkv::server
