raftkv_test(raft_test ONE_THREAD DIRS unit/raft LINK raftkv_raft LABELS unit)
raftkv_test(resp_test ONE_THREAD DIRS unit/resp LINK raftkv_resp LABELS unit)
raftkv_test(data_test DIRS unit/data LINK raftkv_data LABELS unit)
raftkv_test(disk_test DIRS unit/disk LINK raftkv_snapshot LABELS unit)
raftkv_test(snapshot_test DIRS unit/snapshot LINK raftkv_snapshot LABELS unit)
raftkv_test(command_test ONE_THREAD DIRS unit/command LINK raftkv_command LABELS unit)
raftkv_test(script_test ONE_THREAD DIRS unit/script LINK raftkv_script LABELS unit)
raftkv_test(server_test DIRS unit/server LINK raftkv_server LABELS unit)
raftkv_test(check_test ONE_THREAD DIRS unit/check LINK raftkv_check LABELS unit
  HEADERS <nlohmann/json.hpp>)
raftkv_test(client_test DIRS unit/client LINK raftkv_client LABELS unit
  HEADERS <nlohmann/json.hpp>)
raftkv_test(contract_test DIRS contract LINK raftkv_log LABELS contract
  HEADERS <rocksdb/db.h> <rocksdb/env.h>)
raftkv_test(steps_test DIRS steps LINK raftkv_server LABELS contract)

# The simulator: a test with fixed and daily seeds, and a tool that runs any number of seeds.
file(GLOB sim_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/sim/*.cc)
# The book of peers by itself, without the sockets of the library that it belongs to.
set(peer ${CMAKE_SOURCE_DIR}/server/peer)
add_library(raftkv_sim_book STATIC ${peer}/peer_book.cc ${peer}/hello.cc ${peer}/tagged_fields.cc)
target_link_libraries(raftkv_sim_book PUBLIC raftkv_command PkgConfig::glog)
raftkv_unite(raftkv_sim_book 3)
add_library(raftkv_sim STATIC ${sim_sources})
target_link_libraries(raftkv_sim PUBLIC raftkv_sim_book raftkv_replica raftkv_log raftkv_check)
raftkv_precompile(raftkv_sim ${RAFTKV_COMMON_HEADERS} <fmt/format.h>)
raftkv_unite(raftkv_sim 10)
raftkv_test(sim_test DIRS sim/test LINK raftkv_sim LABELS sim)
add_executable(raftkv-sim sim/tool/sim_main.cc)
target_link_libraries(raftkv-sim PRIVATE raftkv_sim)
set_target_properties(raftkv-sim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

# Uses jemalloc like the server, because it also measures.
add_executable(rdb_tool support/rdb_tool.cc)
target_link_libraries(rdb_tool PRIVATE raftkv_snapshot)
if(NOT RAFTKV_SANITIZE)
  target_link_libraries(rdb_tool PRIVATE PkgConfig::jemalloc)
endif()
set_target_properties(rdb_tool PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})

# Not built by default: cmake --build build --target data_bench
add_subdirectory(bench EXCLUDE_FROM_ALL)
add_subdirectory(chaos)
add_subdirectory(fuzz)
add_subdirectory(integration)
add_subdirectory(structure)
