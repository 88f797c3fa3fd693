#!/usr/bin/env bash
# Runs the README's commands, or another command, on a bare Debian: a root that debootstrap creates, with a clean clone
# and the programs of scripts/toolchain.sh. It takes minutes, and needs root, micromamba and a Debian mirror.
#
#   scripts/dev/bare_debian.sh [--suite trixie] [--dir FOLDER] [--tests | -- COMMAND]
#
#   --suite NAME   bookworm (Debian 12), trixie (Debian 13, the default) or testing
#   --dir FOLDER   keep the root (about 5 GB) in this folder, and reuse it if it exists. The clone is FOLDER/raftkv.
#                  By default the root is temporary
#   --tests        also run scripts/test.sh, and then its --ci tier
#   -- COMMAND     run this shell command in the clone instead
#
# The clone has HEAD, without uncommitted changes. The root uses this machine's mirror and its ccache.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

suite=trixie
root=""
# The lines of the README that begin with a prompt are its example, whose last reply is 42.
example="sed -n 's/^[$] //p' README.md | bash -ex | tail -n 1 | grep -x 42"
example+=' && ./scripts/start_cluster.sh && ./scripts/demo.sh && ./scripts/stop_cluster.sh'
commands="set -x && ./scripts/start_cluster.sh && $example"
while (($#)); do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --suite) suite="${2:?--suite needs a name}"; shift ;;
    --dir) root="$(absolute "${2:?--dir needs a folder}")"; shift ;;
    --tests) commands="set -x && ./scripts/start_cluster.sh && ./scripts/test.sh && $example && ./scripts/test.sh --ci" ;;
    --) commands="${*:2}"; break ;;
    *) die "unknown argument '$1'; see --help" ;;
  esac
  shift
done
((EUID == 0)) || die "needs root, for debootstrap and chroot"
command -v micromamba >/dev/null || die "micromamba is not installed; see https://mamba.readthedocs.io"
"$ROOT/scripts/bootstrap.sh" bare

if [[ -z "$root" ]]; then
  root="$(mktemp -d "${TMPDIR:-/tmp}/raftkv-bare-XXXXXX")"
  trap 'rm -rf --one-file-system "$root"' EXIT
fi
bootstrap_debian "$suite" "$root"
install "$(command -v micromamba)" "$root/usr/local/bin/"

git init -q "$root/raftkv"
git -C "$root/raftkv" fetch -q --update-shallow "$ROOT" HEAD
git -C "$root/raftkv" checkout -q --force --detach FETCH_HEAD
cache="${CCACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/ccache}"
mkdir -p "$cache" "$root/root/.cache/ccache"

# In namespaces of its own, so that no process or mount outlives the command.
# shellcheck disable=SC2016  # the inner shell expands these
timeout --foreground 4h unshare --fork --pid --kill-child --mount bash -c '
  mount --bind "$1" "$1" && mount -t proc proc "$1/proc" && mount --rbind /dev "$1/dev" &&
    mount --rbind /sys "$1/sys" && mount --bind "$3" "$1/root/.cache/ccache" &&
    exec chroot "$1" /usr/bin/env -i --chdir=/raftkv PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root \
      NODE_EXTRA_CA_CERTS=/etc/ssl/machine-ca.crt MAMBA_SSL_VERIFY=/etc/ssl/machine-ca.crt \
      http_proxy="${http_proxy:-}" https_proxy="${https_proxy:-}" bash -c "$2"
' bash "$root" "scripts/toolchain.sh && $commands" "$cache" || die "failed on Debian $(<"$root/etc/debian_version") after $SECONDS s"
say "Passed on Debian $(<"$root/etc/debian_version") in $SECONDS s."
