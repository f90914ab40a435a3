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
      matrix:
        # The oldest Ubuntu, because a wheel needs the glibc of its build machine or a later one.
        include:
          - { name: linux-x86_64, system: ubuntu-22.04 }
          - { name: linux-aarch64, system: ubuntu-22.04, target: aarch64, gcc: aarch64-linux-gnu }
          - { name: linux-armv7, system: ubuntu-22.04, target: armv7, gcc: arm-linux-gnueabihf }
          - { name: macos-aarch64, system: macos-15 }
          - { name: windows-x86_64, system: windows-2025 }
    runs-on: ${{ matrix.system }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - if: matrix.gcc
        run: sudo apt-get update && sudo apt-get install --yes gcc-${{ matrix.gcc }} qemu-user-static
      - if: matrix.name == 'linux-x86_64'
        run: >-
          rustup target add wasm32-unknown-unknown thumbv6m-none-eabi thumbv7em-none-eabi
          thumbv7em-none-eabihf riscv32imc-unknown-none-elf
      - run: ./package ${{ matrix.target && format('--target {0}', matrix.target) || '' }}
      - name: Name the program after its platform
        run: |
          mv target/${{ matrix.target && '*-linux-*/' || '' }}package packages
          cd packages
          if [ -f weft.exe ]; then ending=.exe; else ending=; fi
          mv "weft$ending" "weft-${{ matrix.name }}$ending"
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.name }}
          path: packages

  release:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      # A draft, which a maintainer reads and publishes.
      - run: gh release create "$GITHUB_REF_NAME" --draft --repo "$GITHUB_REPOSITORY" ./*
        env:
          GH_TOKEN: ${{ github.token }}
