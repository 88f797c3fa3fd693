#!/usr/bin/env bash
# Tests the simulator: does it notice mistakes in the code? Each mutant is a patch that adds one mistake.
#
#   scripts/dev/mutants.sh [NAME ...]            these mutants; default: all of tests/mutants/*.patch
#     --seeds N      how many clusters to simulate at most for each mutant (1000)
#     --start S      the first seed (the one that tests/mutants/seeds.txt has for the mutant, or else 1)
#     --enough K     go on to the next mutant once K seeds have failed (1; 0: run all seeds)
#     --jobs J       how many simulations run at once (all cores)
#     --remember     write the first seed that failed to tests/mutants/seeds.txt
#     --dir DIR      the folder for the mutants' programs and logs (build-mutants/)
#     --report FILE  also write the table to this file, as Markdown
#     --list         only print the mutants and their mistakes
#     --check        only check whether each patch still applies to the tree
#     --quick-tier   test scripts/test.sh instead, in a clone of HEAD: it must fail for each mutant. The default
#                    mutants are then those of tests/mutants/quick_tier/, named as in quick_tier/log-not-synced
#
# The simulator is built in build/. For each mutant, only the units that include a patched file are compiled again,
# from copies, and are linked before the libraries of build/. A mutant is caught if a seed fails that passes without
# the patch: by a check of the simulator or of the code itself, by contradictory replies to clients, or because there
# is no progress in time. A mistake that seeds reach too seldom names a unit test instead, in a line
# "Test: PROGRAM FILTER" of its patch. A line "Flags: --shards --changes" gives flags to the simulator.
#
# Exit code 0: all were caught; 1: at least one survived, does not apply or does not build.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

mutants_dir="$ROOT/tests/mutants"
dir="$ROOT/build-mutants"
remembered="$mutants_dir/seeds.txt"
seeds=1000
start=""
enough=1
remember=0
jobs="$(nproc)"
report=""
list=0
check=0
quick_tier=0
names=()
name_of() { local path="${1%.patch}"; say "${path##*mutants/}"; }
while (($#)); do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --list) list=1; shift ;;
    --remember) remember=1; shift ;;
    --check) check=1; shift ;;
    --quick-tier) quick_tier=1; shift ;;
    --seeds | --start | --enough | --jobs | --dir | --report)
      (($# >= 2)) || die "$1 needs a value"
      case "$1" in
        --seeds) need_number --seeds "$2" 1 999999; seeds="$2" ;;
        --start) need_number --start "$2" 1 999999; start="$2" ;;
        --enough) [[ "$2" == 0 ]] || need_number --enough "$2" 1 999999; enough="$2" ;;
        --jobs) need_number --jobs "$2" 1 1024; jobs="$2" ;;
        --dir) dir="$(absolute "$2")" ;;
        --report) report="$(absolute "$2")" ;;
      esac
      shift 2
      ;;
    -*) die "unknown argument '$1'; see --help" ;;
    *)
      name="$(name_of "$1")"
      [[ -f "$mutants_dir/$name.patch" ]] || die "there is no mutant '$name'; --list names them"
      names+=("$name")
      shift
      ;;
  esac
