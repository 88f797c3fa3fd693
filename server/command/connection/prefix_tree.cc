#include "server/command/connection/prefix_tree.h"

#include <algorithm>
#include <utility>

namespace raftkv::server {

void PrefixTree::add(std::string_view prefix) {
  Node* node = &root_;
  while (!prefix.empty()) {
    std::unique_ptr<Node>& child = node->children[prefix.front()];
    if (child == nullptr) child = std::make_unique<Node>(Node{.label = std::string(prefix)});
    const auto common =
        static_cast<size_t>(std::ranges::mismatch(prefix, child->label).in1 - prefix.begin());
    if (common < child->label.size()) {
      auto fork = std::make_unique<Node>(Node{.label = child->label.substr(0, common)});
      child->label.erase(0, common);
      fork->children[child->label.front()].swap(child);
      child = std::move(fork);
    }
    prefix.remove_prefix(common);
    node = child.get();
  }
  node->is_end = true;
}

void PrefixTree::remove(std::string_view prefix) {
  Node* parent = nullptr;
  Node* node = &root_;
  while (!prefix.empty()) {
    parent = std::exchange(node, node->children.at(prefix.front()).get());
    prefix.remove_prefix(node->label.size());
  }
  node->is_end = false;
  if (parent != nullptr && node->children.empty()) {
    parent->children.erase(parent->children.find(node->label.front()));
    node = parent;
  }
  merge_with_only_child(*node);
}

void PrefixTree::merge_with_only_child(Node& node) {
  if (&node == &root_ || node.is_end || node.children.size() != 1) return;
  const std::unique_ptr<Node> child = std::move(node.children.begin()->second);
  child->label.insert(0, node.label);
  node = std::move(*child);
}

std::vector<size_t> PrefixTree::matching_prefix_lengths(std::string_view key) const {
  std::vector<size_t> lengths;
  size_t length = 0;
  for (const Node* node = &root_; key.substr(length).starts_with(node->label);) {
    length += node->label.size();
    if (node->is_end) lengths.push_back(length);
    if (length == key.size()) break;
    const auto child = node->children.find(key[length]);
    if (child == node->children.end()) break;
    node = child->second.get();
  }
  return lengths;
}

}  // namespace raftkv::server
