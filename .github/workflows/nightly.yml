name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/ci.yml
    with:
      command: .ci/nightly
  # The remaining jobs search for longer than .ci/nightly does.
  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        tool: [sim, fuzz, chaos]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: sudo apt-get update && sudo apt-get install -y nats-server
      - run: npm ci
      - run: npm run ${{ matrix.tool }} -- --minutes 30
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        engine: [classic-level, rocksdb]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: sudo apt-get update && sudo apt-get install -y nats-server
      - run: npm ci
      - run: npm run soak -- --soak ${{ matrix.engine }}