done
if ((!${#names[@]})); then
  shopt -s nullglob
  patches=()
  if ((!quick_tier)); then patches+=("$mutants_dir"/*.patch); fi
  if ((quick_tier || check)); then patches+=("$mutants_dir"/quick_tier/*.patch); fi
  for patch in "${patches[@]}"; do names+=("$(name_of "$patch")"); done
fi

# head_of NAME: the text before the patch. wrong_of NAME: its first part, the mistake, in one line. rule_of NAME:
# its second part, the rule that the mistake breaks, in one line. test_of NAME: its unit test, if any.
# flags_of NAME: its flags for the simulator.
head_of() { awk '/^(diff|---) / { exit } { print }' "$mutants_dir/$1.patch"; }
wrong_of() { head_of "$1" | awk '/^Breaks: / { exit } NF { printf "%s%s", s, $0; s = " " }'; }
test_of() { head_of "$1" | sed -n 's/^Test: //p'; }
flags_of() { head_of "$1" | sed -n 's/^Flags: //p'; }
rule_of() { head_of "$1" | awk '/^(Test|Flags): / { next } /^Breaks: / { on = 1; sub(/^Breaks: /, "") } on && NF { printf "%s%s", s, $0; s = " " }'; }

for name in "${names[@]}"; do
  [[ -n "$(wrong_of "$name")" && -n "$(rule_of "$name")" ]] ||
    die "$name.patch must begin with what is wrong and with 'Breaks: ' and the rule"
done
if ((list)); then
  for name in "${names[@]}"; do say "$name: $(wrong_of "$name")"; done
  exit 0
fi
if ((check)); then
  stale=0
  for name in "${names[@]}"; do
    patch -p1 -s --dry-run -d "$ROOT" <"$mutants_dir/$name.patch" || { say "$name does not apply"; stale=1; }
  done
  exit "$stale"
fi

build="$ROOT/build"
# The compiler looks here first, and finds only the patched files.
patched="$dir/patched"

files_of() { sed -nE 's/^\+\+\+ b\/([^[:space:]]+).*/\1/p' "$mutants_dir/$1.patch"; }
patch_copies() {
  rm -rf "$patched"
  mkdir "$patched"
  files_of "$1" | (cd "$ROOT" && xargs cp --parents -t "$patched") &&
    patch -p1 -s -f --no-backup-if-mismatch -d "$patched" <"$mutants_dir/$1.patch"
}
# objects_of NAME: the program's objects that depend on a patched file. The whole unit is compiled again, because
# the unit's other files may have inlined the patched function.
objects_of() {
  files_of "$1" | awk -v root="$ROOT" '
    NR == FNR { wanted["    ../" $0]; wanted["    " root "/" $0]; next }
    /: #deps/ { object = substr($1, 1, length($1) - 1) }
    $0 in wanted { print object }' - "$dir/deps" | sort -u
}
# compile OBJECT OUTPUT: with the object's own flags, but -O1. -O3 compiles twice as long; with -O0 seeds are slow.
compile() {
  local command source
  command="$(grep -F -- " -o $1 " "$dir/commands")"
  source="${command##* -c }"
  source="${source//\"/}"
  if [[ "$source" == */Unity/* ]]; then source="$(<"$source")"; else source="#include \"$source\""; fi
  printf '%s\n' "${source//"$ROOT/"/}" >"$2.cc"
  command="${command%% -MD *}"
  # The precompiled headers do not fit these flags.
  command="${command%% -Winvalid-pch *}"
  (cd "$build" && eval "$command -O1 -w -iquote ${patched@Q} -o ${2@Q} -c ${2@Q}.cc")
}
# The linker takes an object from a library only if a symbol is still missing, so the new objects replace the old.
# An old object may still be needed for an instance of a template; then the first definition of each symbol counts.
build_mutant() {
  local object objects=() link
  for object in $(objects_of "$1"); do
    objects+=("$patched/${#objects[@]}.o")
    compile "$object" "${objects[-1]}" || return
  done
  ((${#objects[@]})) || { say "error: $program has none of the patched files"; return 1; }
  link="$(tail -1 "$dir/commands")"
  objects+=("-Wl,--allow-multiple-definition")
  (cd "$build" && eval "${link%% -o *} -o ${dir@Q}/$program ${objects[*]@Q} ${link#* -o * }")
}
# use_program PROGRAM: builds it as it is, and lists its commands and dependencies.
use_program() {
  [[ "$1" != "$program" ]] || return 0
  program="$1"
  if ! ninja -C "$build" -j "$jobs" "$program" >"$dir/build.log" 2>&1; then
    cat "$dir/build.log" >&2
    die "the tree does not build"
  fi
  ninja -C "$build" -t commands "$program" >"$dir/commands"
  sed -nE 's/.* -o ([^ ]+\.o) -c .*/\1/p' "$dir/commands" | xargs ninja -C "$build" -t deps >"$dir/deps"
}
run_seeds() {
  local from="${start:-$(awk -v name="$1" '$1 == name { print $2 }' "$remembered")}"
  "$dir/raftkv-sim" "${flags[@]}" --seeds "$seeds" --start "${from:-1}" --jobs "$jobs" --enough "$enough"
}
# remember_seed NAME SEED
remember_seed() {
  { awk -v name="$1" '$1 != name' "$remembered"; printf '%s %s\n' "$1" "$2"; } | LC_ALL=C sort >"$dir/seeds.txt"
  mv "$dir/seeds.txt" "$remembered"
}
cell() { printf '%s' "${1//|/\\|}"; }

clone="$dir/clone"
# Without the patches, because the test that they all still apply would catch every mutant.
reset_clone() {
  git -C "$clone" checkout -q --force --detach FETCH_HEAD
  find "$clone/tests/mutants" -name '*.patch' -delete
}
test_clone() { (cd "$clone" && env -u RAFTKV_BUILD_DIR -u RAFTKV_SKIP_BUILD PYTEST_ADDOPTS=-x scripts/test.sh 9>&-); }
test_quick_tier() {
  local name log verdict caught=0
  git init -q "$clone"
  git -C "$clone" fetch -q --update-shallow "$ROOT" HEAD
  reset_clone
  say "Running the quick tier without a mutant; the logs are in $dir"
  test_clone >"$dir/control.log" 2>&1 || die "the quick tier fails without a mutant, see $dir/control.log"
  for name in "${names[@]}"; do
    log="$dir/$name.log"
    reset_clone
    if ! patch -p1 -s -f --no-backup-if-mismatch -r - -d "$clone" <"$mutants_dir/$name.patch" >"$log" 2>&1; then
      verdict="does not apply"
    elif test_clone >"$log" 2>&1; then
      verdict="SURVIVED"
    elif grep -q '^ninja: build stopped' "$log"; then
      verdict="does not build"
    elif ! grep -qE '\b[1-9][0-9]* (tests? )?failed' "$log"; then
      verdict="ended without a failed test"
    else
      verdict="caught: $(grep -m1 FAILED "$log" || true)"
      caught=$((caught + 1))
    fi
    printf '%-44s %s\n' "$name" "${verdict:0:160}"
  done
  say "$(plural "${#names[@]}" mutant): $caught caught"
  ((caught == ${#names[@]}))
}

((${#names[@]})) || die "found no mutants in $mutants_dir"
mkdir -p "$dir/quick_tier"
exec 9>"$dir/lock"
flock -n 9 || die "another run uses $dir; choose another with --dir"
if ((quick_tier)); then
  test_quick_tier
  exit
fi
(cd "$ROOT" && cmake --preset release) >"$dir/build.log" 2>&1 || die "cmake failed, see $dir/build.log"
program=""

rows=()
survivors=0
broken=0
caught=0
printf '%-32s %-14s %s\n' mutant caught 'as'
for name in "${names[@]}"; do
  log="$dir/$name.log"
  verdict=""
  as=""
  read -r test_program filter <<<"$(test_of "$name")"
  read -ra flags <<<"$(flags_of "$name")"
  use_program "${test_program:-raftkv-sim}"
  if ! patch_copies "$name" >"$log" 2>&1; then
    verdict="does not apply"
    broken=$((broken + 1))
  elif ! build_mutant "$name" >"$log" 2>&1; then
    verdict="does not build"
    as="$(grep -m1 -E 'error:' "$log" || true)"
    broken=$((broken + 1))
  elif [[ -n "$filter" ]]; then
    "$(find "$build" -type f -name "$program")" --gtest_filter="$filter" >"$dir/control.log" 2>&1 ||
      die "$filter fails without a mutant, too"
    if "$dir/$program" --gtest_filter="$filter" >"$log" 2>&1; then
      verdict="SURVIVED"
      survivors=$((survivors + 1))
    else
      verdict="by a test"
      as="$filter"
      caught=$((caught + 1))
    fi
  elif run_seeds "$name" >"$log" 2>&1; then
    verdict="SURVIVED"
    survivors=$((survivors + 1))
  else
    verdict="$(sed -nE 's/^([0-9]+) seeds, ([0-9]+) failed.*/\2 of \1/p' "$log")"
    first="$(awk '$1 == "raftkv-sim" && $2 == "--seed" { print $3; exit }' "$log")"
    [[ -n "$verdict" && -n "$first" ]] || die "raftkv-sim failed without a seed, see $log"
    "$build/raftkv-sim" "${flags[@]}" --seed "$first" >"$dir/control.log" 2>&1 ||
      die "seed $first fails without a mutant, too: raftkv-sim --seed $first --verbose ${flags[*]}"
    if ((remember)); then remember_seed "$name" "$first"; fi
    as="$(head -1 "$log")"
    caught=$((caught + 1))
  fi
  printf '%-32s %-14s %s\n' "$name" "$verdict" "${as:0:120}"
  rows+=("| \`$name\` | $(cell "$(wrong_of "$name")") | $(cell "$(rule_of "$name")") | $verdict |")
done

if [[ -n "$report" ]]; then
  {
    printf '| mutant | what is wrong | rule | caught in seeds |\n| --- | --- | --- | --- |\n'
    printf '%s\n' "${rows[@]}"
  } >"$report"
fi
say "${#names[@]} mutants: $caught caught, $survivors survived, $broken broken"
((survivors + broken == 0))
