name: Soak

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v4
      # The step "container" needs a privileged machine.
      - id: list
        run: echo "steps=$(.ci/soak --list | jq -Rc 'split(" ") - ["container"]')" >>"$GITHUB_OUTPUT"

  soak:
    needs: list
    runs-on: ubuntu-latest
    container: golang:1.27-bookworm
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
        include:
          - { step: databases, packages: mariadb-server-core mariadb-client-core }
          - { step: cdc, packages: pgbouncer }
          - { step: clickhouse, packages: clickhouse-server }
          - { step: queues, packages: mosquitto nats-server rabbitmq-server }
          - { step: buckets, packages: npm }
          - { step: diagnostics, packages: chromium prometheus }
          - { step: arm64, packages: qemu-user }
          - { step: windows, packages: wine binutils-mingw-w64-x86-64 }
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # some steps build earlier releases
      - run: git config --global --add safe.directory "$PWD"
      - run: apt-get update && apt-get install -y openjdk-17-jdk-headless maven postgresql python3-venv pipx ${{ matrix.packages }}
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - if: matrix.step == 'queues'
        run: PIPX_BIN_DIR=/usr/local/bin pipx install 'moto[server]'
      - run: .ci/soak ${{ matrix.step }}
