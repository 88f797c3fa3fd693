#include "tests/sim/workload.h"

namespace raftkv::sim {

Words in_script(Words command) {
  command.insert(command.begin(), {"EVAL", "return redis.call(unpack(ARGV))", "0"});
  return command;
}

Step open_lasting_session(int64_t& session) {
  return {.args = {"RAFT.SESSION", "OPEN", "TTL", "315360000"},
          .replied = [&session](const Reply& reply) -> std::string {
            session = reply.integer;
            return session > 0 ? "" : "a session without a number";
          }};
}

}  // namespace raftkv::sim
