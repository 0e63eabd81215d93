# Prepares a machine, and runs some stages of CI, or the search. Everything else is in the npm script.
name: Level

on:
  workflow_call:
    inputs:
      script:
        type: string
        required: true
      arguments:
        type: string
        default: ''
      minutes:
        type: number
        required: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades build the releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-go@v6
        with:
          go-version: '1.27'
          cache: false
      - uses: actions/setup-python@v6
        with:
          python-version: '3.15'
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: stCarolas/setup-maven@v5
        with:
          maven-version: 3.10.3
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/holdfast
            !~/.cache/holdfast/images
            ~/.cache/go-build
            ~/go/pkg/mod
          key: ${{ inputs.script }}-${{ inputs.arguments }}-${{ hashFiles('src/cli/dev/programs/**', 'harness/servers/programs/**', 'test/servers/needs.ts', 'harness/servers/release.ts') }}
          restore-keys: ${{ inputs.script }}-${{ inputs.arguments }}-
      # The levels install the packages themselves.
      - run: npm ci
        if: inputs.script == 'search'
      # Root installs the missing system packages, and builds the image.
      - run: |
          read -ra arguments <<<"$ARGUMENTS"
          sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" npm run "$SCRIPT" -- "${arguments[@]}"
        env:
          SCRIPT: ${{ inputs.script }}
          ARGUMENTS: ${{ inputs.arguments }}
          HOLDFAST_CI_SINCE: ${{ github.event.pull_request.base.sha || github.event.before }}
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: reports ${{ inputs.script }} ${{ inputs.arguments }}
          path: reports/
          overwrite: true
      # The cache is saved without root.
      - run: sudo chown -R "$USER" ~/.cache ~/go
