#include "client/error_class.h"

#include <algorithm>
#include <array>

namespace raftkv::client {

ErrorClass classify_error(std::string_view error) {
  const std::string_view code = error.substr(0, error.find(' '));
  if (code == "MOVED") return ErrorClass::kMoved;
  if (code == "UNKNOWN") return ErrorClass::kUnknown;
  if (code == "NOSESSION") return ErrorClass::kNoSession;
  if (code == "WRONGSHARD") return ErrorClass::kWrongShard;
  if (code == "REPLYGONE") return ErrorClass::kReplyGone;
  // Servers send these only if the command has no effect, now or later.
  constexpr std::array<std::string_view, 6> kTransient = {
      "CLUSTERDOWN", "LOADING", "TRYAGAIN", "READONLY", "MASTERDOWN", "NOREPLICAS"};
  if (std::ranges::contains(kTransient, code)) return ErrorClass::kTransient;
  if (error.starts_with(kTooManyClientsError)) return ErrorClass::kTransient;
  return ErrorClass::kFinal;
}

std::optional<Address> moved_to(std::string_view error, const Address& from) {
  const size_t last_space = error.rfind(' ');
  if (last_space == std::string_view::npos) return std::nullopt;
  std::string address(error.substr(last_space + 1));
  if (address.rfind(':') == 0) address.insert(0, from.host);
  if (auto parsed = parse_address(address)) return *parsed;
  return std::nullopt;
}

}  // namespace raftkv::client
