# With this object a program has one more cluster version. raftkv-server-next is the server with it.
add_library(raftkv_next_release OBJECT support/next_release.cc)
target_link_libraries(raftkv_next_release PUBLIC raftkv_command)
raftkv_use_profile(raftkv_next_release plain)
add_executable(raftkv-server-next)
target_link_libraries(raftkv-server-next PRIVATE raftkv_next_release raftkv_main)
set_target_properties(raftkv-server-next PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
# next/ has both programs under their usual names, because raftkv-cli restore starts the server beside it.
add_executable(raftkv-cli-next ${CMAKE_SOURCE_DIR}/client/cli/cli_main.cc)
target_link_libraries(raftkv-cli-next PRIVATE raftkv_next_release raftkv_cli)
raftkv_use_profile(raftkv-cli-next json)
set_target_properties(raftkv-cli-next PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/next OUTPUT_NAME raftkv-cli)
file(MAKE_DIRECTORY ${CMAKE_BINARY_DIR}/next)
file(CREATE_LINK ../raftkv-server-next ${CMAKE_BINARY_DIR}/next/raftkv-server SYMBOLIC)

# A log and a store of snapshots in memory, which can crash and be damaged.
add_library(raftkv_memory_stores STATIC support/memory_log_store.cc support/snapshot_memory.cc)
target_link_libraries(raftkv_memory_stores PUBLIC raftkv_log raftkv_snapshot)
raftkv_use_profile(raftkv_memory_stores plain)
raftkv_unite(raftkv_memory_stores 2)

# The checker of histories: a library for the simulator, and a program for chaos runs.
raftkv_module(linearizability DIRS linearizability
  EXCLUDE "/linearizability/test/[^/]*$" "/linearizability/main\\.cc$"
  LINK absl::flat_hash_map fmt::fmt nlohmann_json::nlohmann_json PROFILE json)
add_executable(raftkv-check linearizability/main.cc)
target_link_libraries(raftkv-check PRIVATE raftkv_linearizability raftkv_cli)
raftkv_use_profile(raftkv-check json)
set_target_properties(raftkv-check PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
raftkv_test(linearizability/test PROGRAM linearizability_test ONE_THREAD LINK raftkv_linearizability LONG Performance.*)
add_test(NAME linearizability/empty_history COMMAND raftkv-check /dev/null)
set_tests_properties(linearizability/empty_history PROPERTIES LABELS ci PASS_REGULAR_EXPRESSION "holds no operation")

# tests/unit mirrors the source tree, with one program for each folder.
raftkv_test(unit/base ONE_THREAD LINK raftkv_base)
raftkv_test(unit/raft QUICK ONE_THREAD LINK raftkv_raft LONG RandomWorld.*)
raftkv_test(unit/resp QUICK ONE_THREAD LINK raftkv_resp)
raftkv_test(unit/storage/data LINK raftkv_data LONG SnapshotScanModel.* TableScan.*)
raftkv_test(unit/storage/disk LINK raftkv_snapshot)
raftkv_test(unit/storage/snapshot LINK raftkv_memory_stores)
raftkv_test(unit/server/command ONE_THREAD LINK raftkv_command)
raftkv_test(unit/server/lua LINK raftkv_lua)
raftkv_test(unit/server/replica LINK raftkv_replica raftkv_memory_stores)
raftkv_test(unit/server/restore ONE_THREAD LINK raftkv_restore)
raftkv_test(unit/server/session LINK raftkv_replica raftkv_memory_stores)
raftkv_test(unit/server/shard LINK raftkv_replica raftkv_memory_stores)
raftkv_test(unit/server/changes LINK raftkv_replica raftkv_memory_stores)
raftkv_test(unit/server/upgrade LINK raftkv_next_release raftkv_replica raftkv_memory_stores)
foreach(folder auth health http peer process recovery sentinel settings standalone)
  raftkv_test(unit/server/${folder} LINK raftkv_server raftkv_memory_stores)
endforeach()
raftkv_test(unit/server/net LINK raftkv_server raftkv_memory_stores
  TIMING *.AClientThatIsGoneIsGivenNoElement *.AStalledRequestDoesNotDelayEachLargeOne)

add_library(raftkv_fake_node OBJECT support/fake_node.cc)
target_link_libraries(raftkv_fake_node PUBLIC raftkv_client)
raftkv_use_profile(raftkv_fake_node test)
raftkv_test(unit/client LINK raftkv_fake_node
  TIMING *Deadline* ClusterClientDeadNodes.* ClusterClientUnknown.*ThatNobody* *.AShardThatHangs*)
raftkv_test(unit/client/cli LINK raftkv_fake_node raftkv_cli
  TIMING CliBench.*Latencies* CliBench.Stops* CliBench.GivesUp* CliStatusHealth.NodesThatHang* SlowSave.*)
raftkv_test(unit/client/shards PROGRAM mover_test ONE_THREAD LINK raftkv_mover)
raftkv_test(unit/client/proxy PROGRAM sidecar_test ONE_THREAD LINK raftkv_proxy_core raftkv_replica raftkv_memory_stores
  LONG Sidecar.ACutAtAnyByte*)
raftkv_test(unit/client/migrate ONE_THREAD LINK raftkv_tools)

raftkv_test(formats ONE_THREAD LINK raftkv_server raftkv_memory_stores)
foreach(program formats_test net_test)
  if(TARGET ${program})
    target_compile_definitions(${program} PRIVATE RAFTKV_FIXTURES="${CMAKE_CURRENT_SOURCE_DIR}/fixtures")
  endif()
endforeach()
raftkv_test(log_store QUICK LINK raftkv_memory_stores
  CI DamagedRocks.* Salvage.* RocksSteps.AKill* LONG RocksSteps.ACrash* TornWrites.AnySet*)
raftkv_test(crash_points LINK raftkv_server raftkv_memory_stores LONG Steps/Log*/IoError Steps/*/NoSpace)

# The simulator: a test with fixed and daily seeds, and a tool that runs any number of seeds.
file(GLOB sim_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/sim/*.cc)
# The book of peers by itself, without the sockets of the library that it belongs to.
set(peer ${CMAKE_SOURCE_DIR}/server/peer)
file(GLOB cluster CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/server/cluster/*.cc)
add_library(raftkv_sim_book STATIC ${peer}/peer_registry.cc ${peer}/hello.cc ${peer}/tagged_fields.cc
  ${peer}/founding.cc ${cluster})
target_link_libraries(raftkv_sim_book PUBLIC raftkv_replica raftkv_log glog::glog)
raftkv_use_profile(raftkv_sim_book plain)
raftkv_unite(raftkv_sim_book 5)
file(GLOB sim_changes_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/sim/changes/*.cc)
add_library(raftkv_sim STATIC ${sim_sources} ${sim_changes_sources})
target_link_libraries(raftkv_sim PUBLIC raftkv_sim_book raftkv_replica raftkv_memory_stores raftkv_linearizability)
raftkv_use_profile(raftkv_sim plain)
raftkv_unite(raftkv_sim 15)
file(GLOB sim_shards_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/sim/shards/*.cc)
add_library(raftkv_sim_shards STATIC ${sim_shards_sources})
target_link_libraries(raftkv_sim_shards PUBLIC raftkv_sim raftkv_mover)
raftkv_use_profile(raftkv_sim_shards plain)
raftkv_unite(raftkv_sim_shards 15)
raftkv_test(sim/test QUICK PROGRAM sim_test LINK raftkv_next_release raftkv_sim_shards
  CI ClusterSim.AQuorumServes* ClusterSim.AScript* NamedSim.UnderFaults* ShardSim.SlotsMove* ChangeSim.EachChange*
  LONG ClusterSim.NothingIsLost* ClusterSim.TodaysSeeds* ShardSim.Many* ChangeSim.Many*)
raftkv_module(sim_proxy DIRS sim/proxy LINK raftkv_sim raftkv_proxy_core)
add_executable(raftkv-sim sim/tool/sim_main.cc)
target_link_libraries(raftkv-sim PRIVATE raftkv_next_release raftkv_sim_shards raftkv_sim_proxy)
raftkv_use_profile(raftkv-sim plain)
set_target_properties(raftkv-sim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
add_test(NAME sim/proxy COMMAND raftkv-sim --proxy --seeds 40 --jobs 1)
set_tests_properties(sim/proxy PROPERTIES LABELS quick)

# The archiver and the verifier in a simulated cluster and store.
raftkv_module(sim_backup DIRS sim/backup EXCLUDE "/test/[^/]*$" LINK raftkv_backup raftkv_restore PROFILE json)
raftkv_test(sim/backup/test PROGRAM backup_sim_test ONE_THREAD LINK raftkv_sim_backup)

# Uses jemalloc like the server, because it also measures.
add_executable(rdb_tool support/rdb_tool.cc)
target_link_libraries(rdb_tool PRIVATE raftkv_snapshot)
raftkv_use_profile(rdb_tool plain)
if(NOT RAFTKV_SANITIZE)
  target_link_libraries(rdb_tool PRIVATE PkgConfig::jemalloc)
endif()
set_target_properties(rdb_tool PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

# Not built by default: cmake --build build --target data_bench
add_subdirectory(bench EXCLUDE_FROM_ALL)
add_subdirectory(chaos)
add_subdirectory(fuzz)

# The programs that the Python tests start.
add_custom_target(cluster_programs)
add_dependencies(cluster_programs raftkv-server raftkv-cli chaos_clock chaos_disk chaos_proxy chaos_read chaos_redirect)
add_dependencies(quick_tests cluster_programs raftkv-sim)
add_custom_target(python_test_programs)
add_dependencies(python_test_programs cluster_programs raftkv-server-next raftkv-cli-next raftkv-check rdb_tool
  chaos_client chaos_router)
