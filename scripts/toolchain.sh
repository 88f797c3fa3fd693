#!/usr/bin/env bash
# Installs GCC 16, CMake 4.4 and Node.js 26 from conda-forge, because Debian 12 and 13 have only older versions.
#
#   scripts/toolchain.sh [gcc] [cmake] [node]     default: all three. Only the tests need Node.js
#
# A program that is already recent enough is left alone. The others go to /opt/raftkv-toolchain and become the machine's
# defaults, through /usr/local/bin. GCC's runtime libraries also take precedence over the distribution's, so use this
# script on a build machine or in a container. It requires root and micromamba (https://mamba.readthedocs.io).
#
# To uninstall, delete that directory, its links and wrappers in /usr/local/bin, and
# /etc/ld.so.conf.d/00-raftkv-toolchain.conf. Then run ldconfig.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

home=/opt/raftkv-toolchain
tools=("$@")
(($#)) || tools=(gcc cmake node)
for tool in "${tools[@]}"; do
  case "$tool" in
    -h | --help) usage; exit 0 ;;
    gcc | cmake | node) ;;
    *) die "unknown argument '$tool'; see --help" ;;
  esac
done

# is_at_least VERSION COMMAND...: whether the first number that the command prints is this version or a later one.
is_at_least() {
  [[ "$("${@:2}" 2>/dev/null)" =~ [0-9][0-9.]* ]] && printf '%s\n' "$1" "${BASH_REMATCH[0]}" | sort --check=quiet --version-sort
}

# install_package DIRECTORY PACKAGE. Each has its own directory, so that GCC cannot link the libraries that the others bring.
install_package() {
  ((EUID == 0)) || die "installing $2 requires root"
  command -v micromamba >/dev/null || die "installing $2 requires micromamba in root's PATH, for example in /usr/local/bin; see https://mamba.readthedocs.io"
  say "Installing $2 in $home/$1"
  rm -rf "${home:?}/$1"
  micromamba create --yes --quiet --prefix "$home/$1" --override-channels --channel conda-forge "$2"
}

install_gcc() {
  is_at_least 16 g++ -dumpversion && return
  local triplet="$HOSTTYPE-conda-linux-gnu" name
  install_package gcc "gxx_impl_linux-${HOSTTYPE/x86_/}=16"
  # This file adds the toolchain's directory to the library path of each program, which crashes a static one.
  rm "$home/gcc/lib/gcc/$triplet"/*/specs
  mkdir "$home/gcc/runtime"
  cp -P "$home"/gcc/lib/lib{stdc++,gcc_s,atomic,asan,tsan,ubsan}.so.* "$home/gcc/runtime"
  say "$home/gcc/runtime" >/etc/ld.so.conf.d/00-raftkv-toolchain.conf
  ldconfig
  # With this sysroot, the compiler uses the machine's headers and libraries.
  for name in gcc g++ cc c++; do
    printf '#!/bin/sh\nexec %s --sysroot=/ "$@"\n' "$home/gcc/bin/$triplet-$name" | install /dev/stdin "/usr/local/bin/$name"
    # ccache identifies a compiler by this time, which must be the same for each installation.
    touch --reference="$home/gcc/bin/$triplet-$name" "/usr/local/bin/$name"
  done
}

install_cmake() {
  is_at_least 4.4 cmake --version && return
  install_package cmake cmake=4.4
  ln -sf "$home"/cmake/bin/{cmake,ctest} /usr/local/bin/
}

install_node() {
  is_at_least 26 node --version && return
  install_package node nodejs=26
  ln -sf "$home"/node/bin/{node,npm} /usr/local/bin/
}

"$ROOT/scripts/bootstrap.sh" toolchain
for tool in "${tools[@]}"; do "install_$tool"; done
