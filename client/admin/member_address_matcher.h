// Finds the member at an address, even if the user writes the address differently than the cluster:
// "localhost" for 127.0.0.1, or a host name for its IP address.
#pragma once

#include <map>
#include <set>
#include <string>

#include "client/address.h"
#include "client/admin/members_view.h"

namespace raftkv::client {

class MemberAddressMatcher {
 public:
  // Null if no member fits, or more than one. May block while the system's resolver looks up a host
  // name, which happens once for each name.
  const MemberView* find(const MembersView& view, const Address& address);

 private:
  struct ResolvedHost {
    std::set<std::string> ips;  // the IP addresses of the host
    bool is_local = false;      // one of them belongs to this machine
  };
  const ResolvedHost& resolve_host(const std::string& host);

  std::map<std::string, ResolvedHost> hosts_;  // by host
};

}  // namespace raftkv::client
