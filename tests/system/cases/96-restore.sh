#!/usr/bin/env bash
# Loses all three servers of a site with two nodes, and follows docs/backup.md on hosts with new names.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/members.sh
. lib/node.sh

node_has() { # TEXT
    in_host grep -qx "$1" "$etc/conf/default/cluster.conf"
}
check_nodes_have() { # TEXT DESCRIPTION
    local host
    for host in mta1 mta2; do
        check_within 130 "$host: $2" at "$host" node_has "$1"
    done
}
set_up_node() { # UNIT-TO-MASK
    dpkg_install "$(package)" && mail_server_create && in_host systemctl mask "$1" &&
        in_host env ECCFG_PASSWORD="$secret" /opt/msys/ecelerity/bin/eccfg bootstrap --username admin \
            --fingerprint "$(at cm1 fingerprint)" cm1
}

three_members cm4 cm5 cm6 mta1 mta2
check "mta1 watches" at mta1 set_up_node eccfg-pull.timer
check "mta2 pulls by timer" at mta2 set_up_node eccfg-watch.service
check_equal "masked enabled enabled" "$(at mta2 update_units)" "the timer stands in for a masked watch"
check "a commit before the backup" at cm1 change saved
check "a backup of a member whose key the nodes have only learned" at cm2 in_host "$ecconfigd" backup /root/ecconfigd.tar
at cm2 in_host cat /root/ecconfigd.tar | at cm4 sh_in_host 'cat >/root/ecconfigd.tar'
check "a commit after the backup" at cm1 change lost
at mta2 in_host systemctl start eccfg-pull.service
check_nodes_have lost "it is ahead of the backup"
for host in cm1 cm2 cm3; do
    at "$host" host_halt
done

rm -r "$blocks"
read_blocks backup.md "Restore a whole cluster"
check_equal 6 "$(find "$blocks" -type f | wc -l)" "the guide has the expected command blocks"
for host in cm4 cm5 cm6; do
    at "$host" copy_package "$(package)"
    check "$host: prepare the host" at "$host" block 1
done
check "cm4: restore the first server" at cm4 block 2
check "cm4: the restore can be repeated" at cm4 block 2
check_output 'removed from the list of peers: cm1, cm2, cm3' "cm4: list the new servers" at cm4 block 3 "$secret" "$secret"
fill_in_fingerprint 4 "$(at cm4 fingerprint)"
for host in cm5 cm6; do
    check "$host: join" at "$host" block 4 "$secret"
done
check_within 60 "all members are healthy voters" at cm4 members_are 3 3
for host in mta1 mta2; do
    check "$host: reconnect" at "$host" block 5
done
are_both_ahead() {
    [ "$(in_host env ECCFG_PASSWORD="$secret" eccfg --username admin rollout | grep -c 'keeps a release')" = 2 ]
}
check_within 130 "the status names both nodes" at mta1 are_both_ahead
check_nodes_have lost "it keeps its files"
check "the lost commit is discarded" at mta1 in_host env ECCFG_PASSWORD="$secret" eccfg --username admin rollout retry --allow-older
check_nodes_have saved "it has the restored revision"
check "cm4: check the site" at cm4 block 6 "$secret"

for host in cm4 cm5 cm6 mta1 mta2; do
    at "$host" host_reboot
done
check_within 60 "the cluster is back after a reboot" at cm5 members_are 3 3
check "a commit after the reboot" at cm6 change rebooted
check_nodes_have rebooted "it gets that commit"

# No connection is closed, as after a power failure.
ip -n cm4 link set eth0 down
check_within 30 "an urgent commit without the first server" at cm5 change without-cm4 --config=push.pushOption=now
check_within 45 "mta1: its long poll does not wait for the silent server" at mta1 node_has without-cm4
check_nodes_have without-cm4 "it fails over"
