#!/usr/bin/env bash
# An upgrade restarts the service under load, and changes nothing else.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/load.sh

program() {
    in_host readlink "/proc/$(unit MainPID)/exe"
}
version() {
    # shellcheck disable=SC2016 # dpkg-query expands it
    in_host dpkg-query --show --showformat '${Version} ${db:Status-Status}' ecconfigd
}
new_process_serves() { # PID
    [ "$(unit MainPID)" != "$1" ] && live
}

old=$(package_of_version 0.2)
older=$(package_of_version 0.1)
new_version=$(dpkg-deb --field "$(package)" Version)
host_create "$(bare_layer)"
host_boot
check "an older version is installed" dpkg_install "$older"
enable_socket
check_within 10 "the server responds" live
password=$(password admin)
identity=$(in_host sha256sum /var/ecconfigd/apache/server.key)
load_start
for deb in "$old" "$(package)"; do
    pid=$(unit MainPID)
    check "upgrade to $(dpkg-deb --field "$deb" Version)" dpkg_install "$deb"
    check "a new process is serving" new_process_serves "$pid"
    check_equal /opt/msys/ecelerity/sbin/ecconfigd "$(program)" "it runs the new executable"
done
load_stop
load_check "2 upgrades"
check_equal "$new_version installed" "$(version)" "the new version is installed"
check_equal "$password" "$(password admin)" "the passwords are the same"
check_equal "$identity" "$(in_host sha256sum /var/ecconfigd/apache/server.key)" "the key is the same"

in_host systemctl stop ecconfigd.service 2>/dev/null
check "reinstall the same version" dpkg_install "$(package)"
check_code 3 "a stopped service is not started" is_active ecconfigd.service
check "its socket still listens" is_active ecconfigd.socket

in_host systemctl --quiet disable --now ecconfigd.socket ecconfigd.service
check "reinstall the same version" dpkg_install "$(package)"
check_equal disabled "$(in_host systemctl is-enabled ecconfigd.socket || true)" \
    "a disabled socket stays disabled"
check_code 3 "a disabled socket is not started" is_active ecconfigd.socket

check_upgrade_keeps_states dpkg_install "$(package)"
