name: Full CI

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The names come from tools/ci/stages.ts.
  stages:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      - id: list
        run: |
          names=$(npm run --silent ci:full -- --names)
          echo "names=$names" >>"$GITHUB_OUTPUT"

  full:
    needs: stages
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.stages.outputs.names) }}
    uses: ./.github/workflows/level.yml
    with:
      script: ci:full
      stage: ${{ matrix.stage }}
      minutes: 270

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
          node-version: 26
      # Go builds etcd.
      - uses: actions/setup-go@v6
        with:
          go-version: '1.27'
          cache: false
      - run: npm ci
      - run: npm run bench -- compare
