#!/usr/bin/env bash
# Checks that every member reports its true status after a removal, a restored disk, a partition, a power
# failure and an address change, and after two members are lost. Recovery follows docs/troubleshooting.md.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/members.sh

status() {
    in_host systemctl status --no-pager --full ecconfigd
}
ready_is() { # CODE WORD
    local response
    response=$(in_host_network curl --silent --insecure --max-time 10 --write-out ' %{http_code}' "$server/readyz") || true
    [[ $response == "$2"* && $response == *" $1" ]]
}
status_has() { # TEXT
    status | grep -F -- "$1" >/dev/null
}
newest_revision() {
    curl_as admin "$server/subclusters/default?consistent" | sed 's/.*"revision":\([0-9]*\).*/\1/'
}
none_is_behind() { # COUNT
    in_host "$ecconfigd" members >"$WORK/members" && [ "$(awk '$6 == "0"' "$WORK/members" | wc -l)" -eq "$1" ]
}
# A returning member may trigger an election, so these look up the current state on every attempt.
role_is_accurate() { # MEMBER-COUNT
    local now
    now=$(leader) && case $now in
        "$host_machine") status_has "leader of $1 members" ;;
        *) status_has "follower of $now, $1 members" ;;
    esac
}
revision_is_accurate() {
    local newest
    newest=$(newest_revision) && [ -n "$newest" ] && status_has "default at $newest,"
}
# Compares the status of each healthy host with the cluster's actual state.
check_status() { # WHEN HOSTS…
    local when=$1 host
    shift
    for host in "$@"; do
        check_within 30 "$when, $host: /readyz" at "$host" ready_is 200 ok
        check_within 20 "$when, $host: the status shows its role" at "$host" role_is_accurate $#
        check_within 20 "$when, $host: the status shows the latest revision" at "$host" revision_is_accurate
        check_within 20 "$when, $host: no member is behind" at "$host" none_is_behind $#
    done
}

three_members
at cm1 in_host env EXTRA_ARGS='--log-level 5' /etc/init.d/ecconfigd restart >/dev/null
check_within 30 "the password is set at log level 5" at cm1 set_password admin "$secret"
check_within 5 "the journal records who set the password" at cm1 sh_in_host \
    "journalctl -u ecconfigd | grep 'root set the password of account admin from cm1'"
check "a commit" at cm1 change one
check_status "after joining" cm1 cm2 cm3
check_output 'root set the password of account admin from cm1' "the audit record is replicated" \
    at cm3 in_host "$ecconfigd" audit

# Users who cannot read the server's files get a permission error.
for command in members users audit verify; do
    check_code 3 "ecconfigd $command as another user" at cm1 in_host runuser -u nobody -- "$ecconfigd" "$command"
done

# A member is removed from the peers, and detects that.
in_clone=$WORK/clone-statements
at cm1 git_admin clone --quiet "$(at cm1 repository global)" "$in_clone"
cp "$in_clone/msgc_server.conf" "$WORK/all-listed"
sed -i '/cm3/d' "$in_clone/msgc_server.conf"
check "cm3 is removed from the peers" at cm1 commit "$in_clone" note.conf "cm3 leaves"
check_within 15 "cm3, removed: /readyz" at cm3 ready_is 503 removed:
check_within 5 "cm3, removed: the status" at cm3 status_has "REMOVED from the cluster"
check_code 1 "cm3, removed: ecconfigd members" at cm3 in_host "$ecconfigd" members
check_output 'this server was removed from the cluster' "cm3, removed: the journal" at cm3 journal -p warning
check_code 22 "cm3, removed: stale files are not served" at cm3 curl_as admin "$server/config/default/boot/default/cluster.conf"
check_status "without cm3" cm1 cm2
cp "$WORK/all-listed" "$in_clone/msgc_server.conf"
check "cm3 is listed again" at cm1 commit "$in_clone" note.conf "cm3 is back"
check_within 60 "all members are voters again" at cm1 members_are 3 3
check "another commit" at cm3 change two
check_status "after the removal" cm1 cm2 cm3

