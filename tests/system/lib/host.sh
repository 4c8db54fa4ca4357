# A test host: Debian with or without systemd as PID 1, with ecconfigd installed, in a network namespace
# that has only a loopback interface. A case has one host at a time, unless it uses lib/hosts.sh.

host_root=
host_nspawn=
host_init=
host_machine=ecconfigd-test
host_network=ecconfigd-test

state_dir() {
    echo "$host_root/var/ecconfigd"
}

# Creates the host's disk from a layer, by default the one with the package installed.
host_create() { # [LAYER]
    host_disk "$@"
    ip netns add "$host_network"
    ip -n "$host_network" link set lo up
    trap 'report_host $?; host_remove' EXIT
}

host_disk() { # [LAYER]
    local dir
    host_number=$((${host_number:-0} + 1))
    dir=$WORK/host-$$-$host_number
    mkdir -p "$dir"/{upper,work,root}
    host_root=$dir/root
    mount -t overlay overlay "$host_root" -o \
        "lowerdir=${1:-$WORK/installed}/upper:$ROOTFS,upperdir=$dir/upper,workdir=$dir/work"
}

# Boots the host, and waits until systemd has started all units.
host_boot() {
    host_spawn --boot
    host_init=$(child_named systemd)
    within 60 host_has_booted || { tail -n 20 "$WORK/console-$host_machine" && return 1; }
}

# Starts the host without an init system, like many containers.
host_start_plain() {
    host_spawn --as-pid2 sleep infinity
    host_init=$(child_named '\(sd-stubinit\)')
}

host_spawn() { # NSPAWN-ARGUMENTS…
    systemd-nspawn --quiet --directory="$host_root" --machine="$host_machine" \
        --register=no --keep-unit --network-namespace-path="/run/netns/$host_network" \
        --resolv-conf=off --timezone=off --console=pipe "$@" </dev/null >"$WORK/console-$host_machine" 2>&1 &
    host_nspawn=$!
}

# Waits for nspawn's child process to have this name, and prints its PID.
child_named() { # PATTERN
    local end=$((SECONDS + 30))
    while [ "$SECONDS" -lt "$end" ]; do
        pgrep --parent "$host_nspawn" --exact "$1" && return
        sleep 0.05
    done
    cat "$WORK/console-$host_machine" >&2
    return 1
}

host_has_booted() {
    case $(in_host systemctl is-system-running || true) in
        running | degraded) ;;
        *) return 1 ;;
    esac
}

host_halt() {
    [ -n "$host_nspawn" ] || return 0
    # The kernel kills all other processes when PID 1 exits.
    kill -KILL "$host_init" 2>/dev/null || kill -KILL "$host_nspawn"
    wait "$host_nspawn" 2>/dev/null || true
    host_nspawn=
}

# The disk is preserved.
host_reboot() {
    host_halt
    host_boot
}

host_remove() {
    [ -n "$host_root" ] || return 0
    host_halt
    ip netns delete "$host_network"
    host_disk_remove
    host_root=
}

host_disk_remove() {
    umount --recursive "$host_root"
    rm -rf "${host_root%/root}"
}

# Prints the end of the journal if a case exits early.
report_host() { # CODE
    [ "$1" -ne 0 ] && [ -n "$host_nspawn" ] || return 0
    in_host journalctl --no-pager --lines 10 2>/dev/null | sed 's/^/       | /' || true
}

# Runs a command in the host as root, with a clean environment.
in_host() {
    # A hung command should fail only one check.
    timeout --foreground 120 nsenter --target "$host_init" --all -- \
        env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 SYSTEMD_PAGER=cat \
        SYSTEMD_COLORS=0 "$@"
}

# Runs a shell command in the host.
sh_in_host() {
    in_host sh -c "$1"
}

# Runs one of the test machine's own programs in the host's network namespace.
in_host_network() {
    nsenter --net="/run/netns/$host_network" -- "$@"
}

# A property of the service, or of another unit.
unit() { # PROPERTY [UNIT]
    in_host systemctl show --property="$1" "${2:-ecconfigd.service}" | sed "s/^$1=//"
}

is_active() { # UNIT
    in_host systemctl --quiet is-active "$1"
}

# Writes a unit drop-in from standard input.
drop_in() { # UNIT
    mkdir -p "$host_root/etc/systemd/system/$1.d"
    cat >"$host_root/etc/systemd/system/$1.d/test.conf"
    [ -z "$host_nspawn" ] || in_host systemctl daemon-reload
}

# The service's own journal entries, without systemd's.
journal() { # JOURNALCTL-ARGUMENTS…
    in_host journalctl --quiet --no-pager SYSLOG_IDENTIFIER=ecconfigd "$@"
}

# The current time, for journalctl --since. With a filter, --after-cursor would skip the first match.
now() {
    date +@%s.%6N
}
