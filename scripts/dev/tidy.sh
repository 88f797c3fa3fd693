#!/usr/bin/env bash
# Runs clang-tidy with the project's .clang-tidy on the server and the client.
#
#   scripts/dev/tidy.sh [--changed | MODULE ...]
#
#   MODULE      only this library of the build, such as raft, replica or client
#   --changed   only the modules with a file that differs from origin/main, or that the last commit has changed
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

since=""
case "${1:-}" in
  --changed) # in a clone without history, everything counts as changed
    since="$(cd "$ROOT" && { git merge-base origin/main HEAD^ || git rev-parse --verify HEAD^ || true; } 2>/dev/null)"
    shift
    ;;
  -h | --help) usage; exit 0 ;;
  -*) die "unknown argument '$1'; see --help" ;;
esac
"$ROOT/scripts/bootstrap.sh" build tidy

cd "$ROOT"
# Most of the time goes into the headers of libraries, so each module is one unit.
cmake --preset release -B build-tidy -DCMAKE_UNITY_BUILD_BATCH_SIZE=0 -DCMAKE_DISABLE_PRECOMPILE_HEADERS=ON >/dev/null
commands=build-tidy/compile_commands.json
sed -i 's/ -fno-code-hoisting//' "$commands" # clang refuses this flag of GCC

units=()
for module in "${@:-[a-z]+}"; do
  found="$(sed -nE "s#.* -o (base|raft|resp|storage|server|client)/CMakeFiles/raftkv.$module\.dir/.* -c (.*)\",#\2#p" "$commands")"
  [[ -n "$found" ]] || die "there is no module '$module'; see raftkv_module() in the CMakeLists.txt files"
  mapfile -t -O "${#units[@]}" units <<<"${found//\\\"/}"
done
if [[ -n "$since" ]]; then
  folders="$(git diff --name-only "$since" -- '*.cc' '*.h' | sed -E "s#(.*/).*#$ROOT/\1#")"
  for i in "${!units[@]}"; do
    # A unit is a source file, or includes those of its module.
    if [[ -z "$folders" ]] || ! grep -qF "$folders" - "${units[i]}" <<<"${units[i]}"; then unset 'units[i]'; fi
  done
fi
say "clang-tidy checks ${#units[@]} units"
((${#units[@]})) || exit 0
printf '%s\0' "${units[@]}" | xargs -0 -n 1 -P "$(build_jobs)" \
  clang-tidy-22 -p build-tidy --quiet --extra-arg=-w --extra-arg=-fno-caret-diagnostics \
  --extra-arg="--gcc-install-dir=$(g++ -print-file-name=)"
