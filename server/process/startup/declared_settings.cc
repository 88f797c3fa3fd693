#include "server/process/startup/declared_settings.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <glog/logging.h>

#include <fstream>
#include <utility>

#include "base/text/split.h"
#include "server/auth/user_files.h"
#include "server/command/acl/acl_file.h"
#include "server/process/startup/redis_data.h"
#include "storage/disk/replace_file.h"

namespace raftkv::server {
namespace {

constexpr char kDeclaredNamesFile[] = "/.declared";
// No entry has this index, so users that are remembered until then stay until finish_start().
constexpr uint64_t kUntilStartFinishes = UINT64_MAX;

bool needs_upgrade(const StateMachine& state, std::string_view name, std::string_view value) {
  SharedSettings settings;
  return settings.set(name, value) &&
         settings.eviction.policy.cluster_version() > state.cluster_version();
}

}  // namespace

Result<> DeclaredSettings::start() {
  starts_alone_ = replica_->members().all().size() == 1 && config_.replica.shard == 1;
  if (!starts_alone_) {
    warn_about_stored_users();
    return {};
  }
  last_index_at_start_ = replica_->consensus().status().last;
  RAFTKV_TRY(read_users());
  for (const auto& [name, value] : config_.given.cluster_wide()) declared_.insert(name);
  Names all = declared_;
  size_t recorded = 0;
  std::ifstream file(config_.data_dir + kDeclaredNamesFile);
  for (std::string name; std::getline(file, name); ++recorded) {
    if (all.insert(name).second) deleted_.insert(name);
  }
  if (all.size() != recorded) write_names(all);
  // Clients can log in while the data is loading, long before this node can write to its log.
  overrides_users_ = declares_password_ || !acl_text_.empty() || !deleted_.empty();
  if (overrides_users_) override_users(replica_->state().users().in_force());
  return {};
}

// On a node that has not replaced a Redis, --aclfile and a password in --config yield to the stored
// users, as documented in docs/operating/security.md.
Result<> DeclaredSettings::read_users() {
  const GivenSettings& given = config_.given;
  const bool like_redis =
      has_redis_style_directory(config_) && (given.redis().used || given.file().empty());
  declares_password_ = !config_.requirepass.empty() && (like_redis || given.file().empty());
  acl_text_ = given.redis().users;
  if (like_redis && !config_.acl_file.empty())
    acl_text_ = RAFTKV_TRY(read_acl_text(config_.acl_file));
  const auto users = acl::parse_acl_file(acl_text_, [](std::string_view) { return 0; });
  if (!users) return wrong(fmt::format("--aclfile={}, {}", config_.acl_file, users.error().text));
  // The parser adds `default` if there is no line for it, so the names are taken from the text.
  for (const std::string_view line : split_words(acl_text_, "\n")) {
    const auto words = split_words(line, " \t\r");
    if (words.size() > 1 && words[0] == "user") declared_.insert(fmt::format("user {}", words[1]));
  }
  return {};
}

// A failure is not fatal, because a node with a full disk must still serve reads.
void DeclaredSettings::write_names(const Names& names) const {
  const auto written = storage::replace_file(config_.data_dir + kDeclaredNamesFile,
                                             fmt::format("{}", fmt::join(names, "\n")));
  LOG_IF(WARNING, !written) << written.error();
}

DeclaredSettings::Command DeclaredSettings::plan_settings() const {
  GivenSettings::Values values = config_.given.cluster_wide();
  for (const std::string_view name : SharedSettings::names()) {
    if (deleted_.contains(std::string(name)))
      values.emplace(name, SharedSettings().exact_text(name));
  }
  Command command;
  for (const auto& [name, value] : values) {
    // The command is atomic, so this value would keep the other settings from being applied.
    if (needs_upgrade(replica_->state(), name, value)) {
      events_.report(Severity::kWarning, "settings",
                     fmt::format("{} '{}' is not applied, because it requires a newer cluster "
                                 "version. Run 'raftkv-cli upgrade finish', then use CONFIG SET.",
                                 name, value));
      continue;
    }
    if (replica_->state().settings().exact_text(name) != value)
      command.insert(command.end(), {name, value});
  }
  if (!command.empty()) command.insert(command.begin(), "raft.setting");
  return command;
}

// Puts `stored` in force, with the declarations applied to it. Returns the command that does the
// same to the replicated users.
DeclaredSettings::Command DeclaredSettings::override_users(acl::UserSet stored) {
  acl::Users& users = replica_->state().users();
  if (stored.changes == 0) stored = users.initial();
  const auto id_of = [&](std::string_view name) {
    const acl::UserRef known = stored.find(name);
    return known != nullptr ? known->id() : stored.changes + 1;
  };
  acl::UserSet::ByName wanted = acl::parse_acl_file(acl_text_, id_of)->all();
  std::erase_if(wanted,
                [&](const auto& each) { return !declared_.contains("user " + each.first); });
  for (const auto& [name, user] : stored.all()) {
    if (deleted_.contains("user " + name) && users.initial().find(name) == nullptr)
      wanted.emplace(name, nullptr);
  }
  if (declares_password_) {
    // The node's own password applies to a default user that has none (acl::Accounts).
    constexpr std::string_view kRules[] = {"nopass"};
    auto user = std::make_shared<acl::User>(*stored.find(acl::kDefaultUser));
    std::ignore = user->apply(kRules);
    wanted.emplace(acl::kDefaultUser, std::move(user));
  }
  Command command;
  for (const auto& [name, user] : wanted) {
    const acl::UserRef known = stored.find(name);
    const std::string rules = user != nullptr ? user->encode() : "";
    if (stored.changes == 0 || (known != nullptr && known->encode() == rules)) continue;
    command.insert(command.end(), {name, rules});
    stored.put(name, user);
  }
  users.remember(std::move(stored), kUntilStartFinishes);
  if (!command.empty()) command.insert(command.begin(), {"acl", "setuser"});
  return command;
}

void DeclaredSettings::execute(const Command& command) {
  if (command.empty()) return;
  const std::vector<std::string_view> words(command.begin(), command.end());
  replica_->consensus().begin_turn();
  replica_->executor().execute_without_client([&](Item& item) { item.run_as_logged(words, 0); });
}

bool DeclaredSettings::apply() {
  Consensus& consensus = replica_->consensus();
  const StateMachine& state = replica_->state();
  // Shards get their settings and users from shard 1, by a protocol that this would bypass.
  const bool sharded = config_.replica.shard != 1 || state.shard().checks_slots();
  if (starts_alone_) {
    const bool committed = executed_at_ && state.databases().undo().is_committed(*executed_at_);
    if (committed && !deleted_.empty()) write_names(declared_);
    // The stored users are outdated until the log has been replayed.
    const bool replayed = state.applied_index() >= last_index_at_start_;
    if (committed || (replayed && (sharded || replica_->members().all().size() != 1)))
      finish_start();
  }
  if (sharded || consensus.leading_term() == attempted_term_ || !replica_->executor().may_write())
    return false;
  // The log may have had later changes than DATA_DIR/users. They also apply while the disk is full.
  const acl::UserSet& stored = state.users().executed();
  if (overrides_users_ && std::exchange(planned_changes_, stored.changes) != stored.changes) {
    user_change_ = override_users(stored);
  }
  if (consensus.ports().disk_full()) return false;
  attempted_term_ = consensus.leading_term();
  if (!starts_alone_ && state.has_committed_writes()) return false;
  LOG_IF(INFO, !user_change_.empty()) << "updating the stored users to match the configuration";
  execute(user_change_);
  execute(plan_settings());
  executed_at_ = state.databases().undo().position();
  return true;
}

void DeclaredSettings::finish_start() {
  starts_alone_ = false;
  deleted_.clear();
  user_change_.clear();
  if (std::exchange(overrides_users_, false))
    replica_->state().users().applied(kUntilStartFinishes);
  warn_about_stored_users();
}

void DeclaredSettings::warn_about_stored_users() const {
  const acl::UserSet& users = replica_->state().users().in_force();
  if (users.changes == 0) return;
  const bool applied = executed_at_ && !acl_text_.empty();
  LOG_IF(INFO, !applied && !config_.acl_file.empty())
      << "users are now managed in the cluster, so --aclfile is used only by ACL LOAD";
  LOG_IF(WARNING, !applied && !config_.given.redis().users.empty())
      << "users are now managed in the cluster, so 'user' directives have no effect; use ACL "
         "SETUSER";
  LOG_IF(WARNING, !config_.requirepass.empty() && !users.find(acl::kDefaultUser)->nopass())
      << "requirepass has no effect, because the default user has its own password; use CONFIG SET "
         "requirepass";
}

void DeclaredSettings::report_differences() {
  const StateMachine& state = replica_->state();
  // Until then, the initial values may still be on their way.
  if (config_.replica.shard == 1 ? !state.has_committed_writes() : !state.shard().shares_state()) {
    return;
  }
  std::string text;
  for (const auto& [name, value] : config_.given.cluster_wide()) {
    if (state.settings().exact_text(name) == value) continue;
    text += fmt::format("This node is configured with {} '{}', but the cluster uses '{}'. ", name,
                        value, state.settings().exact_text(name));
  }
  if (std::exchange(reported_, text) == text || text.empty()) return;
  events_.report(Severity::kWarning, "settings",
                 text + "Change the cluster with CONFIG SET, or update this node's configuration.");
}

}  // namespace raftkv::server
