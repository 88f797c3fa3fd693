# The process. `session`, `replica` and `command` know neither libuv nor RocksDB, so that the simulator runs them.
raftkv_module(command DIRS command LINK raftkv_data raftkv_snapshot raftkv_resp PkgConfig::crypto fmt::fmt UNIT 30)
target_link_libraries(raftkv_command PRIVATE ${RE2_LIBRARY})
# GCC vectorizes these loops only at -O3.
set_source_files_properties(command/bitmap/combine.cc PROPERTIES
  COMPILE_OPTIONS $<$<AND:$<CONFIG:Release>,$<CXX_COMPILER_ID:GNU>>:-O3>)
raftkv_module(lua DIRS lua LINK raftkv_base raftkv_resp PkgConfig::crypto lua_libraries fmt::fmt)
raftkv_module(replica DIRS replica session LINK raftkv_command raftkv_lua raftkv_raft raftkv_snapshot absl::inlined_vector
  PROFILE hot)
raftkv_module(server DIRS auth cluster net peer process recovery standalone
  LINK raftkv_replica raftkv_log raftkv_archive raftkv_tls PkgConfig::libuv PkgConfig::crypto Boost::headers gflags glog::glog
  Threads::Threads)
raftkv_module(management DIRS health http sentinel settings LINK raftkv_server COLD)
target_link_libraries(raftkv_server INTERFACE $<LINK_ONLY:raftkv_management>)
# With the default of two passes over this cycle, GNU ld could miss symbols.
set_target_properties(raftkv_server PROPERTIES LINK_INTERFACE_MULTIPLICITY 4)
# Keeps the headers of Boost away from the other files.
set_source_files_properties(http/http_request_parser.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
raftkv_module(restore DIRS restore LINK raftkv_replica raftkv_log raftkv_archive PROFILE json COLD)
target_link_libraries(raftkv_restore INTERFACE $<LINK_ONLY:raftkv_server>)  # for recovery/

# The page over HTTP is copied into the program: page_files.cc is compiled anew when the page changes.
set(page ${CMAKE_CURRENT_SOURCE_DIR}/http/page)
file(GLOB page_files CONFIGURE_DEPENDS ${page}/*)
set_source_files_properties(http/page_files.cc PROPERTIES OBJECT_DEPENDS "${page_files}"
  SKIP_PRECOMPILE_HEADERS ON COMPILE_DEFINITIONS "RAFTKV_PAGE_DIR=\"${page}\"")

# A library, because the tests link a second server.
add_library(raftkv_main OBJECT main.cc)
target_link_libraries(raftkv_main PUBLIC raftkv_server raftkv_restore)
raftkv_use_profile(raftkv_main plain)
if(NOT RAFTKV_SANITIZE)
  target_sources(raftkv_main PRIVATE allocator.cc)
  target_link_libraries(raftkv_main PUBLIC PkgConfig::jemalloc)
endif()
add_executable(raftkv-server)
# Optimized libraries come first: see RAFTKV_COLD_MODULES.
target_link_libraries(raftkv-server PRIVATE raftkv_main raftkv_server raftkv_replica raftkv_command raftkv_lua raftkv_log
  raftkv_archive raftkv_snapshot raftkv_data raftkv_disk raftkv_raft raftkv_resp raftkv_tls raftkv_base)
set_target_properties(raftkv-server PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR})
