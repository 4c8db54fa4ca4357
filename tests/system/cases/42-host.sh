#!/usr/bin/env bash
# Unusual host settings, and a stalled journal.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"

host_create
in_host_network sh -c 'echo 1 >/proc/sys/net/ipv6/bindv6only'
echo "ECCONFIGD_ARGS='--log-level 6'" >"$host_root/opt/msys/ecelerity/etc/environment"
host_boot
check_within 10 "with bindv6only=1 it accepts IPv4" live https://127.0.0.1:2027
check_equal "$(in_host readlink /proc/1/ns/user)" "$(in_host readlink "/proc/$(unit MainPID)/ns/user")" \
    "it needs no user namespace"

journald=$(unit MainPID systemd-journald.service)
in_host kill -STOP "$journald"
served() {
    curl_as admin --output /dev/null --write-out '%{http_code}\n' "$server/config/?n=[1-5000]" | grep -c '200$'
}
check_equal 5000 "$(served)" "it serves while the journal is stalled"
in_host kill -CONT "$journald"
check_output '^ecconfigd_log_messages_dropped_total [1-9]' "it counts dropped log messages" curl_as admin "$server/metrics"
check_within 20 "it logs how many were dropped" sh_in_host 'journalctl -u ecconfigd -p warning | grep -q "dropped [0-9]* log messages"'
host_halt

host_start_plain
check "without systemd: start" in_host /etc/init.d/ecconfigd start
check "without systemd: it accepts IPv4, too" live https://127.0.0.1:2027
