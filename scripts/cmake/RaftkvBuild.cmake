# How every target of the project is compiled: warnings, sanitizers, precompiled headers, ccache, linker.

# Compilers spend most of their time in the headers of libraries, so each target compiles the common ones only
# once. Each file must still include the headers that it uses: -DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON checks that.
set(RAFTKV_COMMON_HEADERS <algorithm> <array> <charconv> <chrono> <cstdint> <cstring> <deque> <expected>
  <functional> <limits> <map> <memory> <optional> <random> <span> <string> <string_view> <utility>
  <variant> <vector>)
set(RAFTKV_TEST_HEADERS ${RAFTKV_COMMON_HEADERS} <gtest/gtest.h> <gmock/gmock.h>)

# -O3 takes longer to compile than -O2, and pays only in the modules through which each command passes.
string(REPLACE "-O3" "-O2" CMAKE_CXX_FLAGS_RELEASE "${CMAKE_CXX_FLAGS_RELEASE}")
set(RAFTKV_HOT_MODULES data resp replica)

# Several files are compiled together as one unit, because each unit has to read the headers of libraries, which
# takes longer than to compile a file. So names in anonymous namespaces must be unique within a target. Larger units
# would save more. But a change of one file compiles its whole unit again, and few units can't use many processors.
option(RAFTKV_UNITY "Compile several files as one unit" ON)
function(raftkv_unite name files)
  if(NOT RAFTKV_UNITY)
    return()
  endif()
  set_target_properties(${name} PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE ${files})
  # GCC takes the files of a unit for headers, where a class that others use should not have members of types that
  # are local to a file.
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    target_compile_options(${name} PRIVATE -Wno-subobject-linkage)
  endif()
endfunction()

# To precompile the common headers takes as long as to compile two units without them.
function(raftkv_precompile name)
  get_target_property(sources ${name} SOURCES)
  list(LENGTH sources count)
  if(NOT RAFTKV_UNITY OR count GREATER 24)
    target_precompile_headers(${name} PRIVATE ${ARGN})
  endif()
endfunction()

