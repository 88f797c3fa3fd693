// Describes a command's arguments for COMMAND DOCS, from which redis-cli builds its hints:
//
//   arg::key("key").multiple()                   key [key ...]
//   arg::integer("seconds", "EX").optional()     [EX seconds]
//   arg::token("nx", "NX")                       NX
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <utility>

namespace raftkv::server {

enum class ArgType : uint8_t {
  kKey,
  kString,
  kInteger,
  kDouble,
  kUnixTime,
  kPattern,
  kPureToken,
  kOneOf,
  kBlock
};

// The type's name in the reply of COMMAND DOCS.
constexpr std::string_view arg_type_name(ArgType type) {
  switch (type) {
    case ArgType::kKey:
      return "key";
    case ArgType::kString:
      return "string";
    case ArgType::kInteger:
      return "integer";
    case ArgType::kDouble:
      return "double";
    case ArgType::kUnixTime:
      return "unix-time";
    case ArgType::kPattern:
      return "pattern";
    case ArgType::kPureToken:
      return "pure-token";
    case ArgType::kOneOf:
      return "oneof";
    case ArgType::kBlock:
      return "block";
  }
  std::unreachable();
}

struct ArgDoc {
  enum : uint32_t { kOptional = 1, kMultiple = 2, kMultipleToken = 4 };

  constexpr ArgDoc optional() const { return with(kOptional); }
  constexpr ArgDoc multiple() const { return with(kMultiple); }
  // The token is repeated before each of the multiple values.
  constexpr ArgDoc multiple_token() const { return with(kMultipleToken); }

  const char* name;
  ArgType type;
  const char* token = nullptr;  // the keyword before the value, such as "EX"
  uint32_t flags = 0;
  std::span<const ArgDoc> children = {};  // of kOneOf and kBlock

 private:
  constexpr ArgDoc with(uint32_t flag) const { return {name, type, token, flags | flag, children}; }
};

namespace arg {

constexpr ArgDoc key(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kKey, .token = keyword};
}

constexpr ArgDoc string(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kString, .token = keyword};
}

constexpr ArgDoc integer(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kInteger, .token = keyword};
}

constexpr ArgDoc real(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kDouble, .token = keyword};
}

constexpr ArgDoc unix_time(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kUnixTime, .token = keyword};
}

constexpr ArgDoc pattern(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kPattern, .token = keyword};
}

constexpr ArgDoc token(const char* name, const char* keyword) {
  return {.name = name, .type = ArgType::kPureToken, .token = keyword};
}

constexpr ArgDoc one_of(const char* name, std::span<const ArgDoc> children,
                        const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kOneOf, .token = keyword, .children = children};
}

constexpr ArgDoc block(const char* name, std::span<const ArgDoc> children,
                       const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kBlock, .token = keyword, .children = children};
}

}  // namespace arg
}  // namespace raftkv::server
