#!/usr/bin/env bash
# With a cluster.boot, the init script retries a start that fails for a temporary reason.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
init=/etc/init.d/ecconfigd
etc=/opt/msys/ecelerity/etc

# Both return once the resource is held.
hold_port() { # SECONDS
    hold "$1" 's = socket.create_server(("::", 2027), family=socket.AF_INET6, dualstack_ipv6=True)'
}
hold_lock() { # SECONDS
    hold "$1" "f = open('$(state_dir)/lock', 'a'); fcntl.lockf(f, fcntl.LOCK_EX)"
}
hold() { # SECONDS PYTHON
    rm -f "$WORK/held"
    nsenter --net="/run/netns/$host_network" timeout "$1" python3 -c "import fcntl, socket, time; $2; open('$WORK/held', 'w'); time.sleep(99)" ||
        true &
    holder=$!
    within 10 test -e "$WORK/held"
}
release() {
    pkill --parent "$holder" || true
    wait "$holder" || true
}
stop() {
    in_host $init stop >/dev/null
}

retries() { # MANAGER
    check "$1: the first start succeeds" in_host $init start
    within 20 live
    stop
    hold_port 30
    check_code 1 "$1: without cluster.boot, a port in use fails the start" in_host timeout 20 $init start
    echo cluster_name=default >"$host_root$etc/cluster.boot"
    echo TRY=1 >"$host_root$etc/environment"
    check_code 1 "$1: with cluster.boot, it fails after the timeout" in_host timeout 20 $init start
    cp "$WORK/output" "$WORK/start-output"
    check_output 'Address already in use' "$1: the reason is printed" cat "$WORK/start-output"
    release
    hold_lock 30
    check_code 1 "$1: a held lock fails the start after the timeout" in_host timeout 20 $init start
    release
    check_code 1 "$1: no server starts after that failure" within 6 in_host pgrep -x ecconfigd
    rm "$host_root$etc/environment"

    hold_lock 30
    # The background job may truncate the file only after grep has found the output of the previous host in it.
    : >"$WORK/start"
    in_host $init start >"$WORK/start" 2>&1 || true &
    within 20 grep -q Retrying "$WORK/start"
    stop
    check_within 10 "$1: stop cancels the retries" grep -q 'canceled by a stop request' "$WORK/start"
    release

    hold_port 3
    check "$1: start waits for the port" in_host $init start
    check "$1: the server responds" live
    stop
    hold_lock 3
    check "$1: restart waits for the lock" in_host $init restart
    cp "$WORK/output" "$WORK/start-output"
    check_output 'Retrying the start, up to 55 s left .*another ecconfigd' "$1: it reports the retries" cat "$WORK/start-output"
    check "$1: the server responds" live

    stop
    check_code 6 "$1: a usage error is not retried" in_host env EXTRA_ARGS=--no-such-option timeout 15 $init start
    check_code 1 "$1: no server is running" in_host pgrep -x ecconfigd
    in_host chmod 0 /var/ecconfigd/apache/server.key
    check_code 6 "$1: a configuration error is not retried" in_host timeout 15 $init start
    in_host chmod 0600 /var/ecconfigd/apache/server.key
    check "$1: it starts when that is fixed" in_host $init start
    check_output 'ecconfigd is running[: ]' "$1: status" in_host $init status
}

host_create
host_boot
retries systemd
host_remove

host_create
host_start_plain
retries plain
