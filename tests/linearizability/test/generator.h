// Random histories of a linearizable store, and histories with small errors.
#pragma once

#include <cstdint>
#include <random>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

namespace raftkv::linearizability {

using Json = nlohmann::json;

struct GeneratorOptions {
  uint64_t seed = 1;
  int clients = 3;
  int operations = 7;
  int keys = 1;
  std::vector<std::string> ops = {"set", "get"};  // an operation that is named twice is more likely
  int values = 3;          // number of different values; 0: each write has a value of its own
  double unknown = 0;      // share of operations whose result the client never learned
  double failed = 0;       // share of operations that failed
  bool sequential = true;  // a client has one operation open at a time
};

// The lines of a history file, in the order in which the operations ended.
std::vector<Json> generate(const GeneratorOptions& options);

// Changes one reply or one time of one operation. The history may still be linearizable afterwards.
std::vector<Json> with_a_lie(std::vector<Json> lines, std::mt19937_64& random);

// Tries all orders of the operations, and returns whether one of them explains all replies.
bool brute_force_linearizable(const std::vector<Json>& lines);

std::string text_of(const std::vector<Json>& lines);

}  // namespace raftkv::linearizability
