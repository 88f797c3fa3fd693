// The offline work of raftkv-cli backup list and raftkv-cli restore. It is in raftkv-server because
// it needs the state machine; the CLI runs that binary.
#pragma once

#include "storage/archive/restore_job.h"

namespace raftkv::server {

// Takes an encoded RestoreJob. Prints the result or the error, and returns the CLI's exit code.
int run_restore_job(std::span<const std::string> arguments);

}  // namespace raftkv::server
