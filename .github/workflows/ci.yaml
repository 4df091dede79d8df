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
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
        - phases: verify lint
        - phases: test flux demo-embedded
        - phases: test-long test-core
        - phases: race sim sim-bugs
        - phases: interop browser
          packages: kcat
        - phases: e2e demo # they mount file systems, and run kubelets
          root: true
    name: ${{ matrix.phases }}
    env:
      PHASES: ${{ matrix.phases }}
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
    - if: matrix.packages
      env:
        PACKAGES: ${{ matrix.packages }}
      run: sudo apt-get update && xargs sudo apt-get install --yes <<<"$PACKAGES"
    - if: ${{ !matrix.root }}
      run: xargs .ci/run <<<"$PHASES"
    - if: matrix.root
      run: xargs sudo --preserve-env --set-home env "PATH=$PATH" .ci/run <<<"$PHASES"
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
