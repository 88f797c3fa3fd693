// Parses the source of a function library (FUNCTION LOAD): its first line names it ("#!lua
// name=mylib"), and the rest registers functions when it runs.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"

namespace raftkv::lua {

// In the order in which FUNCTION LIST names them; the flag at index i is bit i.
inline constexpr std::array<std::string_view, 5> kFunctionFlags = {
    "no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"};
inline constexpr uint32_t kNoWrites = 1;
inline constexpr uint32_t kAllowOom = 2;
inline constexpr uint32_t kNoCluster = 8;
inline constexpr uint32_t kAllowCrossSlotKeys = 16;

// A function, as its library has registered it.
struct Function {
  std::string name;
  std::optional<std::string> description{};
  uint32_t flags = 0;

  friend bool operator==(const Function&, const Function&) = default;
};
// The keys are the names in lower case, because calls ignore case.
using Functions = std::map<std::string, Function, std::less<>>;

// Limits for one library: the number of its functions, and the bytes of their names and
// descriptions.
inline constexpr size_t kFunctionsMax = 1000;
inline constexpr size_t kFunctionTextMax = size_t{256} << 10;

struct LibraryHead {
  std::string name;
  // The length of the first line, without its newline, so that the rest keeps its line numbers.
  size_t bytes = 0;
};
// Parses a library's first line ("#!lua name=mylib"). The error is the reply for the client.
Result<LibraryHead> read_library_head(std::string_view code);

// True if the library refers to the global `server`, Valkey's name for `redis`. Any thread.
bool uses_valkey_name(std::string_view code);

// True if this is a valid name for a library or a function.
bool is_library_name(std::string_view name);
inline constexpr char kBadLibraryName[] =
    "ERR Library names can only contain letters, numbers, or underscores(_) and must be at least "
    "one character long";

}  // namespace raftkv::lua
