# Chaos: real processes under faults, and checks of what their clients saw (docs/internals/chaos.md).
# These are the programs for it. chaos.py runs them.
foreach(program chaos_proxy chaos_router)
  add_executable(${program} ${program}.cc chaos_rules.cc)
  raftkv_use_profile(${program} plain)
  raftkv_unite(${program} 10)
endforeach()

add_executable(chaos_client chaos_client.cc chaos_workloads.cc chaos_history.cc)
target_link_libraries(chaos_client PRIVATE raftkv_cli)
raftkv_use_profile(chaos_client json)
raftkv_unite(chaos_client 10)

# These are preloaded into single processes.
foreach(library chaos_clock chaos_disk chaos_redirect)
  add_library(${library} MODULE ${library}.cc)
  target_link_libraries(${library} PRIVATE raftkv_options ${CMAKE_DL_LIBS})
endforeach()
# Other programs inherit this library too, so it must not need a sanitizer's runtime.
add_library(chaos_read MODULE chaos_read.cc)
target_link_libraries(chaos_read PRIVATE $<$<NOT:$<BOOL:${RAFTKV_SANITIZE}>>:raftkv_options> ${CMAKE_DL_LIBS})
