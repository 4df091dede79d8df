name: Tests before a release
on:
  workflow_call:
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        include:
        - {phases: processes tutorial, root: true}
        - {phases: procedures, root: true}
        - {phases: pods, root: true}
        - {phases: more-pods, root: true}
        - {phases: upgrade, root: true}
        - {phases: release-files, root: true}
    name: ${{ matrix.phases }}
    uses: ./.github/workflows/phases.yaml
    with:
      phases: ${{ matrix.phases }}
      root: ${{ matrix.root }}
      minutes: 180
