# What a node stores. tests/structure says which other folders may be included here.
raftkv_module(data DIRS data data/pages data/type LINK PkgConfig::xxhash absl::btree fmt::fmt HEADERS <fmt/format.h>)
raftkv_module(disk DIRS disk LINK fmt::fmt Threads::Threads)
raftkv_module(log DIRS log log/rocksdb
  LINK raftkv_disk raftkv_raft PkgConfig::rocksdb PkgConfig::xxhash fmt::fmt Threads::Threads
  HEADERS <fmt/format.h> <filesystem> <rocksdb/db.h> <rocksdb/env.h>)
raftkv_module(snapshot DIRS snapshot snapshot/type
  LINK raftkv_data raftkv_disk raftkv_raft PkgConfig::isal PkgConfig::lzf fmt::fmt Threads::Threads
  HEADERS <fmt/format.h> <filesystem>)
