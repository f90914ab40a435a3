name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # Includes `cargo test`.
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          # The checks read commit messages, and compare with an earlier commit.
          fetch-depth: 0
          ref: ${{ github.event.pull_request.head.sha }}
      - uses: ./.github/actions/rust
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # As root, because the script installs Debian packages.
      - run: sudo --preserve-env env "PATH=$PATH" .ci/run
        env:
          CHECK_MINUTES: ""
          CI_BASE: ${{ github.event.pull_request.base.sha }}

  others:
    strategy:
      fail-fast: false
      matrix:
        system: [macos-15, windows-2025]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/rust
      - run: cargo test --locked --no-fail-fast
