#!/usr/bin/env bash
# Runs every command block in docs/migration.md: a dry run, a takeover, an undo, a second takeover, and a
# move to another host.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/hosts.sh
. lib/old_site.sh
. lib/package.sh
. lib/documentation.sh

page=../../docs/migration.md
conf=/opt/msys/ecelerity/etc/conf
blocks_run=()

# Runs a section's blocks, each on the host that its first line names.
section() { # TITLE
    local block host
    rm -rf "$blocks"
    read_blocks migration.md "$1"
    for block in "$blocks"/*; do
        host=$(sed -n '1s/^# on //p' "$block")
        # Only on the manager does the reader stay in the shell of the first block.
        [ "$host" != manager ] || sed -i "1c PATH=/usr/lib/ecconfigd:\$PATH" "$block"
        local responses=()
        ! grep -q -e --username "$block" || responses=("$old_secret")
        check "$1, on $host: $(sed -n 2p "$block")" at "$host" run_block "$block" "${responses[@]}"
        blocks_run+=("$1 ${block##*/}")
    done
}
switch_over() {
    section "Switch over"
    section "Migrate one node"
    check "the other nodes are still those of the original" at mta2 in_host test -d "$conf/.svn"
    section "Migrate the other nodes"
}
eccfg_at() { # HOST ARGUMENTS…
    at "$1" in_host env ECCFG_PASSWORD="$old_secret" /opt/msys/ecelerity/bin/eccfg --username admin "${@:2}"
}
write() { # HOST FILE TEXT
    at "$1" in_host runuser -u ecuser -- sh -c "echo '# $3' >$conf/$2"
}
has() { # HOST TEXT
    at "$1" in_host grep -qx "# $2" "$conf/default/ecelerity.conf"
}
old_commit() { # TEXT
    write manager default/ecelerity.conf "$1" && at manager old_svn add --force "$conf/default" &&
        at manager old_svn commit --message "$1" "$conf/default"
}
new_commit() { # HOST TEXT
    eccfg_at "$1" pull && write "$1" default/ecelerity.conf "$2" && eccfg_at "$1" commit --message "$2" default/ecelerity.conf
}
programs() {
    at manager original_files | grep -v -e /var/ecconfigd/ -e /opt/msys/ecelerity/etc/
}

layer=$(old_layer)
hosts_boot "$layer" manager mta1 mta2 config2
for host in manager mta1 mta2; do at "$host" old_host; done
at manager old_manager
url=https://manager:2027/config
check_within 20 "the original serves" at manager old_svn checkout "$url/default/boot" "$conf"
at manager old_svn --quiet mkdir "$conf/default"
at manager old_svn --quiet propset svn:externals "global $url/global/boot" "$conf"
at manager old_svn --quiet commit --message Global "$conf"
write manager default/eccluster.conf manager
check "the original accepts commits" old_commit first
for host in manager mta1 mta2; do
    check "$host is a node of the original" at "$host" old_svn checkout "$url/default/boot" "$conf"
done
at manager old_mail_server --manager
for host in mta1 mta2; do at "$host" old_mail_server; done
write mta1 default/mine.txt unversioned
at manager copy_package "$(package)"
programs >"$WORK/programs"

node_files() {
    at mta1 in_host find /opt/msys/ecelerity/etc -printf '%p %u %m %T@ %C@\n'
}

section "Check every host with \`eccfg doctor\`"
node_files >"$WORK/node-files"
check "doctor passes on a node of the original" at mta1 in_host /usr/lib/ecconfigd/eccfg doctor
check_same "$WORK/node-files" "doctor leaves that node untouched" node_files
at mta1 in_host install -m 600 /dev/null "$conf/default/private.key"
check_output 'failed   permissions: ecuser cannot read' "doctor reads the files as ecuser" \
    at mta1 in_host /usr/lib/ecconfigd/eccfg doctor
