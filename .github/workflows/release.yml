# Publishes the release archive when a tag such as v0.2.0 is pushed.
name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
permissions:
  contents: read
jobs:
  archive:
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
      - name: Build the archive
        run: |
          archive=$(.ci/archive)
          echo "HARNESS_ARCHIVE=$archive" >>"$GITHUB_ENV"
      - name: Check that the tag is the version
        run: test -f "target/archive/harness-${GITHUB_REF_NAME#v}-x86_64-linux.tar.gz"
      - name: Test the archive and the packages
        run: |
          cargo test --locked --test e2e archive:: -- --ignored
          cargo package --workspace --locked
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file CHANGELOG.md "$HARNESS_ARCHIVE" "$HARNESS_ARCHIVE.sha256"
  action:
    needs: archive
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - name: Install the release as users do, and run the main job
        uses: ./
        with:
          version: ${{ github.ref_name }}
          args: run outage
