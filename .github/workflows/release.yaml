name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/tests.yaml

  packages:
    needs: tests
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - name: Check that the tag names this version
        run: grep --line-regexp --fixed-strings "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Install the tools for arm64 and for the kernel
        run: |
          rustup target add aarch64-unknown-linux-gnu
          sudo apt-get update
          sudo apt-get install --yes gcc-aarch64-linux-gnu bc bison flex podman
      - name: Build
        run: |
          cargo fetch --locked
          dist/build --registry "ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" "$RUNNER_TEMP/packages"
          dist/build --kernel "$RUNNER_TEMP/kernel"
          cat "$RUNNER_TEMP/kernel/SHA256SUMS" >> "$RUNNER_TEMP/packages/SHA256SUMS"
          rm "$RUNNER_TEMP/kernel/SHA256SUMS"
      - name: Push the image
        env:
          TOKEN: ${{ github.token }}
          REGISTRY_AUTH_FILE: ${{ runner.temp }}/registries.json
        run: |
          podman login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          dist/push "$RUNNER_TEMP/packages"
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk '/^## / { section++ } section == 1' CHANGELOG.md > "$RUNNER_TEMP/notes.md"
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file "$RUNNER_TEMP/notes.md" \
            "$RUNNER_TEMP"/packages/* "$RUNNER_TEMP"/kernel/*
