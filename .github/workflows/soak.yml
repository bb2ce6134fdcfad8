# Each night: the advisories of the crates, and each part of the soak that this runner has the programs and corpora for.
name: Soak
on:
  schedule: [{cron: "17 1 * * *"}]
  workflow_dispatch:
permissions: {contents: read}

jobs:
  advisories:
    runs-on: ubuntu-latest
    # The tests need Debian, and root for namespaces, mounts and control groups.
    container: {image: "rust:1.100-bookworm", options: --privileged --init}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/prepare
      - run: .ci/setup checks && target/tools/bin/cargo-deny --locked check advisories

  list:
    runs-on: ubuntu-latest
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - id: list
        run: .ci/soak --list | jq --raw-input . | jq --slurp --raw-output '"parts=\(.)"' >>"$GITHUB_OUTPUT"

  part:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    runs-on: ubuntu-latest
    container: {image: "rust:1.100-bookworm", options: --privileged --init}
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/prepare
      - run: rustup component add clippy rustfmt
      - run: .ci/soak "$PART"
        env:
          PART: ${{ matrix.part }}
