#include "server/replica/shard/shared_state.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/wire.h"
#include "server/command/core/local_text.h"
#include "server/replica/state/library_codec.h"
#include "storage/snapshot/rdb/rdb_libraries.h"

namespace raftkv::server {
namespace {

bool has_library(const LibrarySet& libraries, std::string_view code) {
  const auto head = lua::read_library_head(code);
  const LibraryRef library = head ? libraries.find(head->name) : nullptr;
  return library != nullptr && library->code == code;
}

bool has_restored_libraries(const LibrarySet& libraries, Args args) {
  const Args policy = args.subspan(3);
  if (policy.size() > (has_any_word(policy, {"append", "replace", "flush"}) ? 1 : 0)) return false;
  const auto codes =
      storage::restore_libraries(args[2], LibrarySet::kCountMax, LibrarySet::kBytesMax);
  return codes && (!has_any_word(policy, {"flush"}) || codes->size() == libraries.all().size()) &&
         std::ranges::all_of(*codes,
                             [&](const auto& code) { return has_library(libraries, code); });
}

bool has_settings(const SharedSettings& settings, Args args) {
  SharedSettings changed = settings;
  for (size_t i = 1; i + 1 < args.size(); i += 2) {
    if (!changed.set(args[i], args[i + 1])) return false;
  }
  return changed.digest() == settings.digest();
}

}  // namespace

SharedState::SharedState(const StateMachine& state)
    : version_(state.shard().record().shared_version),
      definitions_version_(state.shard().record().definitions_version),
      definitions_settled_(state.shard().record().definitions_settled) {
  if (const acl::UserSet& users = state.users().executed(); users.changes != 0) {
    for (const auto& [name, user] : users.all()) users_.emplace(name, user->encode());
  }
  for (const std::string_view name : SharedSettings::names()) {
    const std::string value = state.settings().exact_text(name);
    if (value != kUnsetList) settings_.emplace(name, value);
  }
  for (const auto& [name, library] : state.libraries().all()) {
    library_codes_.emplace(name, library->code);
    library_functions_.emplace(name, encode_functions(library->functions));
  }
}

std::string SharedState::encode() const {
  std::string out;
  put_varint(out, version_);
  put_varint(out, definitions_version_);
  put_byte(out, definitions_settled_ ? 1 : 0);
  for (const ByName* part : {&users_, &settings_, &library_codes_, &library_functions_}) {
    put_varint(out, part->size());
    for (const auto& [name, value] : *part) {
      put_text(out, name);
      put_text(out, value);
    }
  }
  return out;
}

std::optional<SharedState> SharedState::decode(std::string_view bytes) {
  WireReader in(bytes);
  SharedState state;
  state.version_ = in.varint("version");
  state.definitions_version_ = in.varint("version of the definitions");
  state.definitions_settled_ = in.byte("flag") != 0;
  for (ByName* part :
       {&state.users_, &state.settings_, &state.library_codes_, &state.library_functions_}) {
    for (uint64_t count = in.varint("count"); count > 0 && !in.failed(); --count) {
      const std::string_view name = in.text("name");
      part->emplace(name, in.text("value"));
    }
  }
  const auto name = &ByName::value_type::first;
  if (in.failed() ||
      !std::ranges::equal(state.library_codes_, state.library_functions_, {}, name, name))
    return std::nullopt;
  return state;
}

std::vector<std::vector<std::string>> SharedState::commands_from(const SharedState& old) const {
  const auto lacks = [](const ByName& part, const ByName::value_type& entry) {
    const auto found = part.find(entry.first);
    return found == part.end() || found->second != entry.second;
  };
  std::vector<std::vector<std::string>> commands;
  for (const auto& user : users_) {
    if (lacks(old.users_, user)) commands.push_back({"ACL", "SETUSER", user.first, user.second});
  }
  for (const auto& [name, rules] : old.users_) {
    if (!users_.empty() && !users_.contains(name)) commands.push_back({"ACL", "DELUSER", name, ""});
  }
  // A later release may have more settings. This one can ignore them while they have defaults.
  for (const std::string_view name : SharedSettings::names()) {
    const auto value_in = [name](const ByName& settings) {
      const auto found = settings.find(std::string(name));
      return found != settings.end() ? found->second : SharedSettings().exact_text(name);
    };
    if (value_in(settings_) != value_in(old.settings_))
      commands.push_back({"RAFT.SETTING", std::string(name), value_in(settings_)});
  }
  // Deletions come first, because a function may have moved to another library.
  for (const auto& library : old.library_codes_) {
    if (lacks(library_codes_, library)) commands.push_back({"FUNCTION", "DELETE", library.first});
  }
  for (const auto& library : library_codes_) {
    if (!lacks(old.library_codes_, library)) continue;
    commands.push_back(
        {"FUNCTION", "LOAD", "REPLACE", library.second, library_functions_.at(library.first)});
  }
  commands.push_back({"RAFT.SHARD", "ADOPTED", std::to_string(version_),
                      std::to_string(definitions_version_), definitions_settled_ ? "1" : "0"});
  return commands;
}

std::optional<std::string> reply_if_unchanged(const StateMachine& state, const CommandSpec& spec,
                                              Args args) {
  const LibrarySet& libraries = state.libraries();
  if (spec.scripting == Scripting::kLoadLibrary) {
    const bool well_formed =
        args.size() == 3 || (args.size() == 4 && same_word(args[2], "replace"));
    if (!well_formed || !has_library(libraries, args.back())) return std::nullopt;
    const std::string name = lua::read_library_head(args.back())->name;
    return fmt::format("${}\r\n{}\r\n", name.size(), name);
  }
  const bool unchanged =
      (spec.scripting == Scripting::kDeleteLibrary && libraries.find(args[2]) == nullptr) ||
      (spec.scripting == Scripting::kRestoreLibraries && has_restored_libraries(libraries, args)) ||
      (spec.operation == StateOperation::kChangeSettings && has_settings(state.settings(), args));
  return unchanged ? std::optional<std::string>("+OK\r\n") : std::nullopt;
}

}  // namespace raftkv::server
