name: package

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: linux-x86_64, system: ubuntu-24.04 }
          - { name: linux-aarch64, system: ubuntu-24.04, target: aarch64 }
          - { name: linux-armv7, system: ubuntu-24.04, target: armv7 }
          - { name: macos-aarch64, system: macos-15 }
          - { name: windows-x86_64, system: windows-2025 }
    runs-on: ${{ matrix.system }}
    # Debian 12, because the wheel and weft-data can need a glibc as new as that of their build.
    # The image provides rustup; a step below selects the compiler.
    container: ${{ startsWith(matrix.name, 'linux') && 'rust:bookworm' || '' }}
    timeout-minutes: 180
    env:
      PACKAGE_URL: ${{ vars.PACKAGE_URL }}
      PACKAGE_MAINTAINER: ${{ vars.PACKAGE_MAINTAINER }}
    steps:
      - uses: actions/checkout@v5
      - name: Check that the tag names the version in Cargo.toml
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: ./.github/actions/rust
      - if: runner.os == 'Linux'
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends python3-venv qemu-user-static
          # The checkout belongs to the user of the runner, and the container runs as root.
          git config --global --add safe.directory "$PWD"
      - if: matrix.name == 'linux-x86_64'
        uses: actions/setup-node@v6
        with:
          node-version: 26
      - if: matrix.name == 'linux-x86_64'
        run: >-
          rustup target add wasm32-unknown-unknown thumbv6m-none-eabi thumbv7em-none-eabi
          thumbv7em-none-eabihf riscv32imc-unknown-none-elf
      - run: ./package --data ${{ matrix.target && format('--target {0}', matrix.target) || '' }}
      # The program is published only in its packages, which have the licence notices.
      - name: Collect the packages
        run: |
          mv target/${{ matrix.target && '*-linux-*/' || '' }}package packages
          rm -f packages/weft packages/weft.exe
      # Two uploads of one name would be written to the same file at once.
      - if: matrix.name != 'linux-x86_64'
        run: rm -f packages/weft_ledger-*.tar.gz packages/weft-client-* packages/weft-tiny-* packages/weft-arduino-*
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.name }}
          path: packages

  release:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          merge-multiple: true
      # A draft, which a maintainer reads and publishes.
      - run: gh release create "$GITHUB_REF_NAME" --draft --repo "$GITHUB_REPOSITORY" ./*
        env:
          GH_TOKEN: ${{ github.token }}
