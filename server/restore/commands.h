// The offline work of raftkv-cli backup list and raftkv-cli restore. It is in raftkv-server because
// it needs the state machine; the CLI runs that binary.
#pragma once

#include "storage/archive/restore_job.h"

namespace raftkv::server {

// Prints the result or the error, and returns the exit code of the CLI.
int run_restore_job(const storage::RestoreJob& job);

}  // namespace raftkv::server
