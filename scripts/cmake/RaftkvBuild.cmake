# How every target of the project is compiled: warnings, sanitizers, precompiled headers, ccache, linker.

# Clang uses GCC's standard library, but by default only finds the one that the distribution has installed.
set(gcc ${CMAKE_CXX_COMPILER})
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  set(gcc g++)
  execute_process(COMMAND ${gcc} -print-file-name= OUTPUT_VARIABLE gcc_directory OUTPUT_STRIP_TRAILING_WHITESPACE)
  string(APPEND CMAKE_CXX_FLAGS " --gcc-install-dir=${gcc_directory}")
  # Clang 22 rejects the compile-time checks of format strings in Debian's fmt. GCC still performs them.
  add_compile_definitions(FMT_CONSTEVAL=)
endif()
execute_process(COMMAND ${gcc} -dumpversion OUTPUT_VARIABLE gcc_version OUTPUT_STRIP_TRAILING_WHITESPACE)
if(NOT gcc_version VERSION_GREATER_EQUAL 16)
  message(FATAL_ERROR "GCC 16 or later is required, but ${gcc} is version '${gcc_version}'.")
endif()

# -O3 takes longer to compile than -O2, so only the modules with the profile `hot` use it.
string(REPLACE "-O3" "-O2" CMAKE_CXX_FLAGS_RELEASE "${CMAKE_CXX_FLAGS_RELEASE}")

# Several files are compiled together as one unit, because each unit has to read the headers of libraries, which
# takes longer than to compile a file. So names in anonymous namespaces must be unique within a target. Larger units
# would save more. But a change of one file compiles its whole unit again, and few units can't use many processors.
option(RAFTKV_UNITY "Compile several files as one unit" ON)
function(raftkv_unite name files)
  if(NOT RAFTKV_UNITY)
    return()
  endif()
  if(DEFINED CMAKE_UNITY_BUILD_BATCH_SIZE)
    set(files ${CMAKE_UNITY_BUILD_BATCH_SIZE})
  endif()
  set_target_properties(${name} PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE ${files})
  # GCC takes the files of a unit for headers, where a class that others use should not have members of types that
  # are local to a file.
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    target_compile_options(${name} PRIVATE -Wno-subobject-linkage)
  endif()
endfunction()

# A profile is a set of compiler flags with the headers that are precompiled for these flags. Compilers spend much of
# their time in the headers of libraries, so all targets of a profile share one precompiled header. Each file must
# still include the headers that it uses: -DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON checks that.
function(raftkv_add_profile profile)
  cmake_parse_arguments(PROFILE "" "" "OPTIONS;LINK;HEADERS" ${ARGN})
  add_library(raftkv_${profile}_flags INTERFACE)
  target_compile_options(raftkv_${profile}_flags INTERFACE ${PROFILE_OPTIONS})
  target_link_libraries(raftkv_${profile}_flags INTERFACE raftkv_options fmt::fmt ${PROFILE_LINK})

  set(empty ${CMAKE_BINARY_DIR}/empty.cc)
  file(CONFIGURE OUTPUT ${empty} CONTENT "")
  add_library(raftkv_${profile}_headers OBJECT EXCLUDE_FROM_ALL ${empty})
  target_link_libraries(raftkv_${profile}_headers PRIVATE raftkv_${profile}_flags)
  # ccache compares the preprocessor's output, and would otherwise miss a library update that changes only a macro.
  target_compile_options(raftkv_${profile}_headers PRIVATE $<$<CXX_COMPILER_ID:GNU>:-dD>)
  target_precompile_headers(raftkv_${profile}_headers PRIVATE <algorithm> <array> <charconv> <chrono> <cstdint>
    <cstring> <deque> <expected> <functional> <limits> <map> <memory> <optional> <set> <span> <string>
    <string_view> <unordered_map> <utility> <variant> <vector> <fmt/format.h> ${PROFILE_HEADERS})
endfunction()

