# Checks those rules of the source tree that a compiler can't check, and tests these checks.
find_program(RAFTKV_PYTHON python3 PATHS /usr/bin NO_DEFAULT_PATH)
if(NOT RAFTKV_PYTHON)
  message(STATUS "No python3: without the rules of the tree (scripts/bootstrap.sh test)")
  return()
endif()

add_test(NAME structure/tree COMMAND_EXPAND_LISTS
  COMMAND ${RAFTKV_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_tree.py ${CMAKE_SOURCE_DIR}
    --server ${CMAKE_BINARY_DIR}/raftkv-server $<$<NOT:$<CONFIG:Debug,Dev>>:--optimized>)
add_test(NAME structure/checks
  COMMAND ${RAFTKV_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/check_tree_test.py)
add_test(NAME structure/failures
  COMMAND ${RAFTKV_PYTHON} -B ${CMAKE_CURRENT_SOURCE_DIR}/failures_test.py)
set_tests_properties(structure/tree structure/checks structure/failures PROPERTIES TIMEOUT 120)
# This finds a mutant that no longer applies as soon as the code changes.
add_test(NAME structure/mutants COMMAND ${CMAKE_SOURCE_DIR}/scripts/dev/mutants.sh --check)
set_tests_properties(structure/mutants PROPERTIES TIMEOUT 60)
