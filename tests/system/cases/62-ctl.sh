#!/usr/bin/env bash
# ecconfigd_ctl runs the init script and always waits for a response.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
ctl=/opt/msys/ecelerity/bin/ecconfigd_ctl
environment=/opt/msys/ecelerity/etc/environment

actions() { # MANAGER
    check_output 'ecconfigd is responding' "$1: start waits for a response" in_host $ctl start
    check_code 0 "$1: start: 0 when it is already running" in_host $ctl start
    check_code 0 "$1: status: 0" in_host $ctl status
    check_code 0 "$1: restart with EXTRA_ARGS" in_host env EXTRA_ARGS='--log-level 6' $ctl restart
    check_output '^EXTRA_ARGS=--log-level 6$' "$1: EXTRA_ARGS is passed on" \
        sh_in_host "tr '\\0' '\\n' </proc/\$(pgrep -x ecconfigd)/environ"
    check_code 0 "$1: stop: 0" in_host $ctl stop
    check_code 3 "$1: status: 3" in_host $ctl status
    check_code 2 "$1: 2 without an action" in_host $ctl
    check_code 2 "$1: 2 for an unknown action" in_host $ctl reload
}

waits() { # MANAGER SECONDS: how long it takes to detect an unresponsive server
    began=$(date +%s%N)
    check_code 1 "$1: start: 1 after the timeout" in_host env TRY=2 $ctl start
    took=$((($(date +%s%N) - began) / 1000000))
    # Each request to a hung server takes five seconds to time out.
    check "$1: TRY=2 waits for 2 + 1 seconds, took $took ms" [ "$took" -ge 2900 -a "$took" -lt 15000 ]
    echo 'export TRY=3' >"$host_root$environment"
    check_output 'up to 6 s left' "$1: TRY can be set in the environment file" in_host timeout "$2" $ctl start
    check_output 'up to 3 s left' "$1: the caller's TRY overrides the file's" in_host env TRY=2 timeout "$2" $ctl start
    rm "$host_root$environment"
    check_output 'up to 55 s left' "$1: without TRY it is 10 + 9 + ... + 1" in_host timeout "$2" $ctl start
}

host_create
host_boot
in_host systemctl stop ecconfigd.socket
actions systemd
drop_in ecconfigd.socket <<<$'[Socket]\nListenStream=\nListenStream=2028'
check_output 'ecconfigd is responding' "systemd: start uses the socket's port" in_host $ctl start
check "systemd: ping uses the socket's port" in_host /opt/msys/ecelerity/sbin/ecconfigd ping
# Listen on an unroutable address.
drop_in ecconfigd.socket <<<$'[Socket]\nListenStream=\nListenStream=192.0.2.99:2028\nFreeBind=yes'
in_host systemctl stop ecconfigd.socket ecconfigd.service
waits systemd 2
host_remove

host_create
host_start_plain
actions plain
in_host /etc/init.d/ecconfigd start >/dev/null
# shellcheck disable=SC2016 # the host's shell expands it
sh_in_host 'kill -STOP $(cat /run/ecconfigd.pid)'
waits plain 7
