#include "storage/data/cluster_version.h"

namespace raftkv::data {

[[gnu::weak]] uint32_t newest_cluster_version() {
  return 5;
}

}  // namespace raftkv::data
