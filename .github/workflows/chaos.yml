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
      image: debian:bookworm
      options: --init --privileged --shm-size 1g
    steps:
      - run: apt-get update && apt-get install --yes ca-certificates curl git make python3-venv
      # The upgrade tests build earlier engines from the history.
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - run: git config --global --add safe.directory "$PWD"
      - run: make chaos SEED=${{ github.run_number }}

  benchmarks:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      # The testbed's images are made of Debian's packages.
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      - run: sudo make chaos NAME=benchmarks
