#!/usr/bin/env bash
# Builds raftkv-VERSION-linux-ARCH.tar.gz, with statically linked binaries that need only a Linux kernel. They are linked
# from the object code that `scripts/test.sh --pgo` tests. Requires Debian 13, and a Debian mirror for four source packages.
#
#   scripts/tarball.sh [--ordinary] [DIR]     output directory (default: build-tarball/)
#
#   --ordinary   use the build in build/, without profile-guided optimization (PGO)
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

preset=pgo
build="$ROOT/build-pgo"
case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  --ordinary) preset=release build="$ROOT/build"; shift ;;
  -*) die "unknown argument '$1'; see --help" ;;
esac
(($# <= 1)) || die "too many arguments (the option must come before the directory); see --help"
out="$(absolute "${1:-$ROOT/build-tarball}")"
grep -qsx VERSION_CODENAME=trixie /etc/os-release || die "requires Debian 13; on other systems, run it with scripts/dev/bare_debian.sh"
"$ROOT/scripts/bootstrap.sh" build tarball
"$ROOT/scripts/build.sh" "$preset" raftkv-server raftkv-cli

cxx="$(sed -n 's/^set(CMAKE_CXX_COMPILER "\(.*\)")$/\1/p' "$build"/CMakeFiles/*/CMakeCXXCompiler.cmake | tail -n 1)"
arch="$(dpkg --print-architecture)"
name="raftkv-$(source_version)-linux-$arch"
stage="$(mktemp -d)"
trap 'rm -rf "$stage"' EXIT
flags=(-O2 -fPIE -fstack-protector-strong -D_FORTIFY_SOURCE=2)

# --- libraries of which Debian has no usable archive

compile_fmt() { "$cxx" "${flags[@]}" -std=c++20 -Iinclude -c src/format.cc && ar rcs "$1" format.o; }
compile_liblzf() { gcc "${flags[@]}" -c lzf_{c,d}.c && ar rcs "$1" lzf_{c,d}.o; }
compile_libunwind() {
  ./configure CFLAGS="${flags[*]}" --disable-{shared,cxx-exceptions,minidebuginfo,zlibdebuginfo,tests,documentation} &&
    make -C src -j "$(nproc)" libunwind.la && cp src/.libs/libunwind.a "$1"
}
compile_isal() { make -f Makefile.unx -j "$(nproc)" lib units=crc && cp bin/isa-l.a "$1"; }

# from_source LIBRARY PACKAGE: compiles the source of this installed package, once, and adds it to `archives`.
archives=()
compiled=()
from_source() {
  local source archive log
  source="$(dpkg-query -W -f '${source:Package}=${source:Version}' "$2:$arch")"
  archive="$build/static/${source//[=:~+]/_}.a"
  archives+=("$archive")
  compiled+=("$(dpkg-query -W -f '${binary:Package}' "$2:$arch")")
  [[ ! -e "$archive" ]] || return 0
  say "Compiling $source"
  mkdir -p "$stage/$1" "$build/static"
  log="$( (cd "$stage/$1" && debian_source trixie "$source" && cd ./*/ && "compile_$1" "$archive") 2>&1)" ||
    die "could not compile $source; if the mirror has a newer version, upgrade $2: $(tail -n 20 <<<"$log")"
}
from_source fmt libfmt-dev
from_source liblzf liblzf-dev
from_source isal libisal-dev
# glog needs it on x86-64, and Debian's archive is not position-independent.
[[ "$arch" != amd64 ]] || from_source libunwind libunwind-dev

# --- the programs

"$cxx" "${flags[@]}" -c "$ROOT/packaging/tarball/static_runtime.cc" -o "$stage/static_runtime.o"
# The shared libraries of the ordinary programs are replaced by their archives. The archives also need these.
dependencies=(-lbz2 -llz4 -lsnappy -lz -lzstd "/usr/lib/$("$cxx" -print-multiarch)"/libabsl_*.a)
# A GCC that was configured for an old glibc has weak references to the thread functions, which a static link leaves null.
mapfile -t -O "${#dependencies[@]}" dependencies < <(for archive in libstdc++.a libgcc_eh.a; do
  nm --quiet "$("$cxx" -print-file-name="$archive")"
done | awk '$1 == "w" && $2 ~ /pthread/ { print "-Wl,-u," $2 }')

# link_statically PROGRAM: repeats the program's last build step with archives.
link_statically() {
  local word inputs=() allocator=()
  for word in $(ninja -C "$build" -t commands -s "$1"); do
    case "$word" in
      */libfmt.so* | */liblzf.so* | */libisal.so*) ;;
      # After libstdc++, because jemalloc's operator new would conflict with ours.
      */libjemalloc.so*) allocator=(-lstdc++ -ljemalloc) ;;
      *.so | *.so.[0-9]*) inputs+=("${word%%.so*}.a") ;;
      *.o | *.a | -l* | -Wl,--wrap=*) inputs+=("$word") ;;
    esac
  done
  # The linker's warnings are about functions that may call dlopen(); see static_runtime.cc.
  (cd "$build" && "$cxx" -static-pie -pthread -s -Wl,-z,relro,-z,now,--build-id,--gc-sections,-Map="$stage/$1.map" \
    -o "$stage/$name/bin/$1" "$stage/static_runtime.o" \
    -Wl,--start-group "${inputs[@]}" "${archives[@]}" "${dependencies[@]}" -Wl,--end-group "${allocator[@]}") >"$stage/log" 2>&1 ||
    die "could not link $1: $(grep -v -e warning: -e note: "$stage/log" | tail -n 20)"
}
mkdir -p "$stage/$name"/{bin,licenses}
link_statically raftkv-server
link_statically raftkv-cli

# --- the licence of each package that has contributed a header or an archive member

packages="$({
  ninja -C "$build" -t inputs raftkv-server raftkv-cli | grep -E '\.(o|gch)$' | xargs ninja -C "$build" -t deps |
    grep -o '/usr/include/.*'
  grep -ohE '^(/usr)?/lib/[^ (]+\.a\(' "$stage"/*.map | tr -d '('
} | sort -u | xargs realpath | xargs dpkg-query -S | sed 's/: .*//')"
packages="$(printf '%s\n' "$packages" "${compiled[@]}" | sort -u)"
for package in $packages; do
  cp "/usr/share/doc/${package%:*}/copyright" "$stage/$name/licenses/${package%:*}.txt"
  dpkg-query -W -f '${Package} ${Version} (source: ${source:Package} ${source:Version})\n' "$package"
done >"$stage/$name/licenses/PACKAGES"
# The compiler is not Debian's, but its libraries have the same licence.
cp /usr/share/doc/libstdc++6/copyright "$stage/$name/licenses/libstdc++.txt"
say "libstdc++ $("$cxx" -dumpfullversion) (source: gcc $("$cxx" -dumpfullversion))" >>"$stage/$name/licenses/PACKAGES"
cp -rL /usr/share/common-licenses "$stage/$name/licenses/"

install -D -t "$stage/$name/scripts" "$ROOT"/scripts/{lib,start_cluster,stop_cluster}.sh
cp -r "$ROOT"/{CHANGELOG.md,LICENSE,NOTICE,docs,packaging/tarball/README.md} "$stage/$name/"
mkdir -p "$out"
tar -C "$stage" --sort=name --owner=0 --group=0 --numeric-owner --mode=u+rw,go=rX --mtime="@$(source_date)" -c "$name" |
  gzip -n >"$out/$name.tar.gz"
say "$out/$name.tar.gz"
