// A double as text, in the form of Redis 7.2 and later.
#pragma once

#include <cstddef>
#include <string_view>

namespace raftkv::resp {

// A whole number up to 2^62 has all its digits. Any other number has the fewest digits that read
// back as the same double: "1.1", "1e-7", "1e+21". The rest are "inf", "-inf", "nan" and "-0".
//
// Redis finds its digits by an approximation, and for about one double in a thousand it has other
// last digits or a longer text for the same value. The text here is defined by the value alone.
class DoubleText {
 public:
  explicit DoubleText(double value);

  std::string_view view() const { return {bytes_, size_}; }

 private:
  void append(std::string_view text) { size_ += text.copy(bytes_ + size_, sizeof(bytes_) - size_); }
  bool append_few_decimals(double magnitude);  // false if it has more
  void append_shortest(double magnitude);

  char bytes_[32];  // the longest text has a sign, 17 digits and 7 zeros
  size_t size_ = 0;
};

}  // namespace raftkv::resp