stop() {
    in_host systemctl stop ecconfigd.socket ecconfigd.service
}
start() {
    in_host systemctl start ecconfigd.socket ecconfigd.service
}
# Restore a disk snapshot with the same membership but without the latest commits.
at cm3 stop
check "cm3: its disk is copied" at cm3 sh_in_host "cp -a /var/ecconfigd /var/ecconfigd.old"
at cm3 start
check_within 60 "cm3: it is back" at cm3 members_are 3 3
check "a commit after that" at cm3 change "two and a half"
at cm3 stop
check "cm3: the copy is restored" at cm3 sh_in_host "rm -r /var/ecconfigd && mv /var/ecconfigd.old /var/ecconfigd"
at cm3 start
check_within 60 "cm3: it votes again" at cm3 members_are 3 3
check_status "after the copy" cm1 cm2 cm3

# Restore a disk from before the member last joined, when it had a different log.
at cm3 stop
check "cm3: its disk is saved" at cm3 sh_in_host "cp -a /var/ecconfigd /var/ecconfigd.old && rm /var/ecconfigd/cluster/log /var/ecconfigd/cluster/journal-*"
at cm3 start
check_within 60 "cm3: it is resynchronized" at cm3 members_are 3 3
check "a commit after that" at cm3 change three
at cm3 stop
check "cm3: the old disk is restored" at cm3 sh_in_host "rm -r /var/ecconfigd && mv /var/ecconfigd.old /var/ecconfigd"
at cm3 start
check_within 60 "cm3: it rejoins automatically" at cm3 members_are 3 3
check_status "after the old disk" cm1 cm2 cm3

# A network partition.
ip -n cm2 link set eth0 down
check_within 20 "cm2, cut off: /readyz" at cm2 ready_is 503 no-leader:
check_within 10 "cm2, cut off: the status" at cm2 status_has "NO LEADER"
ip -n cm2 link set eth0 up
check_status "after the partition" cm1 cm2 cm3

# Simulate a power failure on the leader.
lost=$(at cm1 leader)
left=(cm1 cm2 cm3)
left=("${left[@]/$lost/}")
at "$lost" host_halt
# shellcheck disable=SC2068 # drops the empty word that replaced the lost host
for host in ${left[@]}; do
    check_within 30 "$host, without $lost: /readyz" at "$host" ready_is 200 ok
done
at "$lost" host_boot
check_within 60 "$lost: it is back" at "$lost" members_are 3 3
check_status "after the loss" cm1 cm2 cm3

# All members get new addresses at the same time, and the peers file still has the old ones.
blocks=$WORK/replication-$$
read_blocks troubleshooting.md "Cluster problems"
check_equal 3 "$(find "$blocks" -type f | wc -l)" "docs/troubleshooting.md has the expected command blocks"
for number in 1 2 3; do
    ip -n "cm$number" address delete "192.0.2.$number/24" dev eth0
    ip -n "cm$number" address add "192.0.2.1$number/24" dev eth0
done
for host in cm1 cm2 cm3; do
    check_within 20 "$host, moved: /readyz" at "$host" ready_is 503 no-leader:
done
check "cm1 is given the other members' addresses" at cm1 block 2
# Until the new addresses are committed, the reachable members depend on which one is leader.
check_within 60 "there is a leader" at cm1 ready_is 200 ok
check_within 30 "the new addresses are listed" at cm1 block 3 "$secret" "$secret"
check_within 60 "all members are healthy voters" at cm1 members_are 3 3
check_within 30 "ecconfigd members shows the new address" at cm3 sh_in_host "$ecconfigd members | grep -q 'cm2 *192.0.2.12:2027'"
check_status "after the move" cm1 cm2 cm3

# Two members are lost permanently.
at cm1 host_halt
at cm2 host_halt
check_within 20 "cm3, alone: /readyz" at cm3 ready_is 503 no-leader:
check "cm3 recovers as a standalone server" at cm3 block 1
check_within 20 "cm3, recovered: /readyz" at cm3 ready_is 200 ok
check_within 10 "cm3, recovered: the status" at cm3 status_has "standalone"
check "cm3 accepts commits" at cm3 change four
