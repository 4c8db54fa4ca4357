#!/usr/bin/env bash
# /etc/init.d/ecconfigd on a host with systemd, where it controls the units.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
init=/etc/init.d/ecconfigd
boot=/opt/msys/ecelerity/etc/cluster.boot
host_create
host_boot
check_within 10 "the server responds" live

main_pid() {
    unit MainPID
}
pid_differs_from() { # PID
    [ "$(main_pid)" != "$1" ] && live
}
# The EXTRA_ARGS in the running server's environment.
extra_args() {
    in_host cat "/proc/$(main_pid)/environ" | tr '\0' '\n' | sed -n 's/^EXTRA_ARGS=//p'
}

check_code 0 "status: 0 when it is running" in_host $init status
check_output 'is running: listening on' "status shows systemd's status text" in_host $init status
pid=$(main_pid)
check_code 0 "start: 0 when it is already running" in_host $init start
check_equal "$pid" "$(main_pid)" "start does not restart a running server"
check_code 0 "reload: 0" in_host $init reload
check_code 0 "force-reload: 0" in_host $init force-reload
check_equal "$pid" "$(main_pid)" "reload and force-reload do not restart it"
check_code 0 "restart: 0" in_host $init restart
check "restart replaces the process" pid_differs_from "$pid"
pid=$(main_pid)
check_code 0 "try-restart: 0" in_host $init try-restart
check "try-restart restarts a running server" pid_differs_from "$pid"
check_code 0 "wait: 0 when it responds" in_host $init wait

check_code 0 "stop: 0" in_host $init stop
check_code 3 "stop stops the service" is_active ecconfigd.service
check_code 3 "stop stops the socket, which would start it again" is_active ecconfigd.socket
check_code 0 "stop: 0 when it is already stopped" in_host $init stop
check_code 3 "status: 3 when it is stopped" in_host $init status
check_code 7 "reload: 7 when it is stopped" in_host $init reload
check_code 7 "force-reload: 7 when it is stopped" in_host $init force-reload
check_code 0 "try-restart: 0 when it is stopped" in_host $init try-restart
check_code 3 "try-restart does not start a stopped server" is_active ecconfigd.service
check_code 1 "wait: 1 when it is not running" in_host $init wait
check_code 0 "restart: 0 when it is stopped" in_host $init restart
check "restart starts a stopped server" live
check_code 0 "stop" in_host $init stop
check_code 0 "start: 0" in_host $init start
check "start starts the service" is_active ecconfigd.service
check "start starts the socket" is_active ecconfigd.socket
in_host systemctl stop ecconfigd.service 2>/dev/null
check_output 'first connection' "status mentions socket activation" in_host $init status

check_code 2 "2 without an action" in_host $init
check_code 2 "2 with two actions" in_host $init start stop
check_code 3 "3 for an unknown action" in_host $init no-such-action
check_output '^Usage: ' "an unknown action prints the usage" in_host $init no-such-action
as_nobody() {
    in_host setpriv --reuid nobody --regid nogroup --clear-groups $init "$1"
}
check_code 4 "4 for a non-root user" as_nobody stop
check_code 3 "any user can check the status" as_nobody status
in_host $init start >/dev/null
check_code 0 "any user can check the status" as_nobody status

check "Debian's hooks that redirect init scripts to systemctl are installed" \
    in_host grep -q systemctl /lib/lsb/init-functions.d/40-systemd
tricky="--log-level '6' --root \"/\" --root '/\$HOME\`\\/..' --root /"
check_code 0 "restart with EXTRA_ARGS" in_host env EXTRA_ARGS="$tricky" $init restart
check_equal "$tricky" "$(extra_args)" "EXTRA_ARGS is passed on unchanged, including quotes"
check_code 1 "the temporary file in /run is removed" in_host test -e /run/ecconfigd.environment
# The server reads the file itself.
log_of_a_request() {
    local since
    since=$(now)
    curl_as admin "$server/config/default/boot/" --output /dev/null
    journal --since "$since"
}
for export in '' 'export '; do
    echo "${export}EXTRA_ARGS='--log-level 6'" >"$host_root/opt/msys/ecelerity/etc/environment"
    check_code 0 "restart" in_host $init restart
    check_output 'GET /config/default/boot/' "the next start uses the environment file's arguments ($export)" \
        log_of_a_request
