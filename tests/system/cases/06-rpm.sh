#!/usr/bin/env bash
# Installs the .rpm with rpm, and boots the host.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/original.sh
. lib/layer.sh

rpm_in_host() {
    rpm --root "$host_root" --nodeps --ignoreos --nosignature "$@" "$PACKAGES"/*.rpm
}

host_create "$(bare_layer)"
# As on RHEL 7, and on RHEL 9 without chkconfig.
mv "$host_root/usr/bin/systemd-sysusers" "$host_root/root/"
rm -r "$host_root/etc/init.d"
check "rpm installs it" rpm_in_host --install
check_equal rc.d/init.d "$(readlink "$host_root/etc/init.d")" "/etc/init.d is the link that chkconfig expects"
check "the init script is in the link's target" test -x "$host_root/etc/rc.d/init.d/ecconfigd"
check_output '^ecuser:.*:/opt/msys/ecelerity:/usr/sbin/nologin$' "ecuser is created without sysusers" cat "$host_root/etc/passwd"
host_boot
enabled() {
    in_host systemctl is-enabled ecconfigd.socket ecconfigd.service eccfg-pull.timer \
        eccfg-watch.service eccfg-put-running.timer eccfg-helper.socket | paste -sd ' ' || true
}
check_equal "disabled disabled disabled disabled disabled disabled" "$(enabled)" "nothing is enabled"
check_code 7 "the port is closed" responds
enable_socket
check "the first connection gets a response" responds
check_within 10 "it runs as ecuser" in_host pgrep -x -u ecuser ecconfigd

echo "# a job of this host" >>"$host_root/etc/cron.d/msys-ecelerity"
in_host rm /opt/msys/ecelerity/bin/eccfg
check "rpm upgrades it" rpm_in_host --upgrade --replacepkgs
check "a modified file in /etc is kept" grep -x "# a job of this host" "$host_root/etc/cron.d/msys-ecelerity"
check "the programs are restored" in_host /opt/msys/ecelerity/bin/eccfg --version

# Add files that are not ours.
others=/var/ecconfigd/repo/svn
in_host systemctl stop ecconfigd.socket ecconfigd.service
svnadmin create "$host_root$others"
echo "# changed here" >>"$host_root/etc/init.d/ecconfigd"
listing /var/ecconfigd >"$WORK/before"
check "rpm erases it" rpm --root "$host_root" --erase ecconfigd
check_same "$WORK/before" "/var/ecconfigd is unchanged" listing /var/ecconfigd
check "a modified file in /etc is saved" grep -x "# changed here" "$host_root/etc/init.d/ecconfigd.rpmsave"
check "it can be reinstalled over its own data" rpm_in_host --install
host_remove

host_create "$(bare_layer)"
host_boot
original_create
original_files >"$WORK/before"
check_output '^  /var/ecconfigd/repo/default$' "an installation alongside the original lists its files" rpm_in_host --install
check "it can be upgraded alongside the original" rpm_in_host --upgrade --replacepkgs
check_same "$WORK/before" "the original is unchanged" original_files
# This host has no Subversion to read them.
in_host mv /var/ecconfigd/repo /var/ecconfigd/apache /srv/
check "a takeover installs the package's files" in_host /usr/lib/ecconfigd/ecconfigd takeover
check "the server responds" responds
check "the takeover can be undone" in_host /usr/lib/ecconfigd/ecconfigd takeover --undo
check "rpm erases it" rpm --root "$host_root" --erase ecconfigd
check_equal "$(grep -v /var/ecconfigd "$WORK/before")" "$(original_files | grep -v /var/ecconfigd)" \
    "the original's files are restored"
host_remove

# With --root, the scripts do not see the host's processes.
host_create "$(layer_with rpm true rpm)"
host_boot
cp "$PACKAGES"/*.rpm "$host_root/root/ecconfigd.rpm"
check "the host's own rpm installs it" in_host rpm --nodeps --install /root/ecconfigd.rpm
check_upgrade_keeps_states in_host rpm --nodeps --upgrade --replacepkgs /root/ecconfigd.rpm
