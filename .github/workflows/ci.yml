name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      seed:
        type: string
        default: ""
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          # The compatibility tests build earlier releases.
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
      # The disk and network faults require root.
      - run: sudo -E env "PATH=$PATH" .ci/run
        env:
          TEST_SEED: ${{ inputs.seed }}
