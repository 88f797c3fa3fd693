// A set of strings that finds all prefixes of a key in one pass over the key: a radix tree.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace raftkv::server {

class PrefixTree {
 public:
  void add(std::string_view prefix);
  // The set must have `prefix`.
  void remove(std::string_view prefix);
  // The lengths of the strings with which `key` begins, in ascending order.
  std::vector<size_t> matching_prefix_lengths(std::string_view key) const;

 private:
  // Each node but the root is the end of a string, or has several children.
  struct Node {
    std::string label{};  // the bytes between the parent and this node
    bool is_end = false;
    std::map<char, std::unique_ptr<Node>> children{};  // by the first byte of their labels
  };

  void merge_with_only_child(Node& node);

  Node root_;
};

}  // namespace raftkv::server
