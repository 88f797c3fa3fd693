name: ci
on:
  push:
    branches: [main]
  pull_request:

jobs:
  test:
    runs-on: ubuntu-latest
    container:
      image: debian:13
      # Tests mount small disks, and keep data in /dev/shm, which has 64 MB by default.
      options: --privileged --cgroupns=host --shm-size=4g
    timeout-minutes: 90
    env:
      RAFTKV_CGROUP: /sys/fs/cgroup/raftkv
    steps:
      - name: Install git, which the checkout needs
        run: apt-get update -qq && apt-get install -qq -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
      - name: Install micromamba, for the toolchain and the tests with Helm
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: scripts/toolchain.sh
      - name: Create a control group in which tests can limit memory
        run: mkdir "$RAFTKV_CGROUP" && echo +memory >"$RAFTKV_CGROUP/cgroup.subtree_control"
      - uses: actions/cache@v4
        with:
          path: .cache/ccache
          key: ccache-${{ github.sha }}
          restore-keys: ccache-
      - name: Build and test
        run: .ci/run
        env:
          CCACHE_DIR: ${{ github.workspace }}/.cache/ccache