done
echo "EXTRA_ARGS='--log-level 5'" >"$host_root/opt/msys/ecelerity/etc/environment"
check_code 0 "restart with EXTRA_ARGS" in_host env EXTRA_ARGS='--log-level 6' $init restart
check_equal "--log-level 6" "$(extra_args)" "the caller's EXTRA_ARGS overrides the file's"
check_code 0 "restart with empty EXTRA_ARGS" in_host env EXTRA_ARGS= $init restart
check_equal "" "$(extra_args)" "an empty EXTRA_ARGS also overrides the file's"
rm "$host_root/opt/msys/ecelerity/etc/environment"
mode_while_starting() {
    drop_in ecconfigd.service <<<$'[Service]\nExecStartPre=+/bin/stat --format %%a:%%U /run/ecconfigd.environment'
    in_host env EXTRA_ARGS='--log-level 6' $init restart
    in_host journalctl --quiet --no-pager --output cat --lines 20 -u ecconfigd _COMM=stat
}
check_output '^600:root$' "only root can read the temporary file" mode_while_starting
drop_in ecconfigd.service </dev/null

pid=$(main_pid)
check_code 6 "6 for a configuration error" in_host env EXTRA_ARGS=--no-such-option $init restart
check_equal "$pid" "$(main_pid)" "the running server is not stopped"
in_host $init stop >/dev/null
check_output 'unexpected argument.*no-such-option' "the reason is printed" \
    in_host env EXTRA_ARGS=--no-such-option $init start
check_code 1 "nothing is left in /run after a failed start" in_host test -e /run/ecconfigd.environment
check_code 1 "status: 1 when it has failed" in_host $init status
fail_repeatedly() {
    for _ in 1 2 3 4 5 6 7; do
        in_host env EXTRA_ARGS=--no-such-option systemctl start ecconfigd || true
    done
}
fail_repeatedly 2>/dev/null
check_code 0 "start works immediately after many failed starts" in_host $init start

sh_in_host "echo cluster_name=default >$boot"
check_code 0 "start: 0 with cluster.boot if the server responds" in_host $init start
check_output 'ecconfigd is responding' "it reports that the server responds" in_host $init restart
drop_in ecconfigd.socket <<<$'[Socket]\nListenStream=\nListenStream=2028'
in_host systemctl stop ecconfigd.socket
check_code 0 "start: 0 if the socket uses another port" in_host $init start
check_code 0 "wait: 0 if the socket uses another port" in_host $init wait
in_host systemctl stop ecconfigd.service 2>/dev/null
check "ping finds a socket whose service has not started" in_host /opt/msys/ecelerity/sbin/ecconfigd ping
# Listen on an unroutable address.
drop_in ecconfigd.socket <<<$'[Socket]\nListenStream=\nListenStream=192.0.2.99:2028\nFreeBind=yes'
in_host systemctl stop ecconfigd.socket ecconfigd.service
began=$(date +%s%N)
check_code 1 "start: 1 with cluster.boot if the server does not respond" in_host env TRY=2 $init start
took=$((($(date +%s%N) - began) / 1000000))
check "TRY=2 waits for 2 + 1 seconds, took $took ms" [ "$took" -ge 2900 -a "$took" -lt 8000 ]
check_output 'Waiting for ecconfigd to respond, up to 3 s left.*unreachable' "it reports what it is waiting for" \
    in_host env TRY=2 $init start
check_output '^error: timed out waiting for ecconfigd' "it reports the timeout" in_host env TRY=1 $init start
cp "$WORK/output" "$WORK/timeout"
check_output '^  .*unreachable' "the error gives the cause" cat "$WORK/timeout"
check_output '^hint: .*journalctl -u ecconfigd' "the error points to the log" cat "$WORK/timeout"
check_output 'Waiting for ecconfigd to respond, up to 55 s left' "the default timeout is 55 s" \
    in_host timeout 2 $init start
echo 'TRY=4' >"$host_root/opt/msys/ecelerity/etc/environment"
check_output 'up to 10 s left' "TRY can be set in the environment file" in_host timeout 2 $init start
check_code 2 "2 for a non-numeric TRY" in_host env TRY=often $init start
rm "$host_root$boot"
check_code 0 "start: 0 without cluster.boot, and it does not wait" in_host $init start
rm -r "$host_root/etc/systemd/system/ecconfigd.socket.d" "$host_root/opt/msys/ecelerity/etc/environment"

in_host sh -c 'rm /usr/lib/systemd/system/ecconfigd.* && systemctl daemon-reload'
check_code 0 "stop: 0 for a server that outlived its package" in_host $init stop
check_code 5 "start: 5 after the package was removed" in_host $init start
