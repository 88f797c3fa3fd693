// The function libraries at one moment. A copy costs little, because it shares the libraries.
//
// Its content depends only on the earlier calls, so all replicas agree.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/lua/library.h"

namespace raftkv::server {

// One library of FUNCTION LOAD. Immutable.
struct Library {
  std::string name;
  std::string code;  // with its first line
  lua::Functions functions;
  size_t head_bytes = 0;  // of the first line, which is not Lua
  std::string sha;        // of the code: the interpreter's name for it

  std::string_view body() const { return std::string_view(code).substr(head_bytes); }
  size_t bytes() const;  // its approximate size in memory
};
using LibraryRef = std::shared_ptr<const Library>;
LibraryRef make_library(lua::LibraryHead head, std::string_view code, lua::Functions functions);

class LibrarySet {
 public:
  // Limits for all function libraries together: FUNCTION LIST and DUMP copy them all.
  static constexpr size_t kCountMax = 1000;
  static constexpr size_t kBytesMax = size_t{16} << 20;
  using Libraries = std::map<std::string, LibraryRef, std::less<>>;  // by name

  // Returns the library with this name, or null.
  LibraryRef find(std::string_view name) const;
  struct Callee {
    LibraryRef library;  // null: there is no such function
    const lua::Function* function = nullptr;
  };
  // Finds a function by its name, ignoring case.
  Callee find_function(std::string_view name) const;
  // The first function of `library` whose name is already taken by a function of another library;
  // null if there is none. An old library with the name of `library` does not count, because
  // `library` replaces it.
  const lua::Function* first_name_conflict(const Library& library) const;
  // True if the limits allow this library as well. It would replace one with the same name.
  bool has_room_for(const Library& library) const;

  void put(const LibraryRef& library);
  bool remove(std::string_view name);  // false if there is none
  void clear();

  const Libraries& all() const { return libraries_; }
  size_t functions_count() const { return functions_.size(); }
  size_t bytes() const { return bytes_; }

 private:
  Libraries libraries_;
  std::map<std::string, LibraryRef, std::less<>> functions_;  // by their names in lower case
  size_t bytes_ = 0;
};

}  // namespace raftkv::server