function(raftkv_use_profile name profile)
  target_link_libraries(${name} PRIVATE raftkv_${profile}_flags)
  if(NOT CMAKE_DISABLE_PRECOMPILE_HEADERS)
    target_precompile_headers(${name} REUSE_FROM raftkv_${profile}_headers)
  endif()
endfunction()

# To shorten the first build, modules that are not on the path of requests are compiled with -Og. The presets of
# published binaries turn this off. Of the copies of a template instance, the linker keeps the first, so a program
# must list its optimized libraries before its cold ones.
option(RAFTKV_COLD_MODULES "In a Release build, compile the modules marked COLD with minimal optimization" ON)

# A module is a static library. raftkv_module(raft DIRS a b) makes raftkv_raft from the *.cc files of the folders a
# and b and of their subfolders.
#   LINK      libraries, which the users of the module get, too
#   EXCLUDE   regular expressions for paths to leave out
#   PROFILE   one of the profiles at the end of this file; `plain` by default
#   UNIT      how many files are compiled as one unit; 20 by default
#   COLD      the module's speed hardly matters; see RAFTKV_COLD_MODULES
# A new top folder also needs entries in SOURCE_FOLDERS and MAY_INCLUDE of tests/structure/check_tree.py.
function(raftkv_module name)
  cmake_parse_arguments(MODULE "COLD" "PROFILE;UNIT" "DIRS;LINK;EXCLUDE" PROFILE plain UNIT 20 ${ARGN})
  if(MODULE_COLD AND RAFTKV_COLD_MODULES AND CMAKE_BUILD_TYPE STREQUAL "Release")
    set(MODULE_PROFILE cold)
  endif()
  list(TRANSFORM MODULE_DIRS REPLACE ".+" "${CMAKE_CURRENT_SOURCE_DIR}/\\0/*.cc")
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${MODULE_DIRS})
  foreach(pattern IN LISTS MODULE_EXCLUDE)
    list(FILTER sources EXCLUDE REGEX ${pattern})
  endforeach()
  add_library(raftkv_${name} STATIC ${sources})
  target_link_libraries(raftkv_${name} PUBLIC raftkv_options ${MODULE_LINK})
  raftkv_use_profile(raftkv_${name} ${MODULE_PROFILE})
  raftkv_unite(raftkv_${name} ${MODULE_UNIT})
endfunction()

# The environment of every test.
set(RAFTKV_TEST_ENVIRONMENT "")
if(RAFTKV_SANITIZE STREQUAL "thread")
  set(RAFTKV_TEST_ENVIRONMENT "TSAN_OPTIONS=suppressions=${CMAKE_SOURCE_DIR}/tests/tsan.supp")
endif()

# The programs of tests/unit, tests/formats and tests/log_store.
add_custom_target(unit_tests)
# The programs that the quick tier needs.
add_custom_target(quick_tests)

# Registers some cases of a GoogleTest program with ctest. scripts/dev/run_tests.py sets the two environment variables.
# GoogleTest's own variables would also affect the child processes of the crash tests.
function(raftkv_add_cases name program tier included excluded)
  string(REPLACE ";" ":" filter "${included}-${excluded}")
  add_test(NAME ${name} COMMAND sh -c
    "exec \"$@\" \"--gtest_filter=${filter}:$RAFTKV_EXCLUDED_CASES\" \${RAFTKV_REPORTS:+\"--gtest_output=xml:$RAFTKV_REPORTS/${name}.xml\"}"
    sh ${CMAKE_CROSSCOMPILING_EMULATOR} $<TARGET_FILE:${program}>)
  set_tests_properties(${name} PROPERTIES LABELS ${tier} ENVIRONMENT "${RAFTKV_TEST_ENVIRONMENT}")
endfunction()

