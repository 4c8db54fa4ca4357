#!/usr/bin/env bash
# ecuser cannot escalate privileges: nothing that we run as root takes its environment, files or terminal
# from ecuser. This covers the units and the package. tests/ecuser.rs covers the programs and init script.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
etc=/opt/msys/ecelerity/etc

as_ecuser() {
    in_host setpriv --reuid ecuser --regid ecuser --clear-groups "$@"
}
server_environment() { # PATTERN
    in_host cat "/proc/$(unit MainPID)/environ" | tr '\0' '\n' | { grep "$1" || true; }
}
host_create
host_boot
check_within 10 "the server responds" live
sh_in_host "umask 077; echo SECRET=of-root >/root/secret"

check_code 1 "ecuser cannot replace environment" as_ecuser ln -sf /root/secret $etc/environment
in_host rm $etc/environment
as_ecuser ln -s /root/secret $etc/environment
check "the server restarts if environment is a link" in_host systemctl restart ecconfigd
check_within 10 "the server responds" live
check_equal "" "$(server_environment of-root)" "the link's target is not in the server's environment"
check_output 'environment.*cannot be read.*ProtectHome' \
    "the journal reports the problem" journal
check_code 0 "the init script restarts it" in_host /etc/init.d/ecconfigd restart
check_code 1 "root's file does not appear in the journal" \
    sh_in_host 'journalctl --no-pager | grep of-root'
as_ecuser rm $etc/environment

as_ecuser sh -c "printf '%s\n' SPY=of-ecuser EXTRA_ARGS='--log-level 5' >$etc/environment"
for unit in ecconfigd ecconfigd-retry eccfg-pull eccfg-put-running eccfg-watch; do
    check_code 1 "$unit takes no environment from ecuser" \
        sh_in_host "systemctl show -p Environment -p EnvironmentFiles -p ExecStart -p ExecStopPost $unit | grep $etc/environment"
    check_equal 0 "$(unit LimitCORE $unit.service)" "$unit has core dumps disabled"
done
check "systemctl restart" in_host systemctl restart ecconfigd
check_equal "" "$(server_environment of-ecuser)" "systemd does not load ecuser's variables"

sh_in_host "mkdir /root/dir && echo cluster_name=default >$etc/cluster.boot"
as_ecuser ln -s /root/dir $etc/.eccfg
as_ecuser sh -c "mkdir $etc/conf && touch $etc/conf/.git"
for unit in eccfg-pull eccfg-put-running; do
    check_code 1 "$unit fails if .eccfg is a link" in_host systemctl start $unit
done
check_code 6 "eccfg store-password fails if .eccfg is a link" \
    sh_in_host 'echo "a long test password" | /opt/msys/ecelerity/bin/eccfg store-password'
check_equal "" "$(in_host ls -A /root/dir)" "nothing was written to the link's target"

sh_in_host 'mkdir -p /srv/project/global && touch /srv/project/.git /srv/project/global/.git'
as_ecuser sh -c "rm -r $etc/conf && ln -s /srv/project $etc/conf"
check "purge" sh_in_host 'dpkg --purge ecconfigd'
check "purge does not follow links" \
    sh_in_host 'test -e /srv/project/.git && test -e /srv/project/global/.git'
