#!/usr/bin/env bash
# Builds a three-member cluster by following docs/cluster.md, then tests failures of its members.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/members.sh
. lib/node.sh

status() {
    in_host systemctl status --no-pager --full ecconfigd
}
who() { # PATH
    in_host stat --format '%U:%G %a' "$1"
}
reports_no_leader() {
    in_host systemctl status ecconfigd | grep 'NO LEADER: commits fail; mail is not affected' >/dev/null
}

is_not_leader() { # NAME
    local now
    now=$(leader) && [ "$now" != "$1" ]
}
took() { # DESCRIPTION: records the time since $began
    figure "cluster: $1: $((($(date +%s%N) - began) / 1000000)) ms"
}
begin() {
    began=$(date +%s%N)
}

read_blocks cluster.md
check_equal 5 "$(find "$blocks" -type f | wc -l)" "docs/cluster.md has the expected command blocks"
begin
hosts_boot "$(bare_layer)" cm1 cm2 cm3
took "three hosts boot"
for host in cm1 cm2 cm3; do
    at "$host" copy_package "$(package)"
    check "$host: install" at "$host" block 1
    check_within 10 "$host: it responds" at "$host" live
    check_output 'standalone' "$host: it is standalone" at "$host" status
done
blocks=$WORK/blocks-user-$$ read_blocks install.md "Give the server its own user"
check "cm3: the server gets its own user" at cm3 run_block "$WORK/blocks-user-$$/01"
check "cm1: the administrator's password" at cm1 set_password admin "$secret"
check "cm1: list the members" at cm1 block 2 "$secret" "$secret"
check "cm1: it is also a node" at cm1 become_node
fill_in_fingerprint 3 "$(at cm1 fingerprint)"
in_umask=0077
owner=ecuser:ecuser
for host in cm2 cm3; do
    sed -i "1i umask $in_umask" "$blocks/03"
    begin
    check "$host: join, with umask $in_umask" at "$host" block 3 "$secret"
    check_equal "$owner 700 $owner 600" "$(for path in '' /introduction; do
        at "$host" who "/var/ecconfigd/cluster$path"
    done | paste -sd ' ')" "$host: only the server's user can read its cluster state"
    check_within 60 "$host: it is a member" at "$host" sh_in_host "$ecconfigd members | grep -q '^$host '"
    took "$host joins"
    sed -i 1d "$blocks/03"
    in_umask=0022
    owner=ecconfigd:ecconfigd
done
check_within 60 "all members are voters" at cm1 members_are 3 3
PASSWORD=$secret
check_output 'leader of 3 members' "the first member's status shows it as leader" at cm1 status
check_output 'follower of cm1, 3 members' "another member's status shows it as follower" at cm3 status
check "cm2: check the cluster" at cm2 block 4 "$secret" "$secret"
check_equal "cm1 cm2 cm3" "$(tr -d '\r' <"$WORK/output" | grep -E '^cm[123]( cm[123])*$' | paste -sd ' ')" \
    "eccfg lists the master and the slaves"
check_output 'saved in /var/ecconfigd/repo.before-joining-1' "a joined member logs where its old repositories are" \
    at cm2 journal -p warning
check "the old repositories are kept" at cm2 in_host test -d /var/ecconfigd/repo.before-joining-1/default

begin
check "a commit through cm2" at cm2 change one
took "a commit"
check_all_have one
check "a password is set on cm2" at cm2 set_password ecuser 'of all of them'
for host in cm1 cm2 cm3; do
    check_within 10 "$host accepts the password" at "$host" logs_in ecuser 'of all of them'
done

for host in cm2 cm3; do
    check "$host: it is also a node" at "$host" become_node cm1
    cp "$WORK/output" "$WORK/bootstrap-$host"
    at "$host" in_host /opt/msys/ecelerity/bin/eccfg doctor >"$WORK/doctor-$host" 2>&1 || true
done
check_equal "$WORK/bootstrap-cm2 $WORK/doctor-cm2" "$(grep -l 'Give the server its own user' "$WORK"/{bootstrap,doctor}-cm? | xargs)" \
    "bootstrap and doctor warn only where the server runs as ecuser"
# eccfg has not run on cm1 since the others joined.
at cm1 in_host systemctl stop ecconfigd.socket ecconfigd.service
for host in cm1 cm2 cm3; do
    check "$host: eccfg fails over while the first server is stopped" at "$host" in_host /opt/msys/ecelerity/bin/eccfg pull --auto
done
at cm1 in_host systemctl start ecconfigd
check_within 60 "all members are healthy again" at cm1 members_are 3 3

