# The release checks, which scripts/dev/release_checks.py lists: the gate every night, and each other check once a week.
# A manual run includes all checks. See docs/internals/release-checks.md.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: |
          [ "$GITHUB_EVENT_NAME" != schedule ] || night="--night=$(date -u +%u)"
          jobs="$(scripts/dev/release_checks.py --matrix ${night:+"$night"})"
          echo "jobs=$jobs" >>"$GITHUB_OUTPUT"

  check:
    needs: list
    name: ${{ matrix.name }} (${{ matrix.image }})
    runs-on: ${{ matrix.runner }}
    container:
      image: ${{ matrix.image }}
      # Privileged for the full disks of the chaos run, and for the address space that the sanitizers need.
      # Tests keep data in /dev/shm, which has 64 MB by default. Podman cannot store images on an overlay file system.
      options: --privileged --cgroupns=host --shm-size=4g --volume /var/lib/containers
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.list.outputs.jobs) }}
    env:
      RAFTKV_CGROUP: /sys/fs/cgroup/raftkv
    steps:
      - name: Install git and Python
        run: apt-get update -qq && apt-get install -qq -y --no-install-recommends git ca-certificates python3
        env:
          DEBIAN_FRONTEND: noninteractive
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build older commits
      - name: Install micromamba, for the toolchain and the tests with Redis 8, Valkey, S3 and Helm
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: scripts/toolchain.sh
      - name: Create a control group in which tests can limit memory
        run: mkdir "$RAFTKV_CGROUP" && echo +memory >"$RAFTKV_CGROUP/cgroup.subtree_control"
      - run: git config --global --add safe.directory '*'
      - run: scripts/test.sh --release ${{ matrix.name }}
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: ${{ matrix.name }}-${{ strategy.job-index }}
          path: build-checks/*.log