# raftkv_test(unit/raft LINK raftkv_raft): one GoogleTest program from the files of a folder. The program is
# raft_test, and ctest calls it unit/raft.
#   PROGRAM      another name for the program
#   ONE_THREAD   neither the tests nor their code start a thread, so ThreadSanitizer would find nothing
#   QUICK        the program's cases belong to the tier `quick` instead of `ci` (docs/internals/testing.md)
#   CI, TIMING, LONG   patterns of cases that belong to these tiers instead; ctest calls them unit/raft/long and so on
function(raftkv_test folder)
  cmake_path(GET folder FILENAME name)
  cmake_parse_arguments(T "ONE_THREAD;QUICK" "PROGRAM" "LINK;CI;TIMING;LONG" PROGRAM ${name}_test ${ARGN})
  if(T_ONE_THREAD AND RAFTKV_SANITIZE STREQUAL "thread")
    return()
  endif()
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/*.cc)
  add_executable(${T_PROGRAM} ${sources})
  target_link_libraries(${T_PROGRAM} PRIVATE ${T_LINK} GTest::gtest_main)
  raftkv_use_profile(${T_PROGRAM} test)
  raftkv_unite(${T_PROGRAM} 20)
  if(folder MATCHES "^(unit|formats|log_store)")
    add_dependencies(unit_tests ${T_PROGRAM})
  endif()
  set(tier ci)
  if(T_QUICK)
    set(tier quick)
    add_dependencies(quick_tests ${T_PROGRAM})
  endif()
  raftkv_add_cases(${folder} ${T_PROGRAM} ${tier} "*" "${T_CI};${T_TIMING};${T_LONG}")
  foreach(tier ci timing long)
    string(TOUPPER T_${tier} patterns)
    if(${patterns})
      raftkv_add_cases(${folder}/${tier} ${T_PROGRAM} ${tier} "${${patterns}}" "")
    endif()
  endforeach()
endfunction()

# ccache needs these settings for precompiled headers. Paths in the source folder count as relative, so that
# several checkouts share the cache. But with PGO, GCC must see the same paths in both steps.
find_program(CCACHE ccache)
if(CCACHE AND NOT RAFTKV_PGO AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  # ccache does not recognize a wrapper script named c++. For an unknown compiler it creates the precompiled headers
  # again in each new build directory, and then no other object is found in the cache.
  set(compiler_type auto)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    set(compiler_type gcc)
  endif()
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_COMMAND} -E env CCACHE_COMPILERTYPE=${compiler_type}
    CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime
    CCACHE_BASEDIR=${CMAKE_SOURCE_DIR} CCACHE_NOHASHDIR=1 ${CCACHE} CACHE STRING "" FORCE)
endif()

add_library(raftkv_options INTERFACE)
target_include_directories(raftkv_options INTERFACE ${CMAKE_SOURCE_DIR})
# hiredis defines this macro for its users, and a precompiled header must have seen the same macros.
target_compile_definitions(raftkv_options INTERFACE _FILE_OFFSET_BITS=64)
# A GCC that was configured for an old glibc makes condition variables wait on the wall clock. Setting that clock back
# would then stall the log writer and the watchdog's keep-alive messages.
target_compile_definitions(raftkv_options INTERFACE _GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT=1)
# A newer compiler's warning must not stop a user's build, so only .ci/run and the developers' presets set
# CMAKE_COMPILE_WARNING_AS_ERROR.
target_compile_options(raftkv_options INTERFACE
  -Wall -Wextra -Wshadow -Wnon-virtual-dtor -Woverloaded-virtual -Wcast-qual
  -Wimplicit-fallthrough -Wextra-semi -fno-omit-frame-pointer)
# Replicas on different processors must compute the same results. By default, arm64 has an unsigned char, and fuses a
# multiplication and an addition into one instruction that rounds once instead of twice.
target_compile_options(raftkv_options INTERFACE -fsigned-char -ffp-contract=off)
# Failed checks name their file. Without the checkout's path, ordinary builds are the same wherever they are made.
target_compile_options(raftkv_options INTERFACE -fmacro-prefix-map=${CMAKE_SOURCE_DIR}/=)
# Debian 12's Abseil includes <ciso646>, which has a #warning.
target_compile_options(raftkv_options INTERFACE -Wno-cpp)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # GCC gives false warnings about the value of a std::optional.
  target_compile_options(raftkv_options INTERFACE -Wno-maybe-uninitialized -fpch-preprocess)
  # GCC 12 hoisted the loads of two members of a union, as in std::expected, into one with the type of either, and moved it
  # across a store to the other member. That freed a string twice. We have no proof that later releases are safe.
  target_compile_options(raftkv_options INTERFACE -fno-code-hoisting)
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
  add_compile_options(-O1 -g1)
  target_compile_options(raftkv_options INTERFACE ${flags})
  target_link_options(raftkv_options INTERFACE ${flags})
endif()

# The hardening of Debian's packages (dpkg-buildflags with hardening=+all), and its newer protection against stack
# clashes. The packages and the image take the binaries of this build. Debian's compilers make a PIE by default.
if(CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT RAFTKV_SANITIZE)
  target_compile_options(raftkv_options INTERFACE -fstack-protector-strong -fstack-clash-protection
    -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2 -Werror=format-security)
  target_link_options(raftkv_options INTERFACE LINKER:-z,relro,-z,now)
endif()

# Debian's GCC passes these options by default, but others do not.
target_link_options(raftkv_options INTERFACE LINKER:--build-id,--as-needed)

include(CheckLinkerFlag)
check_linker_flag(CXX -fuse-ld=mold RAFTKV_HAS_MOLD)
if(RAFTKV_HAS_MOLD)
  target_link_options(raftkv_options INTERFACE -fuse-ld=mold)
endif()

find_package(Threads REQUIRED)
find_package(GTest REQUIRED)
find_package(gflags REQUIRED)
find_package(PkgConfig REQUIRED)
# glog 0.7 needs the definitions of its CMake package.
find_package(glog 0.7 CONFIG QUIET)
if(NOT glog_FOUND)
  pkg_check_modules(glog REQUIRED IMPORTED_TARGET libglog>=0.6)
  add_library(glog::glog ALIAS PkgConfig::glog)
endif()
pkg_check_modules(libuv REQUIRED IMPORTED_TARGET libuv)
pkg_check_modules(hiredis REQUIRED IMPORTED_TARGET hiredis)
pkg_check_modules(rocksdb REQUIRED IMPORTED_TARGET rocksdb>=7.8)
if(rocksdb_VERSION VERSION_GREATER_EQUAL 10)
  message(WARNING "RocksDB ${rocksdb_VERSION} is newer than the tested releases, 7.8 to 9.11. The server checks its "
    "file formats at each start. Run `scripts/test.sh log_store` before you use this build in production.")
endif()
pkg_check_modules(xxhash REQUIRED IMPORTED_TARGET libxxhash)
pkg_check_modules(isal REQUIRED IMPORTED_TARGET libisal)
pkg_check_modules(lzf REQUIRED IMPORTED_TARGET liblzf)
# Not by pkg-config, which takes minutes to resolve the dependencies of newer releases on Abseil.
find_library(RE2_LIBRARY re2 REQUIRED)
pkg_check_modules(crypto REQUIRED IMPORTED_TARGET libcrypto)
pkg_check_modules(openssl REQUIRED IMPORTED_TARGET libssl libcrypto)
pkg_check_modules(jemalloc REQUIRED IMPORTED_TARGET jemalloc)
# Lua 5.1 with its library bit. Distributions other than Debian have other names, and BitOp only as a module.
find_path(LUA_INCLUDE_DIR lua.hpp PATH_SUFFIXES lua5.1 lua-5.1 lua51 REQUIRED)
find_library(LUA_LIBRARY NAMES lua5.1 lua-5.1 lua51 REQUIRED)
find_library(LUA_BITOP_LIBRARY NAMES lua5.1-bitop bit.so PATH_SUFFIXES lua/5.1 REQUIRED)
add_library(lua_libraries INTERFACE)
target_include_directories(lua_libraries SYSTEM INTERFACE ${LUA_INCLUDE_DIR})
# Only a static Lua lets server/lua/string_hash.cc replace the hash function of long strings.
option(RAFTKV_STATIC_LUA "Link Lua statically if its static libraries are installed" ON)
find_library(LUA_STATIC_LIBRARY liblua5.1.a)
find_library(LUA_BITOP_STATIC_LIBRARY liblua5.1-bitop.a)
if(RAFTKV_STATIC_LUA AND LUA_STATIC_LIBRARY AND LUA_BITOP_STATIC_LIBRARY)
  target_link_libraries(lua_libraries INTERFACE ${LUA_BITOP_STATIC_LIBRARY} ${LUA_STATIC_LIBRARY} PkgConfig::xxhash
    ${CMAKE_DL_LIBS})
  target_link_options(lua_libraries INTERFACE LINKER:--wrap=luaS_newlstr,--undefined=__wrap_luaS_newlstr)
  target_compile_definitions(lua_libraries INTERFACE RAFTKV_STATIC_LUA)
else()
  message(STATUS "Lua is linked dynamically: scripts that handle many long, similar strings take quadratic time")
  target_link_libraries(lua_libraries INTERFACE ${LUA_BITOP_LIBRARY} ${LUA_LIBRARY})
endif()
find_package(fmt REQUIRED)
find_package(absl REQUIRED)
find_package(Boost 1.81 CONFIG REQUIRED) # only the headers of Beast and JSON
find_package(nlohmann_json REQUIRED)

# Profile-guided optimization (PGO) of the server's modules. scripts/build.sh takes both steps.
add_library(raftkv_pgo INTERFACE)
if(RAFTKV_PGO)
  target_compile_definitions(raftkv_pgo INTERFACE RAFTKV_PGO)
endif()
if(RAFTKV_PGO STREQUAL "generate")
  target_compile_options(raftkv_pgo INTERFACE -fprofile-generate -fprofile-update=atomic)
  target_link_options(raftkv_pgo INTERFACE -fprofile-generate)
elseif(RAFTKV_PGO STREQUAL "use")
  # The counts of threads that still ran at the exit need not add up.
  target_compile_options(raftkv_pgo INTERFACE -fprofile-use -fprofile-correction)
  # By default GCC would optimize for size what the training has run rarely or never, but a user may run often.
  target_compile_options(raftkv_pgo INTERFACE -fprofile-partial-training --param=hot-bb-count-fraction=1000000)
  if(RAFTKV_HAS_MOLD)  # GNU ld keeps hot functions together by default
    target_link_options(raftkv_pgo INTERFACE LINKER:-z,keep-text-section-prefix)
  endif()
endif()

raftkv_add_profile(plain LINK raftkv_pgo HEADERS <filesystem> <mutex> <thread>)
# For the modules in which speed matters most.
raftkv_add_profile(hot LINK raftkv_pgo OPTIONS $<$<CONFIG:Release>:-O3>)
raftkv_add_profile(json LINK nlohmann_json::nlohmann_json HEADERS <random> <thread> <nlohmann/json.hpp>)
# xxHash forces inlining that GCC can't do at -Og.
raftkv_add_profile(cold OPTIONS -Og -DXXH_NO_INLINE_HINTS=1 LINK nlohmann_json::nlohmann_json
  HEADERS <condition_variable> <fstream> <mutex> <random> <thread> <nlohmann/json.hpp>)
# The tested code is in libraries, which are still optimized. To optimize the tests' own code would take longer than
# it saves. Without the assertions, a test that reads past the end of a vector fails only in some runs.
raftkv_add_profile(test OPTIONS -O0 -D_GLIBCXX_ASSERTIONS $<$<CXX_COMPILER_ID:GNU>:-ffold-simple-inlines>
  LINK GTest::gtest GTest::gmock HEADERS <filesystem> <fstream> <random> <thread> <gtest/gtest.h> <gmock/gmock.h>)
