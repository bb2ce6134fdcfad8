# The gate and all slices. A hosted runner lacks the outside corpora, so each job lists the tests that it leaves out.
name: Gate
on:
  push: {branches: [main]}
  pull_request:
  workflow_call:
permissions: {contents: read}

jobs:
  gate:
    runs-on: ubuntu-latest
    # The tests need Debian, and root for namespaces, mounts and control groups.
    container: {image: "rust:1.100-bookworm", options: --privileged --init}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/prepare
      - run: rustup component add clippy rustfmt
      - run: .ci/run
        env: {TRINE_SLICE: 1}

  list:
    runs-on: ubuntu-latest
    outputs:
      slices: ${{ steps.list.outputs.slices }}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - id: list
        run: .ci/slices --list | jq --raw-input . | jq --slurp --raw-output '"slices=\(.)"' >>"$GITHUB_OUTPUT"

  slice:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        slice: ${{ fromJSON(needs.list.outputs.slices) }}
    runs-on: ubuntu-latest
    container: {image: "rust:1.100-bookworm", options: --privileged --init}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/prepare
      - run: .ci/tier "$SLICE"
        env:
          SLICE: ${{ matrix.slice }}
          TRINE_NO_SKIP: 1
