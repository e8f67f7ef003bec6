# Builds the archives and the wheels when a tag such as v0.2.0 is pushed, and attaches them to a release.
name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
permissions:
  contents: read
jobs:
  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v4
      - name: Build the archive and the wheel
        run: |
          rustup update stable
          python3 -m venv target/tools/python
          target/tools/python/bin/pip install 'maturin==1.17.*' wheel
          .ci/wheel
          archive=$(.ci/archive)
          echo "HARNESS_ARCHIVE=$archive" >>"$GITHUB_ENV"
      - name: Check that the tag is the version
        run: test -f "target/archive/harness-${GITHUB_REF_NAME#v}-$(uname -m)-linux.tar.gz"
      - name: Test the archive, the wheel and the packages
        run: |
          cargo test --locked --test e2e archive:: -- --ignored
          sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
          sudo python3 -B tests/wheels.py linux target/wheels/*.whl
          cargo package --workspace --locked
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.runner }}
          path: |
            target/archive/*.tar.gz*
            target/wheels/*.whl
  release:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          path: target
          merge-multiple: true
      - name: Make the wheel for macOS and Windows
        run: |
          python3 -m venv target/tools/python
          target/tools/python/bin/pip install wheel
          .ci/launcher-wheel target/wheels/*.whl
      - name: Attach all to a release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file CHANGELOG.md target/archive/* target/wheels/*
  action:
    needs: release
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v4
      - name: Install the release as users do, and run the main job
        uses: ./
        with:
          version: ${{ github.ref_name }}
          args: run outage
