name: setup
description: Installs the Rust whose formatter and linter the checks use, and frees disk space for the test tools.

runs:
  using: composite
  steps:
    - shell: bash
      run: |
        version=$(sed -n 's/^pub const LINTED_VERSION.*"\(.*\)";$/\1/p' xtask/src/compiler.rs)
        rustup toolchain install "$version" --profile minimal --component clippy,rustfmt
        rustup default "$version"
        sudo rm -rf /usr/local/lib/android /usr/share/dotnet
