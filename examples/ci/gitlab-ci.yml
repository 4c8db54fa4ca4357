# Copy this file to .gitlab-ci.yml. See docs/automation.md.
#
# Variables:                      ECCFG_SERVER, ECCFG_FINGERPRINT
# Masked variable:                ECCFG_READ_TOKEN
# Masked and protected variable:  ECCFG_DEPLOY_TOKEN, limited to the environment "production"
#
# The runner needs the ecconfigd package and must reach the server. Give each job a fresh runner, because a merge
# request can run any command on it.
variables:
  GIT_DEPTH: "0"
  SUBCLUSTER: production

check:
  stage: test
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  script:
    - ECCFG_TOKEN=$ECCFG_READ_TOKEN /usr/share/ecconfigd/examples/ci/eccfg-ci check

deploy:
  stage: deploy
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  environment: production
  resource_group: production
  timeout: 70m
  allow_failure:
    # The change awaits approval.
    exit_codes: 11
  script:
    - ECCFG_TOKEN=$ECCFG_DEPLOY_TOKEN /usr/share/ecconfigd/examples/ci/eccfg-ci deploy --timeout 3600
