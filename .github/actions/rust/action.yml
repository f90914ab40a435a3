name: rust
description: Selects the compiler that deploy/Containerfile names

runs:
  using: composite
  steps:
    - shell: bash
      run: |
        version=$(sed -n 's/^ARG RUST=//p' deploy/Containerfile)
        rustup toolchain install "$version" --profile minimal --component clippy,rustfmt --no-self-update
        echo "RUSTUP_TOOLCHAIN=$version" >>"$GITHUB_ENV"
