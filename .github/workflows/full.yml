name: Nightly

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # The stages of ci:full, and then those that only a release needs. Nothing is published.
  stage:
    strategy:
      fail-fast: false
      matrix:
        stages:
          - types lint test node-listener
          - compute
          - leases serial
          - compute.full
          - leases.full
          - serial.full
          - node-front etcd-3.4 etcd-3.7
          - compute.release leases.release
          - serial.release
          - nginx-uws nginx-node direct-routing
          - mutations
          - image
          - compare
          - packages
    uses: ./.github/workflows/level.yml
    with:
      script: release
      arguments: ${{ matrix.stages }}
      minutes: 300

  search:
    uses: ./.github/workflows/level.yml
    with:
      script: search
      arguments: --minutes=60
      minutes: 100
