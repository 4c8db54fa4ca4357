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

# Stores ecuser's password on the node.
store_password() {
    password ecuser | in_host /opt/msys/ecelerity/bin/eccfg store-password
}

# Installs the fake mail server. The host must have booted.
mail_server_make() { # [ROOT]
    local root=${1:-$host_root}
    install -m 0755 lib/ec_console.sh "$root/opt/msys/ecelerity/bin/ec_console"
    install -d "$root$mail_server"
    echo "Threads = 4" >"$root$mail_server/running"
    chown --reference="$root/var/ecconfigd" "$root$mail_server"
    in_host touch /tmp/2025
}

# Prints and clears the commands that the fake mail server received, except for health checks.
told() { # [ROOT]
    local file=${1:-$host_root}$mail_server/told
    [ ! -e "$file" ] || { sed '/ version$/d' "$file" && rm "$file"; }
}

# Creates a second host without an init system, in the first host's network namespace.
neighbour_make() { # NAME
    # shellcheck disable=SC2034 # host_spawn reads it
    local host_root host_nspawn host_init host_machine=$1
    host_disk
    host_start_plain
    neighbour_root=$host_root
    neighbour_nspawn=$host_nspawn
    neighbour_init=$host_init
    trap 'report_host $?; neighbour_remove; host_remove' EXIT
}

neighbour_remove() {
    local host_root=$neighbour_root host_nspawn=$neighbour_nspawn host_init=$neighbour_init
    host_halt
    host_disk_remove
}

# Runs a test function against the second host.
at_neighbour() { # FUNCTION…
    host_init=$neighbour_init "$@"
}
