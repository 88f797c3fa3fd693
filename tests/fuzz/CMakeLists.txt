# libFuzzer targets. Each one compiles the few sources that it tests, with clang, coverage and the
# sanitizers. The rest of the project is not affected. scripts/dev/fuzz.sh builds and runs the targets.
if(NOT RAFTKV_FUZZ)
  return()
endif()
if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang" OR CMAKE_CXX_COMPILER_VERSION VERSION_LESS 22)
  message(FATAL_ERROR "RAFTKV_FUZZ needs clang 22 or newer: run scripts/dev/fuzz.sh, or configure a "
    "fresh build folder with -DCMAKE_CXX_COMPILER=clang++-22")
endif()

add_compile_options(-g1 -O1 -fno-omit-frame-pointer -ffunction-sections -fdata-sections
  -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all)
# Functions that a target does not reach are dropped, so what only they need is not compiled.
add_link_options(-fsanitize=fuzzer,address,undefined -Wl,--gc-sections -Wl,-z,start-stop-gc)
include_directories(${CMAKE_SOURCE_DIR})
link_libraries(fmt::fmt)

# Adds the files that match the patterns to a target. They are relative to the root of the project.
function(raftkv_fuzz_sources name)
  foreach(pattern IN LISTS ARGN)
    cmake_path(ABSOLUTE_PATH pattern BASE_DIRECTORY ${CMAKE_SOURCE_DIR})
    file(GLOB sources CONFIGURE_DEPENDS ${pattern})
    target_sources(${name} PRIVATE ${sources})
  endforeach()
  raftkv_unite(${name} 30)
endfunction()

# raftkv_fuzz_target(fuzz_x PATTERN...): a program from fuzz_x.cc and these sources.
function(raftkv_fuzz_target name)
  add_executable(${name} ${name}.cc)
  set_source_files_properties(${name}.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
  raftkv_fuzz_sources(${name} ${ARGN})
endfunction()

raftkv_fuzz_target(fuzz_resp resp/*.cc)

raftkv_fuzz_target(fuzz_codec raft/codec*.cc raft/membership.cc)

raftkv_fuzz_target(fuzz_archive storage/archive/location.cc storage/archive/segment.cc
  storage/snapshot/format/crc64.cc)
target_link_libraries(fuzz_archive PRIVATE PkgConfig::isal)

raftkv_fuzz_target(fuzz_http server/http/http_request_parser.cc server/http/access.cc
  server/command/core/local_text.cc server/net/sockets.cc)
set_target_properties(fuzz_http PROPERTIES UNITY_BUILD OFF) # names of two modules would collide
target_link_libraries(fuzz_http PRIVATE Boost::headers PkgConfig::crypto PkgConfig::libuv)

add_library(fuzzed_peer STATIC)
raftkv_fuzz_sources(fuzzed_peer server/peer/frame.cc server/peer/handshake.cc server/peer/hello.cc
  server/peer/tagged_fields.cc server/peer/snapshot/snapshot_frames.cc)
target_link_libraries(fuzzed_peer PUBLIC PkgConfig::crypto glog::glog PkgConfig::xxhash)
foreach(name fuzz_frames fuzz_hello)
  raftkv_fuzz_target(${name})
  target_link_libraries(${name} PRIVATE fuzzed_peer)
endforeach()

add_library(fuzzed_patterns STATIC)
raftkv_fuzz_sources(fuzzed_patterns base/pattern/*.cc)

# All types of values, and their forms in RDB files.
add_library(fuzzed_values STATIC)
set_source_files_properties(${CMAKE_SOURCE_DIR}/storage/data/json/parser.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
raftkv_fuzz_sources(fuzzed_values base/*.cc base/math/*.cc storage/data/*.cc storage/data/*/*.cc
  storage/snapshot/format/*.cc storage/snapshot/rdb/*.cc)
target_link_libraries(fuzzed_values PUBLIC PkgConfig::isal PkgConfig::lzf PkgConfig::xxhash absl::btree)

raftkv_fuzz_target(fuzz_bloom resp/reply_*.cc resp/double_text.cc server/command/args/*.cc
  server/command/bloom/*.cc server/command/core/keys.cc server/command/core/local_text.cc)
target_link_libraries(fuzz_bloom PRIVATE fuzzed_values)

raftkv_fuzz_target(fuzz_rdb)
target_link_libraries(fuzz_rdb PRIVATE fuzzed_values)

raftkv_fuzz_target(fuzz_json)
raftkv_fuzz_target(fuzz_cbor)
raftkv_fuzz_target(fuzz_json_path server/command/json/path.cc server/command/json/regex.cc server/command/json/select.cc)
foreach(name fuzz_json fuzz_cbor fuzz_json_path)
  target_link_libraries(${name} PRIVATE fuzzed_values ${RE2_LIBRARY})
endforeach()

raftkv_fuzz_target(fuzz_restore resp/reply_*.cc resp/double_text.cc server/command/args/*.cc
  server/command/bloom/*.cc
  server/command/hash/*.cc server/command/hyperloglog/*.cc server/command/list/*.cc
  server/command/set/*.cc server/command/sorted_set/*.cc server/command/stream/*.cc
  server/command/json/*.cc server/command/core/keys.cc server/command/core/local_text.cc)
target_link_libraries(fuzz_restore PRIVATE fuzzed_patterns fuzzed_values ${RE2_LIBRARY})

add_library(fuzzed_lua STATIC)
raftkv_fuzz_sources(fuzzed_lua base/*.cc server/lua/*.cc resp/reply_*.cc resp/double_text.cc resp/inline_request.cc)
target_link_libraries(fuzzed_lua PUBLIC lua_libraries PkgConfig::crypto)
foreach(name fuzz_lua_json fuzz_lua_msgpack fuzz_lua_struct fuzz_lua_pattern)
  raftkv_fuzz_target(${name})
  target_link_libraries(${name} PRIVATE fuzzed_lua)
endforeach()
