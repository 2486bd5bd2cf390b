name: Nightly

on:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  hosted:
    name: ${{ matrix.stage }}
    runs-on: ubuntu-latest
    timeout-minutes: 360
    # Tests that kill processes need an init to reap them.
    container:
      image: node:26-bookworm
      options: --init --shm-size=1g
    strategy:
      fail-fast: false
      matrix:
        stage: [soak, tools, hunts, orders, seeds, members, releases, processes, properties]
    steps:
      - uses: actions/checkout@v4
        with:
          # The compatibility tests build earlier releases.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: .ci/run install
      - name: Install the programs of the long tests
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends systemd valgrind golang-go golang-github-aws-aws-sdk-go-v2-dev
          micromamba create --yes --prefix /opt/long-tests --override-channels --channel conda-forge mongodb=7.0 docker-compose kubernetes-client
      - run: PATH=$PATH:/opt/long-tests/bin npm run nightly -- ${{ matrix.stage }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.stage }}
          path: /tmp/dtp-check-*/*.log

  # The container lab needs root on Debian with cgroup v1, which GitHub's runners do not offer.
  lab:
    name: ${{ matrix.stage }}
    runs-on: [self-hosted, container-lab]
    timeout-minutes: 180
    strategy:
      matrix:
        stage: [containers]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: npm run nightly -- ${{ matrix.stage }}
