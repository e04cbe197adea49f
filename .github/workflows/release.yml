name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - name: Install the cross-compilers
        run: |
          grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          rustup target add aarch64-unknown-linux-gnu aarch64-apple-darwin
          sudo apt-get update
          sudo apt-get install -y gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user
          python3 -m venv "$RUNNER_TEMP/zig"
          "$RUNNER_TEMP/zig/bin/pip" install cargo-zigbuild
          echo "$RUNNER_TEMP/zig/bin" >>"$GITHUB_PATH"
      - name: Build
        env:
          PUBLIC_KEY: ${{ vars.RELEASE_PUBLIC_KEY }}
        run: |
          printenv PUBLIC_KEY >"$RUNNER_TEMP/key.pub"
          cargo xtask release --key "$RUNNER_TEMP/key.pub" \
            --url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME" \
            --target x86_64-unknown-linux-gnu --target aarch64-unknown-linux-gnu --target aarch64-apple-darwin
      - uses: actions/upload-artifact@v4
        with:
          name: release-files
          path: target/release-files

  # A job of its own, so that no dependency's build script runs beside the private key.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release-files
      - name: Sign, and upload a draft
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
          RELEASE_KEY: ${{ secrets.RELEASE_KEY }}
        run: |
          (umask 077 && printenv RELEASE_KEY >"$RUNNER_TEMP/key")
          ssh-keygen -Y sign -n skep-release -f "$RUNNER_TEMP/key" SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." ./*
