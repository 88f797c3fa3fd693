# Consensus without I/O, clocks or threads. Of the other folders it includes only base/.
raftkv_module(raft DIRS . LINK PkgConfig::xxhash)
