name: Outdated pins and advisories

on:
  schedule:
    - cron: "43 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  report:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - uses: ./.github/actions/toolchains
      # Naming the shell turns on pipefail, so that an advisory fails the job.
      - run: make outdated | tee --append "$GITHUB_STEP_SUMMARY"
        shell: bash
