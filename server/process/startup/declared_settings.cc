#include "server/process/startup/declared_settings.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <glog/logging.h>

#include <algorithm>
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
constexpr char kExemptUsersFile[] = "/.exempt-users";
// No entry has this index, so users that are remembered until then stay until finish_start().
constexpr uint64_t kUntilStartFinishes = UINT64_MAX;

std::optional<std::set<std::string>> read_names(const std::string& path) {
  std::ifstream file(path);
  if (!file) return std::nullopt;
  std::set<std::string> names;
  for (std::string name; std::getline(file, name);) names.insert(name);
  return names;
}

// A failure is not fatal, because a node with a full disk must still serve reads.
void write_names(const std::string& path, const std::set<std::string>& names) {
  const auto written = storage::replace_file(path, fmt::format("{}", fmt::join(names, "\n")));
  LOG_IF(WARNING, !written) << written.error();
}

// The parser adds `default` if there is no line for it, so the names are taken from the text.
std::vector<std::string> user_names_in(std::string_view acl_text) {
  std::vector<std::string> names;
  for (const std::string_view line : split_words(acl_text, "\n")) {
    const auto words = split_words(line, " \t\r");
    if (words.size() > 1 && words[0] == "user") names.emplace_back(words[1]);
  }
  return names;
}

}  // namespace

void end_user_exemptions(const std::string& data_dir, std::string_view acl_text) {
  auto exempt = read_names(data_dir + kExemptUsersFile);
  if (!exempt) return;
  size_t ended = 0;
  for (const std::string& name : user_names_in(acl_text)) ended += exempt->erase(name);
  if (ended != 0) write_names(data_dir + kExemptUsersFile, *exempt);
}

Result<> DeclaredSettings::start() {
  starts_alone_ = replica_->members().all().size() == 1 && config_.replica.shard == 1;
  last_index_at_start_ = replica_->consensus().status().last;
  guard_evictions();
  if (!starts_alone_) {
    warn_about_stored_users();
    return {};
  }
  RAFTKV_TRY(read_users());
  for (const auto& [name, value] : config_.given.cluster_wide()) declared_.insert(name);
  Names all = declared_;
  const Names recorded = read_names(config_.data_dir + kDeclaredNamesFile).value_or(Names());
  for (const std::string& name : recorded) {
    if (all.insert(name).second) deleted_.insert(name);
  }
  if (all != recorded) write_names(config_.data_dir + kDeclaredNamesFile, all);
  // Clients can log in while the data is loading, long before this node can write to its log.
  overrides_users_ = declares_password_ || has_acl_file_ || !acl_text_.empty() || !deleted_.empty();
  if (overrides_users_) override_users(replica_->state().users().in_force());
  return {};
}

// On a node that has not replaced a Redis, --aclfile and a password in --config yield to the stored
// users, as documented in docs/operating/security.md.
Result<> DeclaredSettings::read_users() {
  const GivenSettings& given = config_.given;
  like_redis_ = has_redis_style_directory(config_) && (given.redis().used || given.file().empty());
  declares_password_ = !config_.requirepass.empty() && (like_redis_ || given.file().empty());
  acl_text_ = given.redis().users;
  has_acl_file_ = like_redis_ && !config_.acl_file.empty();
  if (has_acl_file_) {
    acl_text_ = RAFTKV_TRY(read_acl_text(config_.acl_file));
    exempt_ = read_names(config_.data_dir + kExemptUsersFile);
  }
  const auto users = acl::parse_acl_file(acl_text_, [](std::string_view) { return 0; });
  if (!users) return wrong(fmt::format("--aclfile={}, {}", config_.acl_file, users.error().text));
  for (const std::string& name : user_names_in(acl_text_)) declared_.insert("user " + name);
  return {};
}

// For a stored user that the configuration does not declare.
bool DeclaredSettings::is_deleted(const std::string& user) const {
  if (deleted_.contains("user " + user)) return true;
  return exempt_ && user != acl::kDefaultUser && !exempt_->contains(user);
}

// Call this after the declarations are executed, and before any client's change of users.
void DeclaredSettings::record_exempt_users() const {
  Names exempt;
  for (const auto& [name, user] : replica_->state().users().executed().all()) {
    if (name != acl::kDefaultUser && !declared_.contains("user " + name)) exempt.insert(name);
  }
  if (exempt != exempt_) write_names(config_.data_dir + kExemptUsersFile, exempt);
  LOG_IF(WARNING, !exempt.empty()) << fmt::format(
      "these users can log in, although they are not in {}: {}. Run ACL SAVE to add them to the "
      "file, or ACL LOAD to delete them",
      config_.acl_file, fmt::join(exempt, ", "));
}

