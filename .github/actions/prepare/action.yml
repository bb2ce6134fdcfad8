name: Prepare
description: Installs what `.ci/setup` needs, in the Debian container of a job.
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - uses: actions/setup-node@v5
      with: {node-version: 26}
    # The checkout belongs to the runner's user, and the job runs as root.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
