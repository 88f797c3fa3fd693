# What a node stores. tests/structure says which other folders may be included here.
raftkv_module(data DIRS data LINK raftkv_base PkgConfig::xxhash absl::btree fmt::fmt PROFILE hot)
target_link_libraries(raftkv_data PRIVATE Boost::headers)
# Keeps the headers of Boost away from the other files.
set_source_files_properties(data/json/parser.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
raftkv_module(disk DIRS disk LINK fmt::fmt Threads::Threads)
raftkv_module(archive DIRS archive LINK raftkv_snapshot)
raftkv_module(log DIRS log
  LINK raftkv_disk raftkv_raft PkgConfig::rocksdb PkgConfig::isal PkgConfig::xxhash fmt::fmt Threads::Threads)
target_link_libraries(raftkv_log PRIVATE glog::glog)
raftkv_module(snapshot DIRS snapshot
  LINK raftkv_data raftkv_disk raftkv_raft PkgConfig::isal PkgConfig::lzf fmt::fmt Threads::Threads)
