cmake_minimum_required(VERSION 4.4)
# The release is written in one place. raftkv-cli gets it from here, and the packages from the programs.
set(version_header server/command/core/version.h)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${version_header})
file(STRINGS ${version_header} version_line REGEX "kRaftkvVersion")
string(REGEX MATCH "[0-9]+\\.[0-9]+\\.[0-9]+" version "${version_line}")
project(raftkv VERSION ${version} LANGUAGES CXX)

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release)
endif()

set(RAFTKV_SANITIZE "" CACHE STRING "Sanitizers to build with: address, thread, or empty")
set(RAFTKV_PGO "" CACHE STRING "The step of profile-guided optimization: generate, use, or empty")
option(RAFTKV_FUZZ "Build the libFuzzer targets (needs clang)" OFF)

list(APPEND CMAKE_MODULE_PATH ${CMAKE_SOURCE_DIR}/scripts/cmake)
include(RaftkvBuild)

add_subdirectory(base)
add_subdirectory(raft)
add_subdirectory(resp)
add_subdirectory(storage)
add_subdirectory(server)
if(RAFTKV_PGO)
  add_compile_options(-Wno-missing-profile)  # only the server is trained
endif()
add_subdirectory(client)

enable_testing()
add_subdirectory(tests)
