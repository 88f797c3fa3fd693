// The offline work of raftkv-cli backup list and raftkv-cli restore. It is in raftkv-server because
// it needs the state machine; the CLI runs that binary. Both functions print their result or error,
// and return the exit code of the CLI.
#pragma once

#include <cstdint>
#include <string>

namespace raftkv::server {

struct RestoreArguments {
  std::string from;  // a backup location, one archive in it, or a data directory
  std::string out;
  // At most one of these two. With neither, the newest state is restored.
  std::string until;  // see parse_time()
  uint64_t before_index = 0;
  uint32_t shard = 0;       // the only one to restore; 0: all
  std::string slots;        // with `shard`: the slots that it owns now; empty: those in its archive
  std::string cluster_id;   // empty: the only one that the archives or the time allow
  bool only_plans = false;  // prints the plan for the whole cluster, and writes no file
  bool json = false;
};

int run_restore(const RestoreArguments& call);
int run_list_backup(const std::string& from, uint32_t shard, bool json);

}  // namespace raftkv::server
