// Numbers about the scripts and functions that a node keeps, for INFO and FUNCTION STATS.
#pragma once

#include <cstddef>

namespace raftkv::server {

struct ScriptFacts {
  size_t scripts = 0;
  size_t libraries = 0;
  size_t functions = 0;
  size_t bytes = 0;  // of all of them
};

// A host that runs scripts implements this, too.
class ScriptFactsSource {
 public:
  virtual ~ScriptFactsSource() = default;
  virtual ScriptFacts script_facts() const = 0;
};

}  // namespace raftkv::server
