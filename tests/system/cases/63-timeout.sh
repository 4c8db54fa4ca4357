#!/usr/bin/env bash
# In a cluster, start waits for the full timeout. An accepted connection does not count as a response.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
host_create
echo cluster_name=default >"$host_root/opt/msys/ecelerity/etc/cluster.boot"
host_boot
check_within 10 "the server responds" live

# The port is open, but nothing responds.
drop_in ecconfigd.service <<<$'[Service]\nType=exec\nWatchdogSec=0\nExecStart=\nExecStart=/bin/sleep infinity'
in_host systemctl stop ecconfigd.service
start_unresponsive() {
    began=$SECONDS
    in_host /etc/init.d/ecconfigd start
}
check_code 1 "start fails" start_unresponsive
took=$((SECONDS - began))
cp "$WORK/output" "$WORK/start-output"
words() {
    cat "$WORK/start-output"
}
figure "start timed out after $took s"
check "the timeout is about a minute" [ "$took" -ge 54 -a "$took" -le 90 ]
check_output 'Waiting for ecconfigd to respond, up to 55 s left' "it reports what it is waiting for" words
check_output '^error: timed out waiting for ecconfigd' "it reports the timeout" words
check_output '^hint: .*journalctl -u ecconfigd' "the error points to the log" words
check "it reports progress sparingly" [ "$(words | grep -cv -e '^  ' -e '^hint: ')" -le 12 ]
