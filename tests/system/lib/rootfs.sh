# The root file system of the test hosts: a minimal Debian with systemd. It is created once and never
# modified, because each host has its own overlay.

suite=${ECCONFIGD_DEBIAN:-bookworm}
suite_packages=systemd,systemd-sysv,dbus,iproute2,procps,ca-certificates
test_hostname=manager

# Prints its path, and creates it on first use.
create_rootfs() {
    local cache version rootfs
    cache=${XDG_CACHE_HOME:-/var/cache}/ecconfigd-test
    version=$({ declare -f bootstrap && echo "$suite_packages" "$test_hostname"; } | cksum | cut -d' ' -f1)
    rootfs=$cache/$suite-$version
    mkdir -p "$cache"
    (
        # Only one of several concurrent runs creates it.
        flock 9
        [ -d "$rootfs" ] || bootstrap "$rootfs" >&2
    ) 9>"$cache/lock"
    echo "$rootfs"
}

bootstrap() { # ROOTFS
    local half=$1.half
    echo "creating the test hosts' root file system in $1 (first run only)"
    rm -rf "$half"
    # The namespaces ensure that no mounts or processes are left behind.
    (umask 022 && unshare --mount --pid --fork --kill-child --mount-proc \
        debootstrap --variant=minbase --include="$suite_packages" "$suite" "$half") >"$half.log" 2>&1 ||
        { tail -n 20 "$half.log" && rm -rf "$half" && return 1; }
    echo "$test_hostname" >"$half/etc/hostname"
    # Normally written by Debian's installer.
    printf '%s\n' "127.0.0.1 localhost" "::1 localhost" "127.0.1.1 $test_hostname" >"$half/etc/hosts"
    rm -rf "$half.log" "$half"/var/cache/apt/archives/*.deb "$half"/var/lib/apt/lists/*
    mv "$half" "$1"
}
