# Runs `.ci/run`, which needs root on Debian.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      arguments:
        type: string
        default: ""

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: node:20-bookworm
      # Tests mount file systems, create network namespaces and use io_uring. `--init` reaps the nodes that they kill.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build the earlier releases.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory '*'
      # For the clients in Go, and the scenarios of etcd's Raft.
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      # With it, `.ci/install` installs Helm and MinIO.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: sh .ci/run $ARGUMENTS
        env:
          ARGUMENTS: ${{ inputs.arguments }}
