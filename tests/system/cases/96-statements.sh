#!/usr/bin/env bash
# Three hosts through a removal, a restored disk, a cut, a loss and new addresses: after each, what every one of
# them says of itself and of the cluster is compared with what is the case. Then two are lost for good. What is
# to be done is typed as docs/troubleshooting.md has it.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/members.sh

status() {
    in_host systemctl status --no-pager --full ecconfigd
}
ready_is() { # CODE WORD
    local said
    said=$(beside_host curl --silent --insecure --max-time 10 --write-out ' %{http_code}' "$server/readyz") || true
    [[ $said == "$2"* && $said == *" $1" ]]
}
status_has() { # TEXT
    status | grep -F -- "$1" >/dev/null
}
newest_revision() {
    curl_as admin "$server/subclusters/default?consistent" | sed 's/.*"revision":\([0-9]*\).*/\1/'
}
nobody_is_behind() { # COUNT
    in_host "$ecconfigd" members >"$WORK/members" && [ "$(awk '$6 == "0"' "$WORK/members" | wc -l)" -eq "$1" ]
}
# A member that comes back may cause an election, so these ask anew each time.
role_is_true() { # COUNT OF MEMBERS
    local now
    now=$(leader) && case $now in
        "$host_machine") status_has "leader of $1 members" ;;
        *) status_has "follower of $now, $1 members" ;;
    esac
}
revision_is_true() {
    local newest
    newest=$(newest_revision) && [ -n "$newest" ] && status_has "default at $newest,"
}
# Every statement of these hosts, which are well, against the log.
check_truth() { # WHEN HOSTS…
    local when=$1 host
    shift
    for host in "$@"; do
        check_within 30 "$when, $host: /readyz" at "$host" ready_is 200 ok
        check_within 20 "$when, $host: the status has its role" at "$host" role_is_true $#
        check_within 20 "$when, $host: the status has the newest revision" at "$host" revision_is_true
        check_within 20 "$when, $host: nobody is behind" at "$host" nobody_is_behind $#
    done
}

three_members
check_within 5 "the journal tells who set the password" at cm1 sh_in_host \
    "journalctl -u ecconfigd | grep 'root set the password of account admin from cm1'"
check "a commit" at cm1 change one
check_truth "after joining" cm1 cm2 cm3
check_output 'root set the password of account admin from cm1' "who did so is known on another host" \
    at cm3 in_host "$ecconfigd" audit

# Who may not read the server's files is told so.
for command in members users audit verify; do
    check_code 3 "ecconfigd $command as another user" at cm1 in_host runuser -u nobody -- "$ecconfigd" "$command"
done

# One is taken out of the list, and learns it.
in_clone=$WORK/clone-statements
at cm1 git_admin clone --quiet "$(at cm1 repository global)" "$in_clone"
cp "$in_clone/msgc_server.conf" "$WORK/all-listed"
sed -i '/cm3/d' "$in_clone/msgc_server.conf"
check "cm3 is taken out of the list" at cm1 commit "$in_clone" note.conf "cm3 leaves"
check_within 15 "cm3, removed: /readyz" at cm3 ready_is 503 removed:
check_within 5 "cm3, removed: the status" at cm3 status_has "REMOVED from the cluster"
check_code 1 "cm3, removed: ecconfigd members" at cm3 in_host "$ecconfigd" members
check_output 'this server was removed from the cluster' "cm3, removed: the journal" at cm3 journal -p warning
check_code 22 "cm3, removed: nothing old is served" at cm3 curl_as admin "$server/config/default/boot/default/cluster.conf"
check_truth "without cm3" cm1 cm2
cp "$WORK/all-listed" "$in_clone/msgc_server.conf"
check "cm3 is listed again" at cm1 commit "$in_clone" note.conf "cm3 is back"
check_within 60 "all of them vote again" at cm1 members_are 3 3
check "another commit" at cm3 change two
check_truth "after the removal" cm1 cm2 cm3

