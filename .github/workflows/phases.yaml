# Runs some phases of .ci/run on one machine. The other workflows divide the tiers among such jobs.
name: Phases
on:
  workflow_call:
    inputs:
      phases: {type: string, required: true}
      root: {type: boolean, default: false}
      minutes: {type: number, required: true} # GitHub ends every job after 360
permissions:
  contents: read
jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    env:
      PHASES: ${{ inputs.phases }}
    steps:
    - uses: actions/checkout@v7
      with:
        fetch-depth: 0 # the upgrade tests build the previous release from the history
        persist-credentials: false
    - uses: actions/setup-go@v7
      with:
        go-version: "1.26"
        check-latest: true
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "21"
    - uses: mamba-org/setup-micromamba@v3
    - if: ${{ !inputs.root && contains(inputs.phases, 'interop') }} # as root, .ci/run installs it
      run: sudo apt-get update && sudo apt-get install --yes kcat
    - if: ${{ !inputs.root }}
      run: xargs .ci/run <<<"$PHASES"
    - if: inputs.root
      run: xargs sudo --preserve-env --set-home env "PATH=$PATH" .ci/run <<<"$PHASES"
