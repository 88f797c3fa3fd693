# Consensus without I/O, clocks or threads. Includes no other folder.
raftkv_module(raft DIRS . LINK PkgConfig::xxhash)
