# For a tag such as v1.0.0: tests, builds the packages, the tarball and the image for x86-64 and arm64, and attaches
# them and the chart to a draft release.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        debian: [12, 13]
    runs-on: ${{ matrix.runner }}
    container:
      image: debian:${{ matrix.debian }}
      # Tests mount small disks, and keep data in /dev/shm, which has 64 MB by default.
      options: --privileged --cgroupns=host --shm-size=4g
    timeout-minutes: 120
    env:
      RAFTKV_CGROUP: /sys/fs/cgroup/raftkv
    steps:
      - name: Install git, which the checkout needs
        run: apt-get update -qq && apt-get install -qq -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$PWD"
      - name: Install micromamba, for the toolchain and the tests with Helm
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: scripts/toolchain.sh
      - run: scripts/dev/release.sh "$GITHUB_REF_NAME" packages
      - name: Create a control group in which tests can limit memory
        run: mkdir "$RAFTKV_CGROUP" && echo +memory >"$RAFTKV_CGROUP/cgroup.subtree_control"
      - run: RAFTKV_REQUIRE_PREREQUISITES=1 scripts/test.sh --quick --ci --pgo
      - name: Build and test the tarball
        if: matrix.debian == 13
        run: |
          scripts/dev/release.sh "$GITHUB_REF_NAME" tarball
          scripts/bootstrap.sh busybox
          unshare --fork --pid --net --mount python3 -B -m tests.packaging.tarball build-release/*.tar.gz
      - uses: actions/upload-artifact@v4
        with:
          name: debian-${{ matrix.debian }}-${{ matrix.runner }}
          path: build-release/raftkv*

  image:
    needs: packages
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: debian-13-${{ matrix.runner }}
          path: build-release
      - run: scripts/dev/release.sh "$GITHUB_REF_NAME" image
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.runner }}
          path: build-release/raftkv-image-*

  release:
    needs: [packages, image]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
          path: build-release
      - run: for part in chart notes; do scripts/dev/release.sh "$GITHUB_REF_NAME" "$part"; done
      - name: Make the draft
        working-directory: build-release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sha256sum raftkv* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file notes.md raftkv* SHA256SUMS