at mta1 in_host rm "$conf/default/private.key"
section "Do a dry run"
check "the original still accepts commits" old_commit second
began=$SECONDS
switch_over
figure "a manager and its three working copies are taken over in $((SECONDS - began)) s"
check_within 30 "nodes receive the last Subversion commit" has mta2 second
check_output '^r4 \| admin ' "its revision number and author are preserved" eccfg_at mta2 log
check_output 'cluster manager' "the manager is recognized" eccfg_at mta1 nodes manager
check_equal "?    default/mine.txt" "$(eccfg_at mta1 status)" "an unversioned file is kept"
check "the unrelated cron job is kept" at mta1 in_host grep ec_rotate /etc/cron.d/msys-ecelerity-others
check_equal "0 1 * * * root /opt/msys/ecelerity/bin/ec_rotate" \
    "$(at manager sh_in_host 'cat /etc/cron.d/msys-ecelerity-cluster-mgr*')" "only the manager's unrelated cron job is left"
check_equal "enabled disabled enabled" \
    "$(at mta1 in_host systemctl is-enabled eccfg-watch.service eccfg-{pull,put-running}.timer | xargs)" \
    "the takeover has enabled the watch and the save timer"
check_equal stop "$(at mta1 in_host cat /run/eccfg-action)" "the original's eccfg service was stopped"
check_code 1 "the original's eccfg service was removed" at mta1 sh_in_host 'test -e /etc/init.d/eccfg || test -L /etc/rc3.d/S86eccfg'
at mta1 host_reboot
check_code 7 "a node opens no port, even after a reboot" at mta1 responds
check_output 'Committed revision 6' "the old password commits the next revision" new_commit manager third
check_within 100 "the nodes receive that revision" has mta1 third
check_code 64 "an undo that would lose a revision is rejected" at manager in_host /usr/lib/ecconfigd/ecconfigd takeover --undo
check "a server starts on a node" at mta1 in_host systemctl start ecconfigd
check_within 20 "that server responds" at mta1 responds
at mta1 in_host install -o ecuser -m 600 /dev/null /var/ecconfigd/logins
check "the new revision becomes stable" eccfg_at mta2 rollout wait --timeout 100s 6
section "Undo the migration"
at manager in_host bash -c "cd; $(cat "$blocks/01")" || true
check_output '^6$' "pasting the undo again loads nothing twice" at manager in_host svnlook youngest /var/ecconfigd/repo/default
check_same "$WORK/programs" "the original's programs are restored" programs
check_output 'revision 6' "the original has the new revision" at mta1 old_svn update "$conf"
check "the node has the new revision" has mta1 third
check_equal "" "$(at mta1 old_svn status --quiet --ignore-externals "$conf")" "the node has no local changes"
at manager host_reboot
check_within 20 "a boot starts the original" at manager old_svn update "$conf"
check "the original accepts commits again" old_commit fourth
check_output 'revision 7' "a node gets that commit with svn update" at mta2 old_svn update "$conf"
check "that node has the file" has mta2 fourth

check "the first node is up to date" at mta1 old_svn update "$conf"
at mta1 sh_in_host "echo '# local' >>$conf/default/ecelerity.conf"
switch_over
check_within 30 "after the second takeover nodes follow again" has manager fourth
check "the first node keeps its local edit" has mta1 local
check "another node pulls" eccfg_at mta2 pull
check_code 1 "the reload test has not committed that edit" has mta2 local
check "a server starts on that node again" at mta1 in_host systemctl start ecconfigd
at mta1 in_host systemctl stop ecconfigd.socket ecconfigd
section "Finish the migration"
check_code 64 "a finished takeover cannot be undone" at manager in_host /usr/lib/ecconfigd/ecconfigd takeover --undo
check "the package can be upgraded" at manager dpkg_install "$(package_of_version 99.0)"
at manager host_reboot
check_within 20 "a boot opens the port of the new server" eccfg_at mta1 pull

check "the package is installed on another host" at config2 dpkg_install "$(package)"
section "Move a server to another host"
check "the other host accepts a commit" new_commit mta1 fifth
check_within 60 "the nodes receive that commit" has mta2 fifth
for host in mta1 mta2 config2; do at "$host" in_host sed -i 's/config2/config2 config3/' /etc/hosts; done
section "Rename a server"
check "the renamed server accepts a commit" new_commit mta1 sixth
check_within 60 "the nodes receive that commit" has mta2 sixth
check_equal "$(grep -c '^```sh$' "$page")" "$(printf '%s\n' "${blocks_run[@]}" | sort -u | wc -l)" "every block was run"
