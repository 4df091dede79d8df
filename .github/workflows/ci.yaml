name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
  - cron: "17 4 * * 1" # new vulnerabilities are reported without a change of ours
  workflow_call:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
    - uses: actions/checkout@v4
      with:
        fetch-depth: 0 # the upgrade tests build earlier releases from the history
        persist-credentials: false
    - uses: actions/setup-go@v5
      with:
        go-version: "1.26"
    - uses: actions/setup-java@v4
      with:
        distribution: temurin
        java-version: "21"
    - uses: mamba-org/setup-micromamba@v2
    - run: .ci/run
  govulncheck:
    runs-on: ubuntu-24.04
    steps:
    - uses: actions/checkout@v4
      with:
        persist-credentials: false
    - uses: actions/setup-go@v5
      with:
        go-version: "1.26"
        check-latest: true
    - run: make vulncheck
