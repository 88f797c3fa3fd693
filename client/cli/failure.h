// How the commands of raftkv-cli report a Error.
#pragma once

#include <string_view>

#include "client/cli/cli.h"

namespace raftkv::client {

// Prints the error as text or JSON and returns the exit code. `unknown_advice` is appended if the
// outcome is unknown: "the increment may or may not have been done".
int report_failure(const Console& console, bool json, std::string_view command, const Error& error,
                   std::string_view unknown_advice);

}  // namespace raftkv::client
