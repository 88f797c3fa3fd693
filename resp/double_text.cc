#include "resp/double_text.h"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <iterator>

namespace raftkv::resp {

DoubleText::DoubleText(double value) {
  constexpr double kWholeMax = 0x1p62;
  const double magnitude = std::abs(value);
  if (std::signbit(value) && !std::isnan(value)) append("-");
  if (!std::isfinite(value)) {
    append(std::isnan(value) ? "nan" : "inf");
  } else if (magnitude <= kWholeMax && magnitude == std::trunc(magnitude)) {
    const auto whole = static_cast<int64_t>(magnitude);
    size_ =
        static_cast<size_t>(std::to_chars(bytes_ + size_, std::end(bytes_), whole).ptr - bytes_);
  } else if (!append_few_decimals(magnitude)) {
    append_shortest(magnitude);
  }
}

// No two numbers of up to 15 digits are the same double. So if such a number reads back as this
// one, it has the fewest digits.
bool DoubleText::append_few_decimals(double magnitude) {
  constexpr int64_t kScale = 1'000'000;
  if (magnitude >= 1e9) return false;
  const auto scaled = static_cast<int64_t>(magnitude * kScale + 0.5);  // NOLINT: checked below
  if (static_cast<double>(scaled) / kScale != magnitude) return false;
  char* const point = std::to_chars(bytes_ + size_, std::end(bytes_), scaled / kScale).ptr;
  // The leading 1 keeps the zeros, and the point takes its place.
  char* end = std::to_chars(point, std::end(bytes_), kScale + scaled % kScale).ptr;
  *point = '.';
  while (end[-1] == '0') --end;
  size_ = static_cast<size_t>(end - bytes_);
  return true;
}

void DoubleText::append_shortest(double magnitude) {
  constexpr std::string_view kZeros = "0000000";
  char text[32];  // "d.ddde+dd", or "de+dd"
  const char* end =
      std::to_chars(text, std::end(text), magnitude, std::chars_format::scientific).ptr;
  const std::string_view all(text, end);
  const std::string_view mantissa = all.substr(0, all.find('e'));
  const std::string_view first = mantissa.substr(0, 1);
  const std::string_view rest = mantissa.substr(std::min<size_t>(2, mantissa.size()));
  const std::string_view exponent_sign = all.substr(mantissa.size(), 2);
  std::string_view exponent_digits = all.substr(mantissa.size() + 2);
  if (exponent_digits.starts_with('0')) exponent_digits.remove_prefix(1);
  int exponent = 0;
  std::from_chars(exponent_digits.data(), end, exponent);
  if (exponent_sign == "e-") exponent = -exponent;

  // Redis chooses plain or scientific notation by the number of digits after the decimal point. For
  // a whole number, `decimals` is minus the number of its trailing zeros.
  const int decimals = static_cast<int>(rest.size()) - exponent;
  const bool plain = decimals <= 0 ? decimals >= -7 : decimals < 7 || std::abs(exponent) < 4;
  const auto places = static_cast<size_t>(std::abs(exponent));
  const auto append_all = [this](auto... parts) { (append(parts), ...); };
  if (!plain) {
    append_all(mantissa, exponent_sign, exponent_digits);
  } else if (decimals <= 0) {
    append_all(first, rest, kZeros.substr(0, places - rest.size()));
  } else if (exponent >= 0) {
    append_all(first, rest.substr(0, places), ".", rest.substr(places));
  } else {
    append_all("0.", kZeros.substr(0, places - 1), first, rest);
  }
}

}  // namespace raftkv::resp
