#!/usr/bin/env bash
# File systems that are mounted late, or under a running service.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/node.sh

host_create
install -d "$host_root/srv/state" "$host_root/srv/empty"
chown --reference="$(state_dir)" "$host_root"/srv/{state,empty}
echo '/srv/state /var/ecconfigd none bind,noauto 0 0' >"$host_root/etc/fstab"
rmdir "$(state_dir)/repo"
host_boot
check_code 1 "without its file system the server does not start" in_host systemctl start ecconfigd
check_output '/var/ecconfigd is not mounted' "it logs the reason" journal
check_code 3 "it does not mount the file system itself" is_active var-ecconfigd.mount
in_host mount /var/ecconfigd
check_within 40 "it starts by itself after the mount" is_active ecconfigd.service
check "the data is on that file system" test -e "$host_root/srv/state/accounts"
check_equal "" "$(ls "$(state_dir)")" "nothing was created under the mount point"

pid=$(unit MainPID)
in_host mount --bind /srv/empty /var/ecconfigd
check_within 5 "a mount over the state directory stops the server" not in_host test -d "/proc/$pid"
check_output 'covered by a mount' "it logs the reason" journal
check_within 10 "it does not start on the empty directory" sh_in_host 'journalctl -u ecconfigd | grep -q "this host has had a site"'
check_equal "" "$(ls "$host_root/srv/empty")" "it has written nothing there"
in_host umount /var/ecconfigd
check_within 40 "it recovers after the unmount" responds
host_remove

host_create
host_boot
check_within 10 "the server responds" live
check "a node is bootstrapped" eccfg bootstrap
in_host systemctl stop eccfg-watch
in_host cp -a "$etc" /srv/etc
in_host systemctl start eccfg-watch
check_within 10 "eccfg watch is connected" sh_in_host 'ss --no-header -tn state established "( dport = :2027 )" | grep -q .'
in_host mount --bind /srv/etc "$etc"
check_within 5 "a mount over the working copy stops eccfg watch" sh_in_host 'journalctl -u eccfg-watch | grep -q "covered by a mount"'
check_equal auto-restart "$(unit SubState eccfg-watch.service)" "systemd will restart it"

install -D -m 0755 /bin/true "$host_root/home/postmaster/reload"
echo ECCFG_RELOAD=/home/postmaster/reload >"$host_root/srv/etc/environment"
git_admin clone --quiet "$(repository)" "$WORK/clone-mounts"
commit "$WORK/clone-mounts" default/a.conf '# new' 2>/dev/null
in_host systemctl restart eccfg-watch
check_within 20 "a command under /home fails with a hint" sh_in_host 'journalctl -u eccfg-watch | grep -q ProtectHome'
