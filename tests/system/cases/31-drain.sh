#!/usr/bin/env bash
# How a restart handles keep-alive connections.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
host_create
host_boot
check_within 10 "the server responds" live

restart_ms() {
    local began
    began=$(date +%s%N)
    in_host systemctl restart ecconfigd
    echo "$((($(date +%s%N) - began) / 1000000))"
}

in_host_network python3 lib/keep_alive.py 2027 20 >"$WORK/kept" &
kept=$!
within 20 grep -q busy "$WORK/kept"
restart_ms >/dev/null
wait "$kept"
# Without "Connection: close", a client would send its next request on a closing connection.
check_equal "20 notified" "$(tail -n +2 "$WORK/kept")" "busy HTTP/1.1 connections receive Connection: close"

# Simulates a client that ignores its idle connection until it needs it again, like git and curl. It is
# blocked on this second server, which does not respond while the file exists.
second_server() {
    in_host_network python3 -c '
import os, socket, sys, time
server = socket.create_server(("127.0.0.1", 2028))
client = server.accept()[0]
open(sys.argv[1], "w").close()
while os.path.exists(sys.argv[1]):
    time.sleep(0.05)' "$WORK/elsewhere"
}
second_server_listens() {
    in_host_network ss --no-header --listening --tcp --numeric '( sport = :2028 )' | grep -q .
}
restart_with_idle_client() {
    second_server &
    within 10 second_server_listens
    curl_as admin --noproxy '*' --output /dev/null "$server/livez" \
        --output /dev/null http://127.0.0.1:2028/ 2>/dev/null || true &
    within 10 test -e "$WORK/elsewhere"
    took=$(restart_ms)
    rm "$WORK/elsewhere"
    within 10 not second_server_listens
}
restart_with_idle_client
figure "restart with an idle client: $took ms"
check "an idle client does not delay the restart" [ "$took" -lt 5000 ]

in_host_network python3 -c '
import socket, ssl, time
handshake = socket.create_connection(("localhost", 2027))
request = ssl._create_unverified_context().wrap_socket(socket.create_connection(("localhost", 2027)))
request.sendall(b"GET / HTTP/1.1\r\n")
print("sent", flush=True)
handshake.recv(1)' >"$WORK/half" 2>&1 &
within 10 grep -q sent "$WORK/half"
took=$(restart_ms)
baseline=$(restart_ms)
figure "restart with an incomplete request: $took ms, without it: $baseline ms"
check "an incomplete request delays a restart by at most 2 s" [ "$((took - baseline))" -le 2000 ]
check "the server responds" live
