name: Release

on:
  push:
    tags: ["v*", "engine-v*", "client-v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - uses: ./.github/actions/toolchains
      # The engine's platform wheel is compiled here, for the Python of .python-version.
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends gcc libc6-dev
      - run: sudo env "PATH=$PATH" make release TAG="$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v6
        with: {name: release, path: dist/release, if-no-files-found: error}

  # Only this job may write, and it runs none of the build's tools. A maintainer publishes the draft.
  draft:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with: {name: release}
      - run: sha256sum --check SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "CHANGELOG.md has the highlights, and links to all changes." ./*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
