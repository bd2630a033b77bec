name: Test

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: make check

  quick:
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14"]
    runs-on: ubuntu-24.04
    timeout-minutes: 25
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - run: make demo ONCE=1
      - run: make test
      - run: make test-slow

  suite:
    strategy:
      fail-fast: false
      matrix:
        suite: [promises, product, faults, servers, browser]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # Setup installs Debian's packages, and the fault tests make namespaces.
    container:
      image: debian:bookworm
      options: --init --privileged --shm-size 1g
    steps:
      - run: apt-get update && apt-get install --yes ca-certificates curl git make python3-venv
      - uses: actions/checkout@v5
        # Some of these tests compare with earlier releases.
        with: {persist-credentials: false, fetch-depth: 0}
      - run: git config --global --add safe.directory "$PWD"
      - run: make test-${{ matrix.suite }}

  kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 70
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      # The testbed's images are made of Debian's packages.
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      - run: sudo make test-all NAME=kubernetes
