# libFuzzer targets. Each one compiles the few sources that it tests, with clang, coverage and the
# sanitizers. The rest of the project is not affected. scripts/dev/fuzz.sh builds and runs the targets.
if(NOT RAFTKV_FUZZ)
  return()
endif()
# Older versions of clang can't compile std::expected of libstdc++ 12.
if(NOT CMAKE_CXX_COMPILER_ID STREQUAL "Clang" OR CMAKE_CXX_COMPILER_VERSION VERSION_LESS 19)
  message(FATAL_ERROR "RAFTKV_FUZZ needs clang 19 or newer: run scripts/dev/fuzz.sh, or configure a "
    "fresh build folder with -DCMAKE_CXX_COMPILER=clang++-19")
endif()

function(raftkv_fuzz_target name)
  add_executable(${name} ${name}.cc ${ARGN})
  target_include_directories(${name} PRIVATE ${CMAKE_SOURCE_DIR})
  target_compile_options(${name} PRIVATE -g -O1 -fno-omit-frame-pointer
    -fsanitize=fuzzer,address,undefined -fno-sanitize-recover=all)
  target_link_options(${name} PRIVATE -fsanitize=fuzzer,address,undefined)
endfunction()

file(GLOB resp_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/resp/*.cc)
raftkv_fuzz_target(fuzz_resp ${resp_sources})

file(GLOB codec_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/raft/codec*.cc
  ${CMAKE_SOURCE_DIR}/raft/membership.cc)
raftkv_fuzz_target(fuzz_codec ${codec_sources})

# With all types of values.
file(GLOB value_sources CONFIGURE_DEPENDS ${CMAKE_SOURCE_DIR}/storage/data/*.cc
  ${CMAKE_SOURCE_DIR}/storage/data/pages/*.cc ${CMAKE_SOURCE_DIR}/storage/data/type/*.cc
  ${CMAKE_SOURCE_DIR}/storage/snapshot/type/*.cc)
raftkv_fuzz_target(fuzz_rdb ${value_sources} ${CMAKE_SOURCE_DIR}/storage/snapshot/rdb_reader.cc
  ${CMAKE_SOURCE_DIR}/storage/snapshot/rdb_input.cc ${CMAKE_SOURCE_DIR}/storage/snapshot/crc64.cc
  ${CMAKE_SOURCE_DIR}/storage/snapshot/rdb_encoder.cc ${CMAKE_SOURCE_DIR}/storage/snapshot/payload_walk.cc
  ${CMAKE_SOURCE_DIR}/storage/snapshot/rdb_packer.cc)
target_link_libraries(fuzz_rdb PRIVATE PkgConfig::isal PkgConfig::lzf PkgConfig::xxhash absl::btree
  fmt::fmt)
