# Installs the package on test hosts. $PACKAGES is the output directory of packaging/build.

# shellcheck source=host.sh
. lib/host.sh
# shellcheck source=old_systemd.sh
. lib/old_systemd.sh

package() {
    ls "$PACKAGES"/*.deb
}

# Repacks the package with another version number, for upgrade tests.
package_of_version() { # VERSION
    local dir=$WORK/unpacked-$1 deb=$WORK/ecconfigd_$1.deb
    [ -e "$deb" ] || {
        dpkg-deb --raw-extract "$(package)" "$dir"
        sed -i "s/^Version: .*/Version: $1/" "$dir/DEBIAN/control"
        dpkg-deb --root-owner-group -Zgzip -z1 --build "$dir" "$deb" >/dev/null
    }
    echo "$deb"
}

# Creates an overlay with the package installed and the socket enabled. Hosts use it as a lower layer.
install_layer() { # DIRECTORY
    mkdir -p "$1"/{upper,work,root}
    mount -t overlay overlay -o "lowerdir=$ROOTFS,upperdir=$1/upper,workdir=$1/work" "$1/root"
    install_into "$1/root" || { umount "$1/root" && return 1; }
    systemctl --quiet --root "$1/root" enable ecconfigd.socket
    [ -z "${ECCONFIGD_SYSTEMD-}" ] || imitate_systemd "$ECCONFIGD_SYSTEMD" "$1/root"
    umount "$1/root"
}

# Installs the package the way image builders do: in a container without an init system, and with a
# policy-rc.d that prevents services from starting.
install_into() { # ROOT
    printf '#!/bin/sh\nexit 101\n' >"$1/usr/sbin/policy-rc.d"
    chmod 0755 "$1/usr/sbin/policy-rc.d"
    cp "$(package)" "$1/root/ecconfigd.deb"
    systemd-nspawn --quiet --directory="$1" --machine=ecconfigd-test --register=no --keep-unit \
        --private-network --resolv-conf=off --timezone=off --console=pipe --as-pid2 \
        sh -c "umask $(umask) && exec dpkg --install /root/ecconfigd.deb" \
        </dev/null >"$WORK/dpkg.log" 2>&1 || { cat "$WORK/dpkg.log" && return 1; }
    rm "$1/root/ecconfigd.deb" "$1/usr/sbin/policy-rc.d"
}

# A disk without the package.
bare_layer() {
    mkdir -p "$WORK/bare/upper"
    echo "$WORK/bare"
}

# Copies a package to the host's /root, replacing any earlier one.
copy_package() { # PACKAGE
    rm -f "$host_root"/root/*.deb
    cp "$1" "$host_root/root/"
}

# Installs a package in the host, or upgrades to it.
dpkg_install() { # PACKAGE
    copy_package "$1"
    sh_in_host 'DEBIAN_FRONTEND=noninteractive dpkg --install /root/*.deb'
}

# The administrator's first step after installing a server.
enable_socket() {
    in_host systemctl --quiet enable --now ecconfigd.socket
}

# Checks that an upgrade restarts what is running and starts nothing. Leaves the host without an init system.
check_upgrade_keeps_states() { # UPGRADE-COMMAND…
    local pid units=(ecconfigd.{socket,service} eccfg-{helper.socket,pull.timer,watch.service,put-running.timer})
    # shellcheck disable=SC2317 # called by starts_nothing
    start_times() {
        in_host systemctl show --property=ActiveState,ConditionTimestampMonotonic "${units[@]}"
    }
    # shellcheck disable=SC2317 # called by check
    starts_nothing() {
        start_times >"$WORK/start-times" && "$@" && start_times | diff "$WORK/start-times" -
    }

    in_host systemctl start ecconfigd.service
    pid=$(unit MainPID)
    check "upgrade a disabled service that is running" "$@"
    check "it is still running" is_active ecconfigd.service
    check "it was restarted" [ "$(unit MainPID)" != "$pid" ]

    in_host systemctl --quiet enable "${units[@]}"
    in_host systemctl stop ecconfigd.service 2>/dev/null
    check "an upgrade starts no enabled unit while the socket listens" starts_nothing "$@"
    in_host systemctl stop "${units[@]}"
    check "an upgrade starts no enabled unit while all are stopped" starts_nothing "$@"
    in_host systemctl --quiet mask --now ecconfigd.service
    check "an upgrade starts nothing while the service is masked" starts_nothing "$@"
    in_host systemctl --quiet unmask ecconfigd.service

    host_halt
    host_start_plain
    # invoke-rc.d does nothing without a runlevel.
    in_host rm /sbin/runlevel
    sh_in_host 'printf "#!/bin/sh\necho N 2\n" >/sbin/runlevel && chmod +x /sbin/runlevel'
    check "upgrade a stopped server without systemd" "$@"
    check_code 3 "it is still stopped" in_host /etc/init.d/ecconfigd status
    check "start it" in_host /etc/init.d/ecconfigd start
    pid=$(in_host cat /run/ecconfigd.pid)
    check "upgrade a running server without systemd" "$@"
    check "it is still running" in_host /etc/init.d/ecconfigd status
    check "it was restarted" [ "$(in_host cat /run/ecconfigd.pid)" != "$pid" ]
}
