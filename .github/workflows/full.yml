name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # It includes ci:full, and publishes nothing.
  release:
    uses: ./.github/workflows/level.yml
    with:
      script: release
      minutes: 350

  search:
    uses: ./.github/workflows/level.yml
    with:
      script: search
      arguments: --minutes=60
      minutes: 100
