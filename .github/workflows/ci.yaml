name: Tests for each change
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        include:
        - {phases: operator, root: true} # the demo runs kubelets
        - {phases: member, root: true} # e2e mounts file systems
    name: ${{ matrix.phases }}
    uses: ./.github/workflows/phases.yaml
    with:
      phases: ${{ matrix.phases }}
      root: ${{ matrix.root }}
      minutes: 60
