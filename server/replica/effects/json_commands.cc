#include "server/replica/effects/json_commands.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

namespace raftkv::server {
namespace {

using JsonChange = data::json::Patch::Change;

// With these, the deepest path stays below Valkey's limit of 128 KiB.
constexpr size_t kPortableNameBytesMax = 1000;

// The modules do not agree on escapes in a path, nor on the empty name.
bool is_portable_name(std::string_view quoted) {
  return quoted != "\"\"" && quoted.size() <= kPortableNameBytesMax && !quoted.contains('\\');
}

// Valkey reads the name of a new member as a JSON Pointer: "a/b" becomes two levels.
bool is_portable_new_name(std::string_view quoted) {
  return is_portable_name(quoted) && quoted.find_first_of("/~") == quoted.npos;
}

bool has_portable_names(const JsonChange& change) {
  return is_portable_name(change.name) &&
         std::ranges::all_of(change.inserted, is_portable_new_name, &data::json::Value::name) &&
         std::ranges::all_of(change.children | std::views::values, has_portable_names);
}

void append_insertion(std::vector<JsonCommand>& commands, const std::string& path,
                      const JsonChange& array) {
  const bool appends = array.insert_at == data::json::Patch::kEnd;
  JsonCommand command{appends ? "JSON.ARRAPPEND" : "JSON.ARRINSERT", {path}};
  if (!appends) command.arguments.push_back(std::to_string(array.insert_at));
  for (const data::json::Value& element : array.inserted)
    command.arguments.push_back(element.text());
  commands.push_back(std::move(command));
}

// The order keeps the indexes of the patch valid. It also adds members before it removes others,
// because Redis deletes a key whose root JSON.DEL leaves empty.
void append_change(std::vector<JsonCommand>& commands, const std::string& path,
                   const JsonChange& change) {
  if (change.erased) return commands.push_back({"JSON.DEL", {path}});
  if (!change.replacement.empty())
    return commands.push_back({"JSON.SET", {path, std::string(change.replacement)}});
  const bool adds_elements = !change.inserted.empty() && change.inserted.front().name().empty();
  if (!adds_elements) {
    for (const data::json::Value& member : change.inserted)
      commands.push_back({"JSON.SET", {fmt::format("{}[{}]", path, member.name()), member.text()}});
  }
  for (const auto& [index, child] : std::views::reverse(change.children)) {
    const std::string step = child.name.empty() ? std::to_string(index) : child.name;
    append_change(commands, fmt::format("{}[{}]", path, step), child);
  }
  if (adds_elements) append_insertion(commands, path, change);
  if (change.trims()) {
    commands.push_back(
        {"JSON.ARRTRIM",
         {path, std::to_string(change.keep_begin), std::to_string(change.keep_end - 1)}});
  }
}

}  // namespace

void append_json_commands(std::vector<JsonCommand>& commands, const data::Json& document,
                          const data::json::Patch* patch) {
  const data::json::Value root = document.root();
  if (patch != nullptr && data::json::Children(root) && has_portable_names(patch->root()))
    return append_change(commands, "$", patch->root());
  commands.push_back({"JSON.SET", {"$", root.text()}});
}

}  // namespace raftkv::server
