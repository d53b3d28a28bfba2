name: Tests

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"
  workflow_call:

permissions:
  contents: read

jobs:
  tier:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.tier == 'release' && 300 || 120 }}
    strategy:
      fail-fast: false
      matrix:
        # The release tier takes hours, so it runs only at night and for tags.
        tier: >-
          ${{ fromJSON((github.event_name == 'schedule' || github.ref_type == 'tag')
          && '["default", "lint", "system", "release"]' || '["default", "lint", "system"]') }}
    env:
      # The nightly run tries new cases in the property tests.
      PROPTEST_RNG_SEED: ${{ github.event_name == 'schedule' && github.run_number || 1 }}
      TIER: ${{ matrix.tier }}
    steps:
      - uses: actions/checkout@v7
        with:
          # The release tier builds the last release.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - name: Run the tier as root, so that it can install its packages
        run: |
          sudo git config --system --add safe.directory "$PWD"
          sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" tests/run "$TIER"
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: logs-${{ matrix.tier }}
          path: target/test-logs

  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: tests/scripts/lint --advisories
