# For a tag such as v1.0.0: tests, builds the packages, the image and the chart, and attaches them to a draft release.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-latest
    container:
      image: debian:12
      # Tests mount small disks, and keep data in /dev/shm, which has 64 MB by default.
      options: --privileged --shm-size=4g
    timeout-minutes: 90
    steps:
      - name: Install git, which the checkout needs
        run: apt-get update -qq && apt-get install -qq -y --no-install-recommends git ca-certificates
      - uses: actions/checkout@v4
      - run: scripts/dev/release.sh "$GITHUB_REF_NAME" packages
      - run: scripts/test.sh
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: build-release/*.deb

  release:
    needs: packages
    runs-on: ubuntu-latest
    timeout-minutes: 60
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: packages
          path: build-release
      - run: for part in image chart notes; do scripts/dev/release.sh "$GITHUB_REF_NAME" "$part"; done
      - name: Make the draft
        working-directory: build-release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          sha256sum raftkv* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file notes.md raftkv* SHA256SUMS
