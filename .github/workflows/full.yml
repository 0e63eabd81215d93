name: Full CI

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    uses: ./.github/workflows/level.yml
    with:
      script: ci:full
      minutes: 300

  # It has a machine of its own, so that no test competes with it.
  compare:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v5
        with:
          # The latest release is built from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      # Go builds etcd.
      - uses: actions/setup-go@v6
        with:
          go-version: '1.26'
          cache: false
      - run: npm ci
      - run: npm run bench -- compare
