# This workflow has never run on GitHub. Only its syntax was checked, with actionlint.
# `.ci/run` installs Chromium and the libraries of Debian only as root, and Kubernetes and Helm only
# if it finds micromamba, mamba or conda. Without them, it skips the tests that need them.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          # tests/compatibility takes the earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: bash .ci/run
