#include "server/command/acl/user.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/crypto.h>
#include <openssl/sha.h>

#include <algorithm>

#include "base/parse_number.h"
#include "base/text/split.h"
#include "server/command/core/local_text.h"

namespace raftkv::server::acl {
namespace {

constexpr size_t kHashDigits = 2 * SHA256_DIGEST_LENGTH;

// Returns the rules of ACL SETUSER, with each "(...)" selector that spans several arguments joined
// into one rule.
std::expected<std::vector<std::string>, RuleError> join_selectors(Args words) {
  std::vector<std::string> rules;
  std::string_view opening;
  for (const std::string_view word : words) {
    if (opening.empty()) {
      rules.emplace_back(word);
      if (word.starts_with('(')) opening = word;
    } else {
      rules.back().append(" ").append(word);
    }
    if (word.ends_with(')')) opening = {};
  }
  if (opening.empty()) return rules;
  return std::unexpected(RuleError{
      "", fmt::format("Unmatched parenthesis in acl selector starting at '{}'.", opening)});
}

std::unexpected<RuleError> too_many_rules() {
  return std::unexpected(RuleError{
      "",
      fmt::format("A user's name and rules must not exceed {} bytes in total", User::kBytesMax)});
}

}  // namespace

std::string hash_password(std::string_view password) {
  unsigned char digest[SHA256_DIGEST_LENGTH];
  SHA256(reinterpret_cast<const unsigned char*>(password.data()), password.size(), digest);
  return fmt::format("{:02x}", fmt::join(digest, ""));
}

bool is_among(std::string_view hash, std::span<const std::string> hashes) {
  bool found = false;
  for (const std::string& each : hashes) {
    found |=
        each.size() == hash.size() && CRYPTO_memcmp(each.data(), hash.data(), hash.size()) == 0;
  }
  return found;
}

User User::unrestricted(std::string name, uint64_t id) {
  constexpr std::string_view kRules[] = {"on", "nopass", "~*", "&*", "+@all"};
  User user(std::move(name), id);
  (void)user.apply(kRules);
  return user;
}

std::expected<void, RuleError> User::apply(Args words) {
  size_t bytes = 0;
  for (const std::string_view word : words) bytes += word.size() + 1;
  if (bytes > kBytesMax) return too_many_rules();
  const auto rules = RAFTKV_TRY(join_selectors(words));
  for (const std::string& rule : rules) {
    const Result<> applied = apply(rule, UnknownNamePolicy::kRefused);
    if (!applied) return std::unexpected(RuleError{rule, applied.error().text});
  }
  if (name_.size() + encode().size() > kBytesMax) return too_many_rules();
  return {};
}

Result<> User::apply(std::string_view rule, UnknownNamePolicy unknown) {
  const auto is = [rule](std::string_view word) { return same_word(rule, word); };
  if (rule.empty()) return {};
  if (is("on") || is("off")) {
    enabled_ = is("on");
  } else if (is("sanitize-payload") || is("skip-sanitize-payload")) {
    skips_sanitizing_ = !is("sanitize-payload");
  } else if (is("nopass") || is("resetpass")) {
    nopass_ = is("nopass");
    hashes_.clear();
  } else if (is("clearselectors")) {
    selectors_.resize(1);
  } else if (is("reset")) {
    *this = User(name_, id_);
  } else if (std::string_view("><#!").contains(rule.front())) {
    return change_password(rule);
  } else if (rule.starts_with('(') && rule.ends_with(')')) {
    return add_selector(rule.substr(1, rule.size() - 2), unknown);
  } else {
    return selectors_.front().apply(rule, unknown);
  }
  return {};
}

Result<> User::change_password(std::string_view rule) {
  const bool hashed = rule.front() == '#' || rule.front() == '!';
  const std::string hash = hashed ? std::string(rule.substr(1)) : hash_password(rule.substr(1));
  if (hash.size() != kHashDigits || hash.find_first_not_of("0123456789abcdef") != hash.npos) {
    return std::unexpected(
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal "
        "characters");
  }
  if (rule.front() == '>' || rule.front() == '#') {
    if (!is_among(hash, hashes_)) hashes_.push_back(hash);
    nopass_ = false;
  } else if (std::erase(hashes_, hash) == 0) {
    return std::unexpected("The password you are trying to remove from the user does not exist");
  }
  return {};
}

Result<> User::add_selector(std::string_view rules, UnknownNamePolicy unknown) {
  Selector selector;
  for (const std::string_view rule : split_words(rules, " ")) {
    // In an ACL file and in ACL LIST, such a word would end the selector.
    if (rule.ends_with(')') && unknown == UnknownNamePolicy::kRefused) {
      return std::unexpected("A rule in a selector cannot end with ')'; use [)] in a pattern");
    }
    RAFTKV_TRY(selector.apply(rule, unknown));
  }
  selectors_.push_back(std::move(selector));
  return {};
}

std::vector<std::string_view> User::flags() const {
  std::vector<std::string_view> flags = {enabled_ ? "on" : "off"};
  if (nopass_) flags.emplace_back("nopass");
  flags.emplace_back(skips_sanitizing_ ? "skip-sanitize-payload" : "sanitize-payload");
  return flags;
}

std::string User::permissions_text() const {
  std::string text = selectors_.front().text();
  for (const Selector& selector : selectors().subspan(1)) text += " (" + selector.text() + ")";
  return text;
}

std::string User::encode() const {
  std::string own = selectors_.front().text();
  std::ranges::replace(own, ' ', '\n');
  std::string bytes = fmt::format("{}\n{}\n{}", id_, fmt::join(flags(), "\n"), own);
  for (const std::string& hash : hashes_) bytes += "\n#" + hash;
  for (const Selector& selector : selectors().subspan(1)) bytes += "\n(" + selector.text() + ")";
  return bytes;
}

Result<User> User::decode(std::string_view name, std::string_view bytes) {
  const std::vector<std::string_view> lines = split_words(bytes, "\n");
  uint64_t id = 0;
  if (lines.empty() || !parse_number(lines.front(), id)) return std::unexpected("missing user ID");
  User user(std::string(name), id);
  for (const std::string_view rule : std::span(lines).subspan(1)) {
    if (const Result<> applied = user.apply(rule, UnknownNamePolicy::kKept); !applied) {
      return std::unexpected(
          fmt::format("invalid rule for user {}: {}", name, applied.error().text));
    }
  }
  return user;
}

}  // namespace raftkv::server::acl
