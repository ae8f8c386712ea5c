name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    # As root on Debian, .ci/run installs the programs that it needs. Tests kill processes, and `--init` reaps their children.
    # The network tests create namespaces, mount a file and turn on forwarding, which only a privileged container may do.
    container:
      # .ci/run installs the packages of Debian 12, such as PostgreSQL 15.
      image: node:26-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade rehearsal builds the previous release from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # .ci/run uses micromamba for the programs that Debian lacks.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - if: github.event_name != 'schedule' && github.ref_type != 'tag'
        run: .ci/run
      # Weekly, and for a release: all tests, in their full size.
      - if: github.event_name == 'schedule' || github.ref_type == 'tag'
        run: .ci/run release
        env:
          FULL_SIZE: "1"

  # The upgrades and the tests with a database, on the newest minor version of each supported PostgreSQL.
  versions:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        postgres: [14, 15, 16, 17, 18, 19]
    services:
      postgres:
        image: postgres:${{ matrix.postgres }}
        env:
          POSTGRES_PASSWORD: tests
        ports: ["5432:5432"]
        options: --health-cmd "pg_isready -h 127.0.0.1" --health-interval 2s --health-retries 30
    env:
      TEST_DATABASE_URL: postgres://postgres:tests@127.0.0.1:5432/postgres
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci --no-audit --no-fund
      - run: psql "$TEST_DATABASE_URL" -c 'alter system set autovacuum = off' -c 'alter system set fsync = off' -c 'select pg_reload_conf()'
      - run: npm run test:slow -- upgrades
      - run: npm run test:slow -- smoke integration --jobs=1

  # What users install. The development packages never reach them.
  audit:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm audit --omit=dev

  # The first steps of a user, with the embedded PostgreSQL.
  systems:
    runs-on: ${{ matrix.system }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        system: [windows-latest, macos-latest]
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci --no-audit --no-fund
      - run: npm run demo
      - run: node test/e2e/package/run-table.js

  # The image has no embedded PostgreSQL, so the demo gets a server.
  image:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    services:
      postgres:
        image: postgres:17
        env:
          POSTGRES_PASSWORD: tests
        ports: ["5432:5432"]
        options: --health-cmd "pg_isready -h 127.0.0.1" --health-interval 2s --health-retries 30
    env:
      DATABASE_URL: postgres://postgres:tests@127.0.0.1:5432/postgres
    steps:
      - uses: actions/checkout@v7
      - run: echo "SLUICE_TAG=$(jq --raw-output .version package.json)" >> "$GITHUB_ENV"
      - run: docker build --tag "sluice:$SLUICE_TAG" .
      - run: test "$(docker run --rm "sluice:$SLUICE_TAG" --version)" = "$SLUICE_TAG"
      - run: docker run --rm --network host --env DATABASE_URL "sluice:$SLUICE_TAG" demo

  tarball:
    if: github.ref_type == 'tag'
    needs: [check, versions, audit, image]
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          # The Dockerfile's Node.
          node-version: 26
      - name: The tag names the version of the package
        run: test "$GITHUB_REF_NAME" = "v$(node --print 'require("./package.json").version')"
      - run: npm ci --no-audit --no-fund
      - run: npm pack
      - run: node test/e2e/package/check.js --git sluice-*.tgz
      - uses: actions/upload-artifact@v7
        with:
          name: sluice-${{ github.ref_name }}
          path: sluice-*.tgz
          if-no-files-found: error
