# A tag such as v0.4.0 makes a release. CONTRIBUTING.md lists the settings of the repository that this reads.
name: Release
on:
  push: {tags: ["v*"]}
permissions: {contents: read}

jobs:
  gate:
    uses: ./.github/workflows/gate.yml

  release:
    needs: gate
    permissions: {contents: write, packages: write}
    runs-on: ubuntu-latest
    container: {image: "rust:1.100-bookworm"}
    # On 2 cores, each of the two builds takes up to 50 minutes.
    timeout-minutes: 240
    defaults:
      run: {shell: bash}
    env:
      HOST: ${{ vars.REGISTRY || 'ghcr.io' }}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: ./.github/actions/prepare
      - run: .ci/setup checks release cross && rustup target add aarch64-unknown-linux-gnu
      - run: target/tools/bin/cargo-deny --locked check advisories
      - run: deploy/release --tag "$GITHUB_REF_NAME" --architecture amd64 --architecture arm64 --registry "$HOST/${GITHUB_REPOSITORY_OWNER,,}"
        env:
          DEBFULLNAME: ${{ vars.DEBFULLNAME }}
          DEBEMAIL: ${{ vars.DEBEMAIL }}
      - name: Push the image and the chart
        run: |
          export PATH=$PWD/target/tools/helm4/bin:$PATH
          skopeo login "$HOST" --username "$LOGIN" --password-stdin <<<"$PASSWORD"
          helm registry login "$HOST" --username "$LOGIN" --password-stdin <<<"$PASSWORD"
          deploy/publish target/dist
        env:
          LOGIN: ${{ vars.REGISTRY_USER || github.actor }}
          # The job's own token must not go to another registry.
          PASSWORD: ${{ vars.REGISTRY && secrets.REGISTRY_PASSWORD || !vars.REGISTRY && github.token || '' }}
      - name: Publish the files
        run: |
          apt-get update && apt-get install --yes gh
          gh release create "$GITHUB_REF_NAME" --title "Trine ${GITHUB_REF_NAME#v}" --notes "CHANGELOG.md has the changes and the upgrade steps." target/dist/*
        env:
          GH_TOKEN: ${{ github.token }}
