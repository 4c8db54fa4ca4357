#!/usr/bin/env bash
# Removal and a purge keep the data, and reinstallation reuses it.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh

revision() {
    curl_as admin "$server/config/default/boot/default/kept.conf"
}
# The package's files on the host, except for dpkg's own records.
remains() {
    in_host find / -xdev \( -path /proc -o -path /root -o -path /var/log/journal \) -prune -o \
        \( -name '*ecconfigd*' -o -name '*eccfg*' -o -name '*msys*' -o -name '*create_ssl_cert*' \) -print
}

host_create "$(bare_layer)"
host_boot
check_equal "" "$(remains)" "the host starts without any of the package's files"
check "install" dpkg_install "$(package)"
enable_socket
check_within 10 "the server responds" live
git_admin clone --quiet "$(repository)" "$WORK/clone-kept"
check "a commit" commit "$WORK/clone-kept" default/kept.conf "this is kept"
password=$(password admin)

check "remove" in_host dpkg --remove ecconfigd
check_code 3 "the service is stopped" is_active ecconfigd.service
check_code 7 "the port is closed" live
check "the data is kept" git --git-dir "$(state_dir)/repo/default" -c safe.directory='*' \
    cat-file -e boot:default/kept.conf
check_code 1 "the programs are removed" in_host test -e /opt/msys/ecelerity/sbin/ecconfigd
check_code 5 "/etc/init.d/ecconfigd start: 5" in_host /etc/init.d/ecconfigd start
host_reboot
check_equal "" "$(in_host systemctl list-units --no-legend --plain --failed)" "no unit fails at the next boot"

check "install again" dpkg_install "$(package)"
check "the socket listens" is_active ecconfigd.socket
check_output '^this is kept$' "the commit is still there" revision
check_equal "$password" "$(password admin)" "the password is the same"

check "a backup" in_host systemctl start ecconfigd-backup.service
check_output 'kept the backups in /var/backups/ecconfigd' "purge" in_host dpkg --purge ecconfigd
check_code 7 "the port is closed" live
check_equal "" "$(remains | sed -E '\#^/var/(backups/)?ecconfigd(/|$)#d')" "only the data and the backups remain"
check_equal "" "$(in_host systemctl list-units --all --no-legend --plain 'ecc*')" "systemd has forgotten the units"

check "install after the purge" dpkg_install "$(package)"
enable_socket
check_within 10 "the server responds" live
check_output '^this is kept$' "the commit has survived the purge" revision