# A module is a static library. raftkv_module(raft DIRS a b) makes raftkv_raft from the *.cc files of the folders a
# and b. HEADERS are precompiled for it in addition to the common ones.
function(raftkv_module name)
  cmake_parse_arguments(MODULE "" "" "DIRS;LINK;EXCLUDE;HEADERS" ${ARGN})
  set(sources "")
  foreach(dir IN LISTS MODULE_DIRS)
    file(GLOB found CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/*.cc)
    list(APPEND sources ${found})
  endforeach()
  foreach(pattern IN LISTS MODULE_EXCLUDE)
    list(FILTER sources EXCLUDE REGEX ${pattern})
  endforeach()
  if(NOT sources)
    add_library(raftkv_${name} INTERFACE)
    target_link_libraries(raftkv_${name} INTERFACE raftkv_options ${MODULE_LINK})
    return()
  endif()
  add_library(raftkv_${name} STATIC ${sources})
  target_link_libraries(raftkv_${name} PUBLIC raftkv_options ${MODULE_LINK})
  raftkv_precompile(raftkv_${name} ${RAFTKV_COMMON_HEADERS} ${MODULE_HEADERS})
  set_target_properties(raftkv_${name} PROPERTIES LINKER_LANGUAGE CXX)
  raftkv_unite(raftkv_${name} 10)
  if(name IN_LIST RAFTKV_HOT_MODULES)
    target_compile_options(raftkv_${name} PRIVATE $<$<CONFIG:Release>:-O3>)
  endif()
endfunction()

# The environment of every test.
set(RAFTKV_TEST_ENVIRONMENT "")
if(RAFTKV_SANITIZE STREQUAL "thread")
  set(RAFTKV_TEST_ENVIRONMENT "TSAN_OPTIONS=suppressions=${CMAKE_SOURCE_DIR}/tests/tsan.supp")
endif()

# raftkv_test(raft_test DIRS unit/raft LINK raftkv_raft): one GoogleTest program from a folder.
# ONE_THREAD: neither the tests nor their code start a thread, so ThreadSanitizer would find nothing.
function(raftkv_test name)
  cmake_parse_arguments(T "ONE_THREAD" "" "DIRS;LINK;LABELS;HEADERS" ${ARGN})
  if(T_ONE_THREAD AND RAFTKV_SANITIZE STREQUAL "thread")
    return()
  endif()
  set(sources "")
  foreach(dir IN LISTS T_DIRS)
    file(GLOB found CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${dir}/*.cc)
    list(APPEND sources ${found})
  endforeach()
  if(NOT sources)
    return()
  endif()
  add_executable(${name} ${sources})
  target_link_libraries(${name} PRIVATE ${T_LINK} GTest::gtest GTest::gmock GTest::gtest_main)
  raftkv_precompile(${name} ${RAFTKV_TEST_HEADERS} ${T_HEADERS})
  raftkv_unite(${name} 12)
  # The tested code is in libraries, which are still optimized. To optimize the tests' own code would take longer
  # than it saves.
  if(NOT RAFTKV_SANITIZE)
    target_compile_options(${name} PRIVATE -O0)
  endif()
  # Without these checks, a test that reads past the end of a vector fails only in some runs.
  target_compile_definitions(${name} PRIVATE _GLIBCXX_ASSERTIONS)
  add_test(NAME ${name} COMMAND ${name})
  set(timeout 600)
  if(RAFTKV_SANITIZE)
    set(timeout 1800)
  endif()
  set_tests_properties(${name} PROPERTIES TIMEOUT ${timeout} LABELS "${T_LABELS}"
    ENVIRONMENT "${RAFTKV_TEST_ENVIRONMENT}")
endfunction()

# ccache needs these settings for precompiled headers. Paths in the source folder count as relative, so that
# several checkouts share the cache.
find_program(CCACHE ccache)
if(CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env
    CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime
    CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1 ${CCACHE} CACHE STRING "" FORCE)
endif()

add_library(raftkv_options INTERFACE)
target_include_directories(raftkv_options INTERFACE ${CMAKE_SOURCE_DIR})
target_compile_options(raftkv_options INTERFACE
  -Wall -Wextra -Werror -Wshadow -Wnon-virtual-dtor -Woverloaded-virtual -Wcast-qual
  -Wimplicit-fallthrough -Wextra-semi -fno-omit-frame-pointer)
# At -O2, GCC 12 gives false warnings about overlaps and bounds in its own std::string (bugs 105329, 105651).
# The checks of clang and of the sanitizers stay on.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  target_compile_options(raftkv_options INTERFACE -Wno-restrict -Wno-stringop-overflow
    -Wno-array-bounds -Wno-maybe-uninitialized -fpch-preprocess)
  # By default GCC collects its garbage from 128 MiB on, which takes a tenth of its time for units of our size.
  target_compile_options(raftkv_options INTERFACE --param=ggc-min-heapsize=655360)
endif()
if(RAFTKV_SANITIZE STREQUAL "address")
  set(flags -fsanitize=address,undefined -fno-sanitize-recover=all)
elseif(RAFTKV_SANITIZE STREQUAL "thread")
  set(flags -fsanitize=thread)
elseif(RAFTKV_SANITIZE)
  message(FATAL_ERROR "RAFTKV_SANITIZE is address, thread or empty, not '${RAFTKV_SANITIZE}'")
endif()
if(RAFTKV_SANITIZE)
  # -O1 takes half the time of -O2 to compile, and -g1 is enough for line numbers in reports.
  target_compile_options(raftkv_options INTERFACE ${flags} -O1 -g1)
  target_link_options(raftkv_options INTERFACE ${flags})
endif()

find_program(MOLD mold)
if(MOLD)
  target_link_options(raftkv_options INTERFACE -fuse-ld=mold)
endif()

find_package(Threads REQUIRED)
find_package(GTest REQUIRED)
find_package(gflags REQUIRED)
find_package(PkgConfig REQUIRED)
pkg_check_modules(glog REQUIRED IMPORTED_TARGET libglog)
pkg_check_modules(libuv REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(hiredis REQUIRED IMPORTED_TARGET hiredis)
pkg_check_modules(rocksdb REQUIRED IMPORTED_TARGET rocksdb)
pkg_check_modules(xxhash REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(isal REQUIRED IMPORTED_TARGET libisal)
pkg_check_modules(lzf REQUIRED IMPORTED_TARGET liblzf)
pkg_check_modules(crypto REQUIRED IMPORTED_TARGET libcrypto)
pkg_check_modules(jemalloc REQUIRED IMPORTED_TARGET jemalloc)
# Lua 5.1 with its libraries cjson and bit. Their packages have one archive for each version of Lua.
find_path(LUA_INCLUDE_DIR lua.hpp PATH_SUFFIXES lua5.1 REQUIRED)
add_library(raftkv_lua INTERFACE)
target_include_directories(raftkv_lua SYSTEM INTERFACE ${LUA_INCLUDE_DIR})
foreach(library lua5.1-cjson lua5.1-bitop lua5.1)
  find_library(${library}_ARCHIVE lib${library}.a REQUIRED)
  target_link_libraries(raftkv_lua INTERFACE ${${library}_ARCHIVE})
endforeach()
target_link_libraries(raftkv_lua INTERFACE m ${CMAKE_DL_LIBS})
find_package(fmt REQUIRED)
find_package(absl REQUIRED)
find_package(nlohmann_json REQUIRED)
