#include "storage/data/type/score.h"

#include <charconv>
#include <cmath>
#include <iterator>
#include <system_error>

#include "base/math/portable_float.h"

namespace raftkv::data {

std::string_view score_text(double score, ScoreBuffer& buffer) {
  const auto end =
      std::to_chars(buffer, std::end(buffer), score, std::chars_format::general, 17).ptr;
  return {buffer, static_cast<size_t>(end - buffer)};
}

std::optional<double> parse_score(std::string_view text) {
  // Nearly all scores are plain numbers, which need no copy and no locale.
  double plain = 0;
  const char* text_end = text.data() + text.size();
  const auto [plain_end, plain_error] = std::from_chars(text.data(), text_end, plain);
  if (plain_error == std::errc() && plain_end == text_end && !std::isnan(plain)) return plain;
  if (text.empty() || std::string_view(" \t\n\v\f\r").contains(text.front())) return std::nullopt;
  const auto parsed = parse_double(text);
  return parsed && !parsed->out_of_range ? std::optional(parsed->value) : std::nullopt;
}

}  // namespace raftkv::data
