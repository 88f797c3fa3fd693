// Shows a violation as text, as JSON, or as an HTML page.
#pragma once

#include <string>
#include <vector>

#include "tests/linearizability/checker.h"

namespace raftkv::linearizability {

// A table of the operations of a violation. Times are relative to the first call.
std::string violation_text(const Violation& violation);
std::string violation_json(const Violation& violation);  // one object

// An HTML document that needs no other files: the verdict (`headline`) and, if there is a
// violation, its reason, a timeline with a lane for each client, and the table.
std::string html_page(const std::string& headline, const Violation* violation);

}  // namespace raftkv::linearizability
