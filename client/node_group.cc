#include "client/node_group.h"

#include <algorithm>

#include "client/error_class.h"

namespace raftkv::client {
namespace {

// The limit for node addresses learned from redirects. Without it, a faulty node could fill the
// memory.
constexpr size_t kLearnedNodesMax = 32;
constexpr std::chrono::milliseconds kCloseTimeout{50};

}  // namespace

NodeGroup::~NodeGroup() {
  if (!session.is_open() || !leader) return;
  const auto known = connections.find(leader->to_string());
  if (known == connections.end() || !known->second.usable()) return;
  // If this does not arrive, the session expires after its TTL.
  known->second.append(OnceSession::close_command(session.id()));
  static_cast<void>(known->second.flush(Clock::now() + kCloseTimeout));
}

void NodeGroup::set_nodes(std::vector<Address> nodes) {
  nodes_ = std::move(nodes);
  given_nodes_ = nodes_.size();
}

void NodeGroup::close_unlisted_connections() {
  std::erase_if(connections, [this](const auto& named) {
    const auto address = parse_address(named.first);
    return address && !lists(*address) && leader != *address;
  });
}

bool NodeGroup::lists(const Address& address) const {
  return std::ranges::contains(nodes_, address);
}

Address NodeGroup::next_target() {
  if (leader) return *leader;
  return nodes_[next_node_++ % nodes_.size()];
}

void NodeGroup::follow_redirect(const std::string& refusal, const Address& from) {
  ++failed_attempts;
  leader.reset();
  const ErrorClass error_class = classify_error(refusal);
  if (error_class == ErrorClass::kNoSession || error_class == ErrorClass::kWrongShard)
    leader = from;
  if (error_class != ErrorClass::kMoved) return;
  leader = moved_to(refusal, from);
  if (!leader || lists(*leader)) return;
  if (nodes_.size() == given_nodes_ + kLearnedNodesMax) {
    const auto oldest = nodes_.begin() + static_cast<std::ptrdiff_t>(given_nodes_);
    connections.erase(oldest->to_string());
    nodes_.erase(oldest);
  }
  nodes_.push_back(*leader);
}

void NodeGroup::drop_connection(const Address& address) {
  ++failed_attempts;
  connections.erase(address.to_string());
  if (leader == address) leader.reset();
}

}  // namespace raftkv::client
