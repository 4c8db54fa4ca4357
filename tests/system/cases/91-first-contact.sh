#!/usr/bin/env bash
# On a fresh host, units can be enabled, restarted and bootstrapped in any order.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/node.sh

timers=(eccfg-pull.timer eccfg-put-running.timer)
planned() { # TIMER
    [ "$(unit NextElapseUSecMonotonic "$1")" != infinity ] && is_active "$1"
}
skipped() {
    [ "$(unit ConditionResult eccfg-pull.service)" = no ] &&
        [ "$(unit ConditionTimestampMonotonic eccfg-pull.service)" != 0 ]
}
pulled() {
    [ "$(in_host cat "$etc/conf/default/late.conf")" = late ]
}

host_create
# Preset the initial password, as in an unattended installation.
install -d "$host_root/etc/credstore"
echo 'chosen-before' >"$host_root/etc/credstore/admin-password"
mkdir -p "$host_root/etc/systemd/system/multi-user.target.wants"
ln -s /usr/lib/systemd/system/eccfg-watch.service "$host_root/etc/systemd/system/multi-user.target.wants/"
host_boot
check_equal "" "$(in_host systemctl show --property=After --value eccfg-watch.service | grep -o network-online.target || true)" \
    "eccfg-watch does not delay the boot by waiting for the network"
check "it runs before there is a working copy" is_active eccfg-watch.service
in_host systemctl --quiet disable --now eccfg-watch.service

check "the timers are enabled first" in_host systemctl --quiet enable --now "${timers[@]}"
check_within 90 "the service is skipped without a working copy" skipped
check "the timers are restarted" in_host systemctl restart "${timers[@]}"
for timer in "${timers[@]}"; do
    check_within 30 "$timer is scheduled" planned "$timer"
done

check_code 3 "the server has never run" is_active ecconfigd.service
bootstrap() {
    in_host env ECCFG_PASSWORD='chosen-before' /opt/msys/ecelerity/bin/eccfg --username admin bootstrap
}
check_output '^A    .*/conf/default/ecelerity.conf$' "eccfg bootstrap starts the server and waits for its certificate" bootstrap
check_equal "disabled enabled enabled" "$(update_units)" "a node that has the timer keeps it"
store_password
export PASSWORD='chosen-before'
git_admin clone --quiet "$(repository)" "$WORK/clone-late"
commit "$WORK/clone-late" default/late.conf late 2>/dev/null
check_within 120 "the timer pulls although it was started before the bootstrap" pulled
check "the timers are restarted again" in_host systemctl restart "${timers[@]}"
for timer in "${timers[@]}"; do
    check_within 30 "$timer is scheduled" planned "$timer"
done
