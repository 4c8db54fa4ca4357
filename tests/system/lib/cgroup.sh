# Runs everything in one control group, so that the groups that systemd creates in the test hosts can be
# found and removed. No namespace cleans those up.

cgroups=()

create_cgroup() {
    local controllers path mount
    while IFS=: read -r _ controllers path; do
        case $controllers in
            name=systemd) mount=/sys/fs/cgroup/systemd ;;
            '') mount=/sys/fs/cgroup/unified && [ -d "$mount" ] || mount=/sys/fs/cgroup ;;
            *) continue ;;
        esac
        remove_stale_cgroups "$mount${path%/}"
        cgroups+=("$mount${path%/}/ecconfigd-test-$$")
        mkdir "${cgroups[-1]}"
    done </proc/self/cgroup
}

# Removes the groups of runs that were killed before they could clean up.
remove_stale_cgroups() { # PARENT
    local group
    for group in "$1"/ecconfigd-test-*; do
        [ ! -d "$group" ] || [ -d "/proc/${group##*-}" ] ||
            find "$group" -depth -type d -exec rmdir {} + || true
    done
}

in_cgroup() { # COMMAND…: execs it
    local group
    for group in "${cgroups[@]}"; do
        echo "$BASHPID" >"$group/cgroup.procs"
    done
    exec "$@"
}

# A group can only be removed after its last process has exited, which can take a moment.
remove_cgroup() {
    local group
    for group in "${cgroups[@]}"; do
        for _ in {1..50}; do
            find "$group" -depth -type d -exec rmdir {} + 2>/dev/null || true
            [ -d "$group" ] || break
            sleep 0.1
        done
    done
}
