# The checks that take too long for each change. docs/internals/testing.md describes them.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.name }}
    runs-on: ${{ matrix.runner || 'ubuntu-latest' }}
    container:
      image: ${{ matrix.image || 'debian:13' }}
      # For the full disks of the chaos run, and for the address space that the sanitizers need.
      # Tests keep data in /dev/shm, which has 64 MB by default.
      options: --privileged --shm-size=4g
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: full
            run: scripts/test.sh --full
          - name: full-debian-12
            image: debian:12
            run: scripts/test.sh --full
          - name: ubuntu-24.04
            image: ubuntu:24.04
            run: scripts/test.sh
          - name: arm64
            runner: ubuntu-24.04-arm
            run: scripts/test.sh
          - name: bare-debian
            run: scripts/dev/platforms.sh bookworm trixie
          - name: newest-compilers
            run: scripts/dev/platforms.sh testing clang
          - name: tarball-and-mixed-cluster
            run: scripts/dev/platforms.sh tarball arm64 mixed
          - name: pgo
            run: scripts/test.sh --pgo
          - name: asan
            run: scripts/test.sh --asan
          - name: tsan
            run: scripts/test.sh --tsan
          - name: nounity
            run: scripts/build.sh nounity
          - name: tidy
            run: scripts/dev/tidy.sh
          - name: simulator
            run: scripts/build.sh release raftkv-sim && build/raftkv-sim --seeds 10000 --start "$((GITHUB_RUN_NUMBER * 10000))"
          - name: simulator-liveness
            run: scripts/build.sh release raftkv-sim && build/raftkv-sim --liveness --seeds 5000 --start "$((GITHUB_RUN_NUMBER * 5000))"
          - name: simulator-proxy
            run: scripts/build.sh release raftkv-sim && build/raftkv-sim --proxy --seeds 5000 --start "$((GITHUB_RUN_NUMBER * 5000))"
          - name: simulator-shards
            run: scripts/build.sh release raftkv-sim && build/raftkv-sim --shards --seeds 10000 --start "$((GITHUB_RUN_NUMBER * 10000))"
          - name: simulator-changes
            run: scripts/build.sh release raftkv-sim && build/raftkv-sim --changes --seeds 5000 --start "$((GITHUB_RUN_NUMBER * 5000))"
          - name: simulator-shards-changes
            run: scripts/build.sh release raftkv-sim && build/raftkv-sim --shards --changes --seeds 5000 --start "$((GITHUB_RUN_NUMBER * 5000))"
          - name: valkey-suite
            run: scripts/dev/redis_suite.sh --valkey --jobs 2
          - name: model
            run: scripts/dev/model.sh
          - name: mutants
            run: scripts/dev/mutants.sh
          - name: chaos
            run: scripts/dev/chaos.sh --minutes 30
          - name: chaos-shards
            run: scripts/dev/chaos.sh --shards --minutes 30
          - name: chaos-sidecar
            run: scripts/dev/chaos.sh --sidecar --secure --minutes 20
          - name: chaos-tsan
            run: scripts/dev/chaos.sh --tsan --nodes 3 --minutes 10
          - name: hostile
            run: scripts/dev/hostile.sh --minutes 30
          - name: soak
            run: scripts/dev/soak.sh --minutes 120
          - name: upgrade
            run: scripts/dev/upgrade.sh --minutes 10 --shards --secure --backup
          - name: fuzz
            run: scripts/dev/fuzz.sh 600 # seconds for each target
          - name: redis-suite
            run: scripts/dev/redis_suite.sh
          - name: redis-suite-sidecar
            run: scripts/dev/redis_suite.sh --sidecar
          - name: applications
            run: scripts/dev/apps.sh && scripts/dev/apps.sh --sidecar
    steps:
      - name: Install git, which the checkout needs
        run: apt-get update -qq && apt-get install -qq -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade test builds an older commit
      - name: Install micromamba, without which the tests with Redis 8, Valkey, S3 and Helm are skipped
        if: startsWith(matrix.name, 'full')
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$PWD" && scripts/bootstrap.sh build run test
      - run: ${{ matrix.run }}
