#!/usr/bin/env bash
# From the .deb and from the tarball: adopts Postfix, loses the server's data, and restores the automatic backup while the
# node keeps its newer files.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/layer.sh
. lib/hosts.sh
. lib/documentation.sh

conf=/opt/msys/ecelerity/etc/conf
backups=/var/backups/ecconfigd

as_admin() { # COMMAND
    in_host env ECCFG_USERNAME=admin ECCFG_PASSWORD="$secret" bash -ec "$1"
}
install_tarball() {
    cp "$PACKAGES"/ecconfigd-*"$(uname -m)".tar.gz "$PACKAGES/SHA256SUMS" "$host_root/root/"
    run_block "$(grep -l 'strip-components=1' "$blocks"/*)"
}
install_deb() {
    dpkg_install "$(package)"
}
limit_is() { # BYTES
    [ "$(in_host postconf -h message_size_limit)" = "$1" ]
}
set_limit() { # BYTES
    as_admin "echo 'message_size_limit = $1' >>$conf/default/postfix/main.cf; eccfg commit --now --message $1; eccfg pull"
}
nodes_are_ahead() {
    as_admin 'eccfg rollout' | grep "$1: keeps a release"
}

read_blocks install.md
hosts_boot "$(layer_with mail-daemons : postfix opendkim opendkim-tools rspamd curl openssl)" deb tarball
for kind in deb tarball; do
    check "$kind: it installs" at "$kind" "install_$kind"
    check "$kind: the server starts" at "$kind" in_host systemctl enable --now ecconfigd
    check "$kind: the backup timer has started with it" at "$kind" is_active ecconfigd-backup.timer
    secret=$(at "$kind" password admin)
    check "$kind: Postfix is adopted" at "$kind" as_admin \
        'systemctl start postfix@-; eccfg bootstrap localhost; eccfg adopt postfix; eccfg commit --add-all --now --message Adopt'
    check "$kind: a change before the backup" at "$kind" set_limit 11000000
    check "$kind: it becomes stable" at "$kind" as_admin 'eccfg rollout wait'
    check "$kind: the timer's service writes a backup" at "$kind" in_host systemctl start ecconfigd-backup.service
    check "$kind: a change after the backup" at "$kind" set_limit 12000000
    check_within 30 "$kind: Postfix has it" at "$kind" limit_is 12000000

    at "$kind" sh_in_host 'systemctl stop ecconfigd.socket ecconfigd.service; find /var/ecconfigd -mindepth 1 -delete'
    check "$kind: the server does not start without its data" not at "$kind" in_host systemctl start ecconfigd
    check_output 'this host has had a site' "$kind: the journal says why" at "$kind" journal --unit ecconfigd
    check "$kind: the backup is restored" at "$kind" sh_in_host \
        "systemctl stop ecconfigd.socket ecconfigd.service; ecconfigd restore $backups/*.tar; systemctl start ecconfigd"
    check_within 90 "$kind: the status names the node" at "$kind" nodes_are_ahead "$kind"
    check "$kind: Postfix keeps the newer files" at "$kind" limit_is 12000000
    check "$kind: the node brings them back" at "$kind" as_admin 'eccfg commit --retry --message Restored --wait'
    PASSWORD=$secret check_output 12000000 "$kind: the server has them again" at "$kind" \
        curl_as admin "$server/config/default/boot/default/postfix/main.cf"
    check "$kind: Postfix still has them" at "$kind" limit_is 12000000

    at "$kind" sh_in_host "mv $backups $backups.away && touch $backups"
    check "$kind: a backup fails without its directory" not at "$kind" in_host systemctl start ecconfigd-backup.service
    check_output 'backup has failed' "$kind: ping warns" at "$kind" in_host ecconfigd ping
    at "$kind" sh_in_host "rm $backups && mv $backups.away $backups"
    check "$kind: the next one succeeds" at "$kind" in_host systemctl start ecconfigd-backup.service
    check_output 'is ready\.$' "$kind: the warning is gone" at "$kind" in_host ecconfigd ping
done