DeclaredSettings::Command DeclaredSettings::plan_settings() const {
  GivenSettings::Values values = config_.given.cluster_wide();
  for (const std::string_view name : SharedSettings::names()) {
    if (deleted_.contains(std::string(name)))
      values.emplace(name, SharedSettings().exact_text(name));
  }
  if (disables_eviction_) values["maxmemory-policy"] = "noeviction";
  Command command;
  for (const auto& [name, value] : values) {
    if (replica_->state().settings().exact_text(name) == value) continue;
    // The command is atomic, so this value would keep the other settings from being applied.
    if (SharedSettings::cluster_version(name, value) > replica_->state().cluster_version()) {
      events_.report(Severity::kWarning, "settings",
                     fmt::format("{} '{}' is not applied, because it requires a newer cluster "
                                 "version. Run 'raftkv-cli upgrade finish', then use CONFIG SET.",
                                 name, value));
      continue;
    }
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
    // The default user cannot be deleted, and returns to its initial rules instead.
    const acl::UserRef initial = users.initial().find(name);
    if (is_deleted(name) && (initial == nullptr || like_redis_)) wanted.emplace(name, initial);
  }
  // Declared users are always logged, so that nodes which are added later have them, too.
  const bool logs_all = stored.changes == 0 && !acl_text_.empty();
  if (logs_all) wanted = stored.all();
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
    if (!logs_all && (stored.changes == 0 || (known != nullptr && known->encode() == rules)))
      continue;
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

// Shards get their settings and users from shard 1, by a protocol that this class would bypass.
bool DeclaredSettings::is_sharded() const {
  return config_.replica.shard != 1 || replica_->state().shard().checks_slots();
}

bool DeclaredSettings::is_unstored_list(std::string_view name, std::string_view value) const {
  const EvictionLists& stored = replica_->state().settings().eviction.lists;
  return !value.empty() && ((name == kEvictOnlySetting && stored.evict_only == nullptr) ||
                            (name == kNoEvictSetting && stored.no_evict == nullptr));
}

void DeclaredSettings::guard_evictions() {
  const bool is_pending = !executed_at_ && !is_sharded() &&
                          (starts_alone_ || !replica_->state().has_committed_writes());
  const bool lacks_list = std::ranges::any_of(
      config_.given.cluster_wide(),
      [this](const auto& each) { return is_unstored_list(each.first, each.second); });
  replica_->executor().evictions().suspend(is_pending || lacks_list);
  // In a rolling restart with a new list and a lower maxmemory, the leader does not have either
  // yet.
  replica_->memory().limits().withhold_own(lacks_list && last_index_at_start_ != 0);
}

bool DeclaredSettings::apply() {
  const bool stored = store_declarations();
  guard_evictions();
  return stored;
}

bool DeclaredSettings::store_declarations() {
  Consensus& consensus = replica_->consensus();
  const StateMachine& state = replica_->state();
  const bool sharded = is_sharded();
  if (starts_alone_) {
    const bool committed = executed_at_ && state.databases().undo().is_committed(*executed_at_);
    if (committed && !deleted_.empty())
      write_names(config_.data_dir + kDeclaredNamesFile, declared_);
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
  for (size_t i = 2; i < user_change_.size(); i += 2) {
    LOG(INFO) << (user_change_[i + 1].empty() ? "deleting" : "storing") << " the user "
              << user_change_[i] << " to match the configuration";
  }
  execute(user_change_);
  if (starts_alone_ && has_acl_file_) record_exempt_users();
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
  LOG_IF(WARNING, users.changes == 0 && !config_.given.redis().users.empty())
      << "the 'user' directives apply only to this node; to store these users on all nodes, run "
         "'ACL SETUSER default' while this node is the leader";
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
  process_.unstored_lists = process_.differing_lists = "";
  std::string text;
  for (const auto& [name, value] : config_.given.cluster_wide()) {
    if (state.settings().exact_text(name) == value || state.settings().text(name) == value)
      continue;
    if (std::ranges::count(kEvictionListSettings, name) != 0) {
      std::string& names =
          is_unstored_list(name, value) ? process_.unstored_lists : process_.differing_lists;
      names += (names.empty() ? "" : " and ") + name;
    }
    text += fmt::format("This node is configured with {} '{}', but the cluster uses '{}'. ", name,
                        value, state.settings().exact_text(name));
  }
  if (std::exchange(reported_, text) == text || text.empty()) return;
  events_.report(Severity::kWarning, "settings",
                 text + "Change the cluster with CONFIG SET, or update this node's configuration.");
}

}  // namespace raftkv::server
