#!/usr/bin/env bash
# Lints the shell scripts.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"

top=../..
check "compat passes shellcheck" \
    shellcheck -s sh "$top/compat/init.d/ecconfigd" "$top/compat/ecconfigd_ctl"
packaging() (
    cd "$top" && shellcheck -x packaging/{build,check-portable,launcher,release,run-helper,sign,switch,third-party} \
        packaging/lib/* packaging/{deb,rpm}/p*
)
check "the package scripts pass shellcheck" packaging
check "the Postfix example passes shellcheck" \
    shellcheck "$top"/examples/postfix/{create-instance,eccfg-postfix,probe-*} "$top/tests/postfix-example"
check "the CI and mirror examples pass shellcheck" \
    shellcheck "$top"/examples/{ci/eccfg-ci,mirror/ecconfigd-mirror}
check "the CI scripts pass shellcheck" shellcheck -x -P SCRIPTDIR "$top"/.ci/{run,extended}
check "the tests pass shellcheck" \
    shellcheck -S warning -s bash -x -P SCRIPTDIR run lib/*.sh cases/*.sh ../openapi/run ../platforms/run ../postfix/run \
    ../release/*
check "dash can parse the init script" dash -n "$top/compat/init.d/ecconfigd"
check "dash can parse ecconfigd_ctl" dash -n "$top/compat/ecconfigd_ctl"
