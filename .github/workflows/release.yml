name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  release:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: "1.27.x"
      # The output is outside the checkout, because an untracked file would mark the version as dirty.
      - run: .ci/release "$RUNNER_TEMP/release"
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "" "$RUNNER_TEMP"/release/*
        env:
          GH_TOKEN: ${{ github.token }}
