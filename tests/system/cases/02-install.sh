#!/usr/bin/env bash
# Installs the package on a running host.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/original.sh
. lib/layer.sh

owner_and_mode() { # PATH
    in_host stat --format '%U:%G %a' "$1"
}
enabled() { # UNIT
    in_host systemctl is-enabled "$1" || true
}

demo=(runuser -u nobody -- /usr/share/ecconfigd/demo/run)
# Interrupts the demo when its story is over.
play_demo() {
    local line
    while read -r line; do
        echo "$line"
        [[ $line != "Press Ctrl-C"* ]] || in_host pkill --signal INT --euid nobody --full demo.py
    done < <(in_host "${demo[@]}" 2>&1)
}
check_demo() { # SITUATION
    check_output '^Your turn' "the demo runs without root $1" play_demo
    check_equal "" "$(in_host pgrep --list-full --euid nobody || true; in_host find /tmp -user nobody)" "it leaves nothing behind"
}

host_create "$(bare_layer)"
host_boot
check_output 'systemctl enable --now ecconfigd' "dpkg installs it, and prints the next step" dpkg_install "$(package)"
check_equal "" "$(in_host dpkg --audit)" "dpkg --audit finds no problems"
check_equal "" "$(in_host dpkg --verify ecconfigd)" "every file matches the package"
check_equal "disabled disabled disabled disabled disabled disabled" \
    "$(for unit in ecconfigd.socket ecconfigd.service eccfg-pull.timer eccfg-watch.service \
        eccfg-put-running.timer eccfg-helper.socket; do
        enabled "$unit"
    done | paste -sd ' ')" "nothing is enabled"
check_code 7 "the port is closed" responds
check_output 'needs Python 3.6 or later, but found no python3' "the demo says what it lacks" in_host "${demo[@]}"
check "the vendor's installer can write its password file" in_host runuser -u ecuser -- test -w /var/ecconfigd/repo
check "an upgrade succeeds" dpkg_install "$(package_of_version 50.0)"
host_reboot
check_code 7 "the port is still closed after an upgrade and a reboot" responds
check_equal repo "$(in_host ls /var/ecconfigd)" "no server has run"
check "the administrator enables the server" in_host systemctl enable --now ecconfigd
check "the server responds" responds
check_equal "ecuser:ecuser 755" "$(owner_and_mode /var/ecconfigd)" "ecuser owns /var/ecconfigd"
check_equal "ecuser:ecuser 600" "$(owner_and_mode /var/ecconfigd/initial-passwords)" \
    "only ecuser and root can read the initial passwords"
check_output ':/opt/msys/ecelerity:/usr/sbin/nologin$' "ecuser has no login shell" in_host getent passwd ecuser
check "the init script is enabled for sysvinit" sh_in_host 'test -e /etc/rc2.d/S??ecconfigd && test -e /etc/rc0.d/K??ecconfigd'
check_output 'The configuration server has started' "the journal catalog is installed" \
    in_host journalctl --catalog --list-catalog f7895f90cd654b6588f8924ede435f04
check_equal "" "$(journal -p warning | sed "/creating a new site/d")" "no warnings were logged"
host_reboot
check "the socket listens after the next boot" is_active ecconfigd.socket
check "the server responds after the next boot" live
host_remove

host_create "$(layer_with python true python3)"
host_boot
check "dpkg installs it on a host with Python" dpkg_install "$(package)"
check_demo "on a bare host"
host_remove

host_create "$(layer_with python true python3)"
host_boot
original_create
check "dpkg installs it alongside the original" dpkg_install "$(package)"
check_demo "alongside the original"
host_remove

# Package scripts only start services if sysvinit reports a runlevel.
host_create "$(bare_layer)"
rm "$host_root/sbin/runlevel"
printf '#!/bin/sh\necho N 2\n' >"$host_root/sbin/runlevel"
chmod 0755 "$host_root/sbin/runlevel"
host_start_plain
check "without systemd: dpkg installs it" dpkg_install "$(package)"
check_code 3 "without systemd: it was not started" in_host /etc/init.d/ecconfigd status
check "without systemd: the administrator enables it" sh_in_host 'update-rc.d ecconfigd enable && /etc/init.d/ecconfigd start'
check "without systemd: the server responds" live
pid=$(in_host cat /run/ecconfigd.pid)
check "without systemd: dpkg installs another version" dpkg_install "$(package_of_version 99.0)"
check_code 1 "without systemd: the old server has exited" in_host test -e "/proc/$pid/exe"
check "without systemd: the new server responds" live
check "without systemd: purge" in_host dpkg --purge ecconfigd
check_code 1 "without systemd: the server has exited" in_host pgrep -x ecconfigd
check "without systemd: the data is kept" in_host test -e /var/ecconfigd
