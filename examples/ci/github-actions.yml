# Copy this file to .github/workflows/mail.yml. See docs/automation.md.
#
# Repository variables:                    ECCFG_SERVER, ECCFG_FINGERPRINT
# Repository secret:                       ECCFG_READ_TOKEN
# Secret of the environment "production":  ECCFG_DEPLOY_TOKEN. Allow only the branch main to use that environment.
#
# The runner needs the ecconfigd package and must reach the server. Give each job a fresh runner, because a pull
# request can run any command on it.
name: Mail configuration

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

env:
  ECCFG_SERVER: ${{ vars.ECCFG_SERVER }}
  ECCFG_FINGERPRINT: ${{ vars.ECCFG_FINGERPRINT }}
  SUBCLUSTER: production

jobs:
  check:
    if: github.event_name == 'pull_request'
    runs-on: self-hosted
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: /usr/share/ecconfigd/examples/ci/eccfg-ci check --format github
        env:
          ECCFG_TOKEN: ${{ secrets.ECCFG_READ_TOKEN }}

  deploy:
    if: github.event_name == 'push'
    runs-on: self-hosted
    environment: production
    concurrency: production
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: /usr/share/ecconfigd/examples/ci/eccfg-ci deploy --timeout 3600
        env:
          ECCFG_TOKEN: ${{ secrets.ECCFG_DEPLOY_TOKEN }}