# Simulate a power failure on the first host.
begin
at cm1 host_halt
check_within 30 "without cm1: a commit through cm2" at cm2 change two
took "from the loss of the leader to a commit"
check_within 10 "another member is leader" at cm2 is_not_leader cm1
check_output ' unreachable ' "ecconfigd members shows the unreachable member" at cm3 in_host "$ecconfigd" members
check_code 1 "ecconfigd members exits with 1" at cm3 in_host "$ecconfigd" members
begin
at cm1 host_boot
took "cm1 boots"
check_within 30 "cm1 catches up" at cm1 has two
took "it has booted and caught up"
check_all_have two

# Disconnect the leader's network, so that packets are dropped instead of refused.
lost=$(at cm1 leader)
other=cm2
[ "$lost" != cm2 ] || other=cm3
begin
ip -n "$lost" link set eth0 down
check_within 30 "with the leader disconnected: a commit through another member" at "$other" change three
took "from the loss of the leader's network to a commit"
check_code 22 "the isolated member rejects consistent reads" at "$lost" \
    curl_as admin "$server/config/default/boot/default/cluster.conf?consistent"
check_output '^two$' "the isolated member still serves stale reads" at "$lost" \
    curl_as admin "$server/config/default/boot/default/cluster.conf"
check_within 20 "systemctl status shows that it has no leader" at "$lost" reports_no_leader
ip -n "$lost" link set eth0 up
check_within 60 "all members are healthy again" at "$other" members_are 3 3
check_all_have three

# Stop the leader.
leader=$(at cm1 leader)
other=cm2
[ "$leader" != cm2 ] || other=cm3
begin
check "the leader is stopped" at "$leader" in_host systemctl stop ecconfigd.socket ecconfigd.service
took "stopping the leader"
begin
check "an immediate commit succeeds" at "$other" change four
took "a commit immediately after the leader was stopped"
check "the former leader is started" at "$leader" in_host systemctl start ecconfigd.socket ecconfigd.service
check "another member is leader" at "$other" is_not_leader "$leader"
check_all_have four

# A peer's address may be a host name.
in_clone=$WORK/clone-global
at cm2 git_admin clone --quiet "$(at cm2 repository global)" "$in_clone"
sed -i 's/"192.0.2.3"/"cm3"/' "$in_clone/msgc_server.conf"
check "an IP address is replaced with a host name" at cm2 commit "$in_clone" note.conf "cm3 has a name"
check_within 30 "the member is reached by that name" at cm1 sh_in_host "$ecconfigd members | grep -q 'cm3:2027 .* ok '"

# A rolling upgrade.
for host in cm1 cm2 cm3; do
    begin
    check "$host: upgrade" at "$host" dpkg_install "$(package_of_version 99.0)"
    took "upgrade of $host"
    check_within 30 "$host: all members are healthy" at "$host" members_are 3 3
done
check "a commit after the upgrades" at cm1 change five
check_all_have five
for host in cm1 cm2 cm3; do
    figure "cluster: systemd-analyze security ecconfigd on $host: $(at "$host" in_host systemd-analyze security --no-pager ecconfigd |
        sed -n 's/.*exposure level.*: \([0-9.]*\) .*/\1/p')"
done

# Key rotation.
new_key() {
    in_host /opt/msys/ecelerity/bin/create_ssl_cert --new-key ecconfigd cm3 /var/ecconfigd/apache
}
join_again() {
    in_host env ECCFG_PASSWORD="$secret" /opt/msys/ecelerity/bin/eccfg --username admin join cm1 &&
        in_host systemctl restart ecconfigd
}
check "cm3: a new key" at cm3 new_key
check "cm3: join again" at cm3 join_again
check_within 30 "all members are healthy voters" at cm1 members_are 3 3
check_all_have five

# Remove a member, and purge its package.
sed -i '/cm3/d' "$in_clone/msgc_server.conf"
check "cm3 is removed from the peers" at cm2 commit "$in_clone" note.conf "cm3 leaves"
check_within 30 "two are left" at cm1 members_are 2 2
check "cm3: purge" at cm3 in_host dpkg --purge ecconfigd
check "cm3: its data is kept" at cm3 in_host test -e /var/ecconfigd
check "the remaining two accept commits" at cm1 change six

# One of the two is lost permanently.
at cm1 host_halt
check_output '^six$' "one of two: files are still served" at cm2 curl_as admin "$server/config/default/boot/default/cluster.conf"
check_output 'no quorum' "one of two: a commit is rejected" at cm2 change seven
check "cm2: recover as a standalone server" at cm2 block 5
check "cm2: commits are accepted" at cm2 change seven
check_output 'standalone' "cm2: it is standalone" at cm2 status
