name: Set up
description: Installs Rust, Node.js and micromamba, and allows user namespaces

runs:
  using: composite
  steps:
    - run: rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt && rustup default 1.100
      shell: bash
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      shell: bash
    # Tests run as root, which has no rights over another user's folder inside a user namespace.
    - run: chmod o+x "$HOME"
      shell: bash
