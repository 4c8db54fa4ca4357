#!/usr/bin/env bash
# Foreign files in our directories survive upgrades, removal, reinstallation and a purge.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/client.sh
. lib/original.sh

state=/var/ecconfigd
# Files that an administrator might have added.
others="$state/README $state/lost+found $state/mnt $state/apache/chain.pem $state/cluster/notes
    $state/repo/svn $state/repo/default/hooks/post-update $state/repo/default/notes
    $state/repo/backup $state/repo/default.old $state/repo/own $state/repo/link $state/repo/todo"
create_foreign_files() {
    sh_in_host "
        echo read >$state/README
        install -d -m 0700 $state/lost+found && echo found >$state/lost+found/12
        mkdir -p $state/mnt && mount -t tmpfs tmpfs $state/mnt && echo disk >$state/mnt/file
        echo chain >$state/apache/chain.pem
        install -d -o ecuser $state/cluster && echo note >$state/cluster/notes
        printf '#!/bin/sh\n' >$state/repo/default/hooks/post-update
        install -d -o ecuser $state/repo/default/notes && echo 1 >$state/repo/default/notes/a
        cp -a $state/repo/default $state/repo/backup
        cp -a $state/repo/default $state/repo/default.old
        ln -s ../../../etc $state/repo/link
        echo todo >$state/repo/todo && chown ecuser $state/repo/todo"
    svnadmin create "$host_root$state/repo/svn"
    svn mkdir --quiet --message one "file://$host_root$state/repo/svn/boot"
    git init --quiet --bare "$host_root$state/repo/own"
    in_host chown -R ecuser:ecuser "$state/repo/svn" "$state/repo/own"
}
# shellcheck disable=SC2086 # word splitting is intended
list_foreign_files() {
    listing $others
}

older=$(package_of_version 0.1)
host_create "$(bare_layer)"
host_boot
check "an older version is installed" dpkg_install "$older"
enable_socket
check_within 10 "the server responds" responds
in_host systemctl stop ecconfigd.socket ecconfigd.service
create_foreign_files
list_foreign_files >"$WORK/before"
check "it is upgraded" dpkg_install "$(package)"
check "reinstall the same version" dpkg_install "$(package)"
check "remove" in_host dpkg --remove ecconfigd
check "install again" dpkg_install "$(package)"
check_within 10 "the server responds" responds
check_same "$WORK/before" "the foreign files are unchanged" list_foreign_files

# ecuser could try to redirect root with links.
links="$state/tmp $state/nodes $state/repo.before-joining-1 $state/cluster.before-joining-1"
sh_in_host "mkdir /srv/precious && cp -a $state/repo/default /srv/precious/ && echo kept >/srv/precious/log
    cp /srv/precious/log /srv/precious/.new-1 && chown -R ecuser /srv/precious
    rm -rf $links && for link in $links; do ln -s /srv/precious \$link; done
    chown -h ecuser $links && chmod 0777 /srv/precious"
in_host systemctl stop ecconfigd.socket ecconfigd.service
listing /srv >"$WORK/elsewhere"
check "purge" in_host dpkg --purge ecconfigd
check_same "$WORK/before" "the foreign files are unchanged after the purge" list_foreign_files
check_same "$WORK/elsewhere" "nothing behind a link is deleted" listing /srv
remains() {
    in_host find /opt/msys /etc/init.d/ecconfigd /etc/cron.d/msys-ecelerity /var/log/ecelerity \
        \( -path '/opt/*' -o -path '/etc/*' \) ! -name etc 2>/dev/null || true
}
check_equal "" "$(remains)" "none of the package's files remain"

# Without the server's own data, the remaining files look like part of the original.
sh_in_host "cd $state && rm -rf accounts audit cluster/log cluster/journal-* format lock logins node-keys secret-keys repo/global"
check "a Subversion repository is enough to cause staging" dpkg_install "$(package)"
cp "$WORK/output" "$WORK/install-output"
check "the installation lists that repository" grep -x "  $state/repo/svn" "$WORK/install-output"
sh_in_host "mv $state/repo/svn $state/repo/default /srv/ && rm $links"
check "the takeover succeeds without it" in_host /usr/lib/ecconfigd/ecconfigd takeover
check_within 10 "the server responds" responds
