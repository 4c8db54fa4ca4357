#!/usr/bin/env bash
# A server that hangs or dies is restarted, with backoff. No failure closes the port permanently.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
host_create
drop_in ecconfigd.service <<'END'
[Service]
WatchdogSec=2
END
host_boot
check_within 10 "the server responds" live

since=$(now)
pid=
new_process_serves() {
    [ "$(unit MainPID)" != "$pid" ] && live
}
remember() {
    pid=$(unit MainPID)
    began=$(date +%s%N)
}
took() {
    echo "$((($(date +%s%N) - began) / 1000000)) ms"
}
log_of_systemd() {
    in_host journalctl --quiet --no-pager --output cat --since "$since" \
        -u ecconfigd.service -u ecconfigd.socket _PID=1
}

remember
same_pid() {
    [ "$(unit MainPID)" = "$pid" ]
}
check_code 1 "a healthy server feeds the watchdog" within 5 not same_pid

remember
in_host kill -STOP "$pid"
check_within 15 "a hung server is restarted" new_process_serves
figure "hung server replaced after $(took), with WatchdogSec=2"
check_output 'Watchdog timeout' "the journal reports the watchdog timeout" log_of_systemd

remember
in_host kill -KILL "$pid"
check_within 10 "a killed server is restarted" new_process_serves
figure "killed server replaced after $(took)"

remember
in_host kill -ABRT "$pid"
check_within 10 "a crashed server is restarted" new_process_serves

check_output 'waiting 2 s before starting' "after the third failure it backed off" journal --since "$since"

# Counts starts for longer than any start limit, while clients keep connecting.
starts_during() { # SECONDS
    local since end=$((SECONDS + $1))
    since=$(now)
    while [ "$SECONDS" -lt "$end" ]; do
        in_host_network curl --silent --insecure --max-time 1 "$server/livez" || sleep 0.05
    done >/dev/null
    in_host journalctl --quiet --output cat --since "$since" -u ecconfigd.service _PID=1 | grep -c '^Starting' || true
}
in_host systemctl stop ecconfigd.service 2>/dev/null
in_host chown root: /var/ecconfigd/lock
in_host systemctl --no-block start ecconfigd.service
starts=$(starts_during 16)
figure "starts in 16 s of a failure that systemd retries: $starts"
check "a persistent failure is retried with backoff" [ "$starts" -ge 3 -a "$starts" -le 7 ]
check "the port stays open" is_active ecconfigd.socket
in_host chown ecuser: /var/ecconfigd/lock
check_within 25 "the server recovers automatically once the cause is fixed" live

echo ECCONFIGD_ARGS=--no-such-option >"$host_root/opt/msys/ecelerity/etc/environment"
check_code 1 "a configuration error fails the restart" in_host systemctl restart ecconfigd
starts=$(starts_during 8)
figure "starts in 8 s of a configuration error, with clients: $starts"
check "clients do not start it in a tight loop" [ "$starts" -ge 1 -a "$starts" -le 10 ]
check "the port stays open" is_active ecconfigd.socket
rm "$host_root/opt/msys/ecelerity/etc/environment"
check_within 10 "when it is fixed, the next client starts the server" live

in_host systemctl stop ecconfigd.socket ecconfigd.service
in_host_network python3 -c 'import socket, time; s = socket.create_server(("", 2027)); print(flush=True); time.sleep(7)' \
    >"$WORK/taken" &
within 10 test -s "$WORK/taken"
check_code 1 "a port in use fails the start" in_host systemctl start ecconfigd
check_within 30 "the server starts by itself when the port is free" is_active ecconfigd.service

restarts() { # UNIT
    for _ in {1..12}; do
        in_host systemctl restart "$1" || return
    done
}
since=$(now)
check "twelve restarts of the service succeed" restarts ecconfigd.service
check "it serves after the restarts" live
check_equal "" "$(journal --since "$since" | grep 'before starting' || true)" "no restart was delayed"
