// The filters of CLIENT LIST and CLIENT KILL, as in Valkey 9.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/error.h"
#include "server/command/core/host.h"

namespace raftkv::server {

class ClientFilter {
 public:
  // CLIENT LIST or CLIENT KILL. They differ in the default of SKIPME, and in the errors for IDs.
  enum class Purpose : uint8_t { kList, kKill };
  using Test = std::function<bool(const ClientState&)>;

  // `words` are names of filters with their values, and must outlive the result. If a filter is
  // given again the last value counts, but IDs add up. The error is Redis's or Valkey's.
  static Result<ClientFilter> parse(const LocalContext& context, Args words, Purpose purpose);

  // Returns the clients that pass all filters: in the order of the ID filter, or else by id. The
  // time is linear in the number of clients, however many arguments the command had.
  std::vector<const ClientState*> select(const ClientRegistry& clients) const;

 private:
  using Ids = std::unordered_map<uint64_t, size_t>;  // client id -> position in the ID filter

  std::map<std::string, Test> predicates_;  // by the name of the filter
  Ids ids_;
  Ids excluded_ids_;
};

}  // namespace raftkv::server
