# Runs eccfg in test hosts, with a fake mail server.

# shellcheck source=client.sh
. lib/client.sh

etc=/opt/msys/ecelerity/etc
mail_server=${etc%/etc}/server

# Runs eccfg as root, logged in as admin.
eccfg() { # ARGUMENTS…
    as root "$@"
}

# Runs eccfg as the given user, logged in as admin.
as() { # USER ARGUMENTS…
    local user=$1
    shift
    in_host runuser -u "$user" -- env ECCFG_PASSWORD="$(password admin)" \
        /opt/msys/ecelerity/bin/eccfg --username admin "$@"
}

# Prints whether the watch, the pull timer and the save timer are enabled.
update_units() {
    { in_host systemctl is-enabled eccfg-watch.service eccfg-{pull,put-running}.timer || true; } | xargs
}

# Stores ecuser's password on the node.
store_password() {
    password ecuser | in_host /opt/msys/ecelerity/bin/eccfg store-password
}

# Installs the fake mail server. The host must have booted.
mail_server_create() { # [ROOT]
    local root=${1:-$host_root}
    install -m 0755 lib/ec_console.sh "$root/opt/msys/ecelerity/bin/ec_console"
    install -d "$root$mail_server"
    echo "Threads = 4" >"$root$mail_server/running"
    chown --reference="$root/var/ecconfigd" "$root$mail_server"
    in_host touch /tmp/2025
    # It also starts at every boot.
    install -D -m 0644 /dev/stdin "$root/etc/tmpfiles.d/mail-server.conf" <<<'f /tmp/2025'
}

# Prints and clears the commands that the fake mail server received, except for health checks.
received_commands() { # [ROOT]
    local file=${1:-$host_root}$mail_server/commands
    [ ! -e "$file" ] || { sed '/ version$/d' "$file" && rm "$file"; }
}

# Creates a second host without an init system, in the first host's network namespace.
neighbor_create() { # NAME
    # shellcheck disable=SC2034 # host_spawn reads it
    local host_root host_nspawn host_init host_machine=$1
    host_disk
    host_start_plain
    neighbor_root=$host_root
    neighbor_nspawn=$host_nspawn
    neighbor_init=$host_init
    trap 'report_host $?; neighbor_remove; host_remove' EXIT
}

neighbor_remove() {
    local host_root=$neighbor_root host_nspawn=$neighbor_nspawn host_init=$neighbor_init
    host_halt
    host_disk_remove
}

# Runs a test function against the second host.
at_neighbor() { # FUNCTION…
    host_init=$neighbor_init "$@"
}
