# Runs every test with all its cases and fresh seeds, in the jobs of test/tiers.ts. A skipped test fails its job, and so a release.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  job:
    strategy:
      fail-fast: false
      matrix:
        job:
          [
            units,
            simulators,
            clusters,
            storage,
            api,
            clients,
            kafka,
            packaging,
            outside,
            long,
            benchmarks,
          ]
    uses: ./.github/workflows/ci.yml
    with:
      arguments: --nightly ${{ matrix.job }}
