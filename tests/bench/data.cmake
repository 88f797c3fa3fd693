# Measures the dataset and, for comparison, a simple hash map. Uses jemalloc like the server.
add_executable(data_bench ${CMAKE_CURRENT_LIST_DIR}/data_bench.cc)
target_link_libraries(data_bench PRIVATE raftkv_data absl::flat_hash_map PkgConfig::jemalloc)

# What the undo log and the memory ceiling cost for each write.
add_executable(undo_bench ${CMAKE_CURRENT_LIST_DIR}/undo_bench.cc)
target_link_libraries(undo_bench PRIVATE raftkv_data PkgConfig::jemalloc)
