// The simplest possible store, with which the checker is compared. It does not use the checker's
// own implementation of the commands.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

#include <nlohmann/json.hpp>

namespace raftkv::linearizability {

class ModelStore {
 public:
  using Json = nlohmann::json;

  // Executes the command of a history's line (get, set, ..., txn). Returns the line with the reply,
  // or nothing if the command would be refused.
  std::optional<Json> execute(const Json& line);

  bool operator==(const ModelStore&) const = default;
  bool operator<(const ModelStore& other) const { return keys_ < other.keys_; }

 private:
  using Scores = std::map<std::string, int>;
  using Value = std::variant<std::string, std::vector<std::string>, std::set<std::string>, Scores>;

  std::optional<Json> execute_on_sorted_set(Json line);

  std::map<std::string, Value> keys_;
};

}  // namespace raftkv::linearizability
