# This workflow has never run on GitHub. Only its syntax was checked, with actionlint.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  # These two run every group of `.ci/run --all`.
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    # `.ci/programs` installs Debian's packages as root. `--init` reaps the processes that tests kill.
    container:
      image: python:3.11-bookworm
      options: --init
    timeout-minutes: 330
    env:
      FULL_RUN: ${{ github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: env.FULL_RUN == 'false'
        run: bash .ci/run
        timeout-minutes: 60
      - if: env.FULL_RUN == 'true'
        uses: mamba-org/setup-micromamba@v2
      - if: env.FULL_RUN == 'true'
        run: bash .ci/run --all