stop() {
    in_host systemctl stop ecconfigd.socket ecconfigd.service
}
start() {
    in_host systemctl start ecconfigd.socket ecconfigd.service
}
# A copy of its disk, of the same membership: what came since is missing.
at cm3 stop
check "cm3: its disk is copied" at cm3 sh_in_host "cp -a /var/ecconfigd /var/ecconfigd.old"
at cm3 start
check_within 60 "cm3: it is back" at cm3 members_are 3 3
check "a commit after that" at cm3 change "two and a half"
at cm3 stop
check "cm3: the copy takes its place" at cm3 sh_in_host "rm -r /var/ecconfigd && mv /var/ecconfigd.old /var/ecconfigd"
at cm3 start
check_within 60 "cm3: it votes again" at cm3 members_are 3 3
check_truth "after the copy" cm1 cm2 cm3

# A disk from before its last joining: the others know it by a later log.
at cm3 stop
check "cm3: its disk is saved" at cm3 sh_in_host "cp -a /var/ecconfigd /var/ecconfigd.old && rm /var/ecconfigd/cluster/log /var/ecconfigd/cluster/journal-*"
at cm3 start
check_within 60 "cm3: filled again" at cm3 members_are 3 3
check "a commit after that" at cm3 change three
at cm3 stop
check "cm3: the old disk is put back" at cm3 sh_in_host "rm -r /var/ecconfigd && mv /var/ecconfigd.old /var/ecconfigd"
at cm3 start
check_within 60 "cm3: a member again by itself" at cm3 members_are 3 3
check_truth "after the old disk" cm1 cm2 cm3

# A cable is pulled.
ip -n cm2 link set eth0 down
check_within 20 "cm2, cut off: /readyz" at cm2 ready_is 503 no-leader:
check_within 10 "cm2, cut off: the status" at cm2 status_has "NO LEADER"
ip -n cm2 link set eth0 up
check_truth "after the cut" cm1 cm2 cm3

# The leader's power fails.
lost=$(at cm1 leader)
left=(cm1 cm2 cm3)
left=("${left[@]/$lost/}")
at "$lost" host_halt
# shellcheck disable=SC2068 # the lost one has left an empty word
for host in ${left[@]}; do
    check_within 30 "$host, without $lost: /readyz" at "$host" ready_is 200 ok
done
at "$lost" host_boot
check_within 60 "$lost: it is back" at "$lost" members_are 3 3
check_truth "after the loss" cm1 cm2 cm3

# All of them get new addresses at once, which nobody has listed.
blocks=$WORK/replication-$$
read_blocks troubleshooting.md "Cluster problems"
check_equal 3 "$(find "$blocks" -type f | wc -l)" "docs/troubleshooting.md has the blocks that are typed here"
for number in 1 2 3; do
    ip -n "cm$number" address delete "192.0.2.$number/24" dev eth0
    ip -n "cm$number" address add "192.0.2.1$number/24" dev eth0
done
for host in cm1 cm2 cm3; do
    check_within 20 "$host, moved: /readyz" at "$host" ready_is 503 no-leader:
done
check "cm1 is told where the others are" at cm1 block 2
# Which of the others the leader reaches depends on who leads, until the list has their addresses.
check_within 60 "there is a leader" at cm1 ready_is 200 ok
check_within 30 "the new addresses are listed" at cm1 block 3 "$secret"
check_within 60 "all of them answer, and vote" at cm1 members_are 3 3
check_within 30 "members says so" at cm3 sh_in_host "$ecconfigd members | grep -q 'cm2 *192.0.2.12:2027'"
check_truth "after the move" cm1 cm2 cm3

# Two are lost for good.
at cm1 host_halt
at cm2 host_halt
check_within 20 "cm3, alone: /readyz" at cm3 ready_is 503 no-leader:
check "cm3 goes on alone" at cm3 block 1
check_within 20 "cm3, recovered: /readyz" at cm3 ready_is 200 ok
check_within 10 "cm3, recovered: the status" at cm3 status_has "standalone"
check "cm3 takes commits" at cm3 change four
