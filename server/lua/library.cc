#include "server/lua/library.h"

#include <algorithm>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/ascii.h"
#include "resp/inline_request.h"
#include "server/lua/context.h"

namespace raftkv::lua {

namespace {

std::unexpected<Error> library_header_error(std::string_view text) {
  return std::unexpected<Error>("ERR " + std::string(text));
}

}  // namespace

// Compiles the code as a function inside of a scope with a local `server`, and does not run it. The
// function then has an upvalue exactly if the code refers to the global.
bool uses_valkey_name(std::string_view code) {
  const auto head = read_library_head(code);
  if (!head || !code.contains("server")) return false;
  const std::string chunk =
      "local server return function(...) " + std::string(code.substr(head->bytes)) + "\nend";
  const std::unique_ptr<lua_State, decltype(&lua_close)> lua(luaL_newstate(), lua_close);
  return lua != nullptr && luaL_loadbuffer(lua.get(), chunk.data(), chunk.size(), "library") == 0 &&
         lua_pcall(lua.get(), 0, 1, 0) == 0 && lua_getupvalue(lua.get(), -1, 1) != nullptr;
}

bool is_library_name(std::string_view name) {
  const auto fits = [](char c) {
    return (ascii_lower(c) >= 'a' && ascii_lower(c) <= 'z') || (c >= '0' && c <= '9') || c == '_';
  };
  return !name.empty() && std::ranges::all_of(name, fits);
}

// The order of the checks is Redis's.
Result<LibraryHead> read_library_head(std::string_view code) {
  constexpr std::string_view kBegin = "#!";
  constexpr std::string_view kName = "name=";
  if (!code.starts_with(kBegin)) return library_header_error("Missing library metadata");
  const size_t end = code.find_first_of(std::string_view("\n\0", 2));
  std::vector<std::string_view> parts;
  std::string storage;
  if (end == std::string_view::npos || code[end] != '\n' ||
      !resp::split_inline(code.substr(0, end), parts, storage)) {
    return library_header_error("Invalid library metadata");
  }
  std::optional<std::string> name;
  for (const std::string_view part : std::span(parts).subspan(1)) {
    if (lower_word(part.substr(0, kName.size())) != kName) {
      return library_header_error("Invalid metadata value given: " + std::string(part));
    }
    if (name)
      return library_header_error("Invalid metadata value, name argument was given multiple times");
    name = part.substr(kName.size());
  }
  if (!name) return library_header_error("Library name was not given");
  if (!is_library_name(*name)) return std::unexpected(std::string(kBadLibraryName));
  const std::string_view engine = parts[0].substr(kBegin.size());
  if (lower_word(engine) != "lua")
    return library_header_error("Engine '" + std::string(engine) + "' not found");
  return LibraryHead{.name = std::move(*name), .bytes = end};
}

}  // namespace raftkv::lua
