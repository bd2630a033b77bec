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
      - uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - uses: ./.github/actions/toolchains
      - run: make check

  quick:
    strategy:
      fail-fast: false
      matrix:
        python: ["3.14", "3.15"]
    runs-on: ubuntu-24.04
    timeout-minutes: 25
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - uses: ./.github/actions/toolchains
      - run: make demo ONCE=1
      - run: make test
      - run: make test-slow

  suite:
    strategy:
      fail-fast: false
      matrix:
        suite: [promises, product, faults, servers, browser, compiled]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # Setup installs Debian's packages, and the fault tests make namespaces.
    container:
      image: python:3.14-trixie
      options: --init --privileged --shm-size 1g
    steps:
      - run: apt-get update && apt-get install --yes jq maven
      - uses: actions/checkout@v5
        # Some of these tests compare with earlier releases.
        with: {persist-credentials: false, fetch-depth: 0}
      - run: git config --global --add safe.directory "$PWD"
      - uses: ./.github/actions/toolchains
        with: {java: true}
      - run: make test-${{ matrix.suite }}

  kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 70
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false, fetch-depth: 0}
      - uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - uses: ./.github/actions/toolchains
        with: {java: true}
      # The testbed's images are made of Debian's packages.
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      - run: sudo env "PATH=$PATH" "JAVA_HOME=$JAVA_HOME" make test-all NAME=kubernetes

  # The commands of docs/start/kubernetes.md. GitHub's image has Docker, kind, Helm and kubectl.
  trial:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: kind create cluster --wait 5m
      - run: container/load-images kind
      - run: >-
          helm install flowplane charts/flowplane -n flowplane --create-namespace
          -f charts/flowplane/trial.yaml --wait --wait-for-jobs --timeout 15m
      - run: |
          kubectl -n flowplane port-forward deployment/edge 8080 8443 26500 &
          curl --fail --retry 30 --retry-delay 2 --retry-all-errors http://localhost:8080/accounts/signup/
      - if: failure()
        run: kubectl get pods,events --all-namespaces
