name: Chaos

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  chaos:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: python:3.14-trixie
      options: --init --privileged --shm-size 1g
    steps:
      - run: apt-get update && apt-get install --yes jq maven
      # The upgrade tests build earlier engines from the history.
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - run: git config --global --add safe.directory "$PWD"
      - uses: ./.github/actions/toolchains
        with: {java: true}
      # The last release is upgraded from a Python of its time.
      - run: make setup && .venv/bin/uv python install 3.12
        env: {UV_PYTHON_INSTALL_DIR: /opt/python, UV_PYTHON_BIN_DIR: /usr/local/bin}
      - run: make chaos SEED=${{ github.run_number }}

  benchmarks:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      # The first demo of release 0.2.0 runs on the runner's own Python 3.12.
      - uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - uses: ./.github/actions/toolchains
        with: {java: true}
      # The testbed's images are made of Debian's packages.
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      - run: sudo env "PATH=$PATH" "JAVA_HOME=$JAVA_HOME" make chaos NAME=benchmarks
