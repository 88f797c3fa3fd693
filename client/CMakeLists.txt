# The cluster client talks to the server through hiredis. Of the server's code, the tools use only that for RDB files,
# DUMP payloads, archives and the requests of a replication stream.
raftkv_module(client DIRS . EXCLUDE "/\\./[^/]+/"
  LINK raftkv_base raftkv_tls PkgConfig::hiredis fmt::fmt nlohmann_json::nlohmann_json Threads::Threads PROFILE json)
raftkv_module(admin DIRS admin LINK raftkv_client PROFILE json COLD)
raftkv_module(transfer DIRS transfer LINK raftkv_admin raftkv_archive raftkv_resp PROFILE json)
# The simulations link these two, too.
raftkv_module(mover DIRS shards/core LINK raftkv_base fmt::fmt)
raftkv_module(backup DIRS backup LINK raftkv_transfer PROFILE json COLD)
raftkv_module(tools DIRS bench changes import migrate shards EXCLUDE "/shards/core/"
  LINK raftkv_backup raftkv_mover PROFILE json)
raftkv_module(proxy_core DIRS proxy/core LINK raftkv_resp fmt::fmt)
raftkv_module(sidecar DIRS proxy EXCLUDE "/proxy/core/" LINK raftkv_proxy_core raftkv_client PkgConfig::libuv)
raftkv_module(cli DIRS cli EXCLUDE "/cli_main\\.cc$" LINK raftkv_tools raftkv_sidecar PROFILE json COLD)
target_compile_definitions(raftkv_cli PRIVATE RAFTKV_VERSION="${PROJECT_VERSION}")

add_executable(raftkv-cli cli/cli_main.cc)
# Optimized libraries come first: see RAFTKV_COLD_MODULES.
target_link_libraries(raftkv-cli PRIVATE raftkv_sidecar raftkv_proxy_core
  raftkv_tools raftkv_transfer raftkv_client raftkv_archive raftkv_snapshot
  raftkv_data raftkv_disk raftkv_resp raftkv_tls raftkv_base raftkv_cli)
raftkv_use_profile(raftkv-cli json)
set_target_properties(raftkv-cli PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
