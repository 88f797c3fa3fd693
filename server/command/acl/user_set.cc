#include "server/command/acl/user_set.h"

#include <optional>
#include <utility>

#include "base/parse_number.h"
#include "server/command/core/login.h"

namespace raftkv::server::acl {
namespace {

// Removes the next NUL-terminated field from an encoded UserSet, and returns it. The fields are the
// number of changes, and then the name and the encoded rules of each user.
std::optional<std::string_view> consume_encoded_field(std::string_view& bytes) {
  const size_t end = bytes.find('\0');
  if (end == std::string_view::npos) return std::nullopt;
  return std::exchange(bytes, bytes.substr(end + 1)).substr(0, end);
}

}  // namespace

size_t encoded_user_bytes(const UserRef& user) {
  return user != nullptr ? user->name().size() + user->encode().size() : 0;
}

UserSet::UserSet() {
  put(kDefaultUser, std::make_shared<User>(User::unrestricted(std::string(kDefaultUser), 0)));
}

UserRef UserSet::find(std::string_view name) const {
  const auto found = users_.find(name);
  return found != users_.end() ? found->second : nullptr;
}

void UserSet::put(std::string_view name, UserRef user) {
  const auto it = users_.try_emplace(std::string(name)).first;
  bytes_ = bytes_ - encoded_user_bytes(it->second) + encoded_user_bytes(user);
  it->second = std::move(user);
  if (it->second == nullptr) users_.erase(it);
}

std::string UserSet::encode() const {
  if (changes == 0) return {};
  std::string bytes = std::to_string(changes) + '\0';
  for (const auto& [name, user] : users_) bytes += name + '\0' + user->encode() + '\0';
  return bytes;
}

Result<UserSet> UserSet::decode(std::string_view bytes) {
  UserSet set;
  if (bytes.empty()) return set;
  const auto changes = consume_encoded_field(bytes);
  if (!changes || !parse_number(*changes, set.changes)) {
    return std::unexpected("unknown data format");
  }
  while (!bytes.empty()) {
    const auto name = consume_encoded_field(bytes);
    const auto rules = consume_encoded_field(bytes);
    if (!rules) return std::unexpected("data is truncated");
    auto user = RAFTKV_TRY(User::decode(*name, *rules));
    set.put(*name, std::make_shared<User>(std::move(user)));
  }
  return set;
}

}  // namespace raftkv::server::acl
