# raftkv-cli talks to the server through hiredis. Of the server's code it uses only that for RDB files, DUMP
# payloads, archives and the requests of a replication stream.
raftkv_module(client DIRS . EXCLUDE "/cli_main\\.cc$"
  LINK raftkv_base raftkv_archive raftkv_resp raftkv_tls PkgConfig::hiredis fmt::fmt nlohmann_json::nlohmann_json
  Threads::Threads PROFILE json UNIT 22)

target_compile_definitions(raftkv_client PRIVATE RAFTKV_VERSION="${PROJECT_VERSION}")

add_executable(raftkv-cli cli/cli_main.cc)
target_link_libraries(raftkv-cli PRIVATE raftkv_client)
raftkv_use_profile(raftkv-cli json)
set_target_properties(raftkv-cli PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
