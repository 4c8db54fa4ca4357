#!/usr/bin/env bash
# On a configuration error, the service exits with a sysexits(3) code, logs one line that explains the
# fix, and is not restarted.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
host_create
host_boot
check_within 10 "the server responds" live

# fails_to_start CODE PATTERN DESCRIPTION
fails_to_start() {
    local since
    since=$(now)
    check_code 1 "$3: systemctl restart fails" in_host systemctl restart ecconfigd
    in_host journalctl --sync
    check_equal "$1" "$(unit ExecMainStatus)" "$3: exit code $1"
    # Ignore the previous server's shutdown messages.
    check_equal 1 "$(journal --output cat --since "$since" | grep -cvE '^(received SIGTERM, stopping|stopped)$')" \
        "$3: one line in the journal"
    check_output "$2" "$3: the message explains the fix" journal --output cat --since "$since"
    check_equal failed "$(unit ActiveState)" "$3: systemd does not retry"
}

own_args() { # VALUE
    echo "ECCONFIGD_ARGS=$1" >"$host_root/opt/msys/ecelerity/etc/environment"
}

in_host chown root: /var/ecconfigd/apache/server.key
in_host chmod 0600 /var/ecconfigd/apache/server.key
fails_to_start 78 'server.key' "unreadable key"
check_output 'server.key' "unreadable key: logged as an error of the unit" in_host journalctl --unit ecconfigd --priority err _TRANSPORT=stdout
own_args '--log-level 0'
fails_to_start 78 'server.key' "unreadable key, --log-level 0"
rm "$host_root/opt/msys/ecelerity/etc/environment"
in_host chown ecuser: /var/ecconfigd/apache/server.key
check "it starts after the fix" in_host systemctl start ecconfigd

own_args '--log-level loud'
fails_to_start 64 "loud.*log-level|log-level.*loud" "bad ECCONFIGD_ARGS"
own_args "\"--log-level 'x\""
fails_to_start 64 'ECCONFIGD_ARGS' "unterminated quote in ECCONFIGD_ARGS"
own_args '--no-such-thing'
fails_to_start 64 'no-such-thing' "unknown option"
echo 'EXTRA_ARGS="-n service1"' >"$host_root/opt/msys/ecelerity/etc/environment"
check "the mail server's arguments in the same file do not stop it" in_host systemctl restart ecconfigd
rm "$host_root/opt/msys/ecelerity/etc/environment"

in_host chown root: /var/ecconfigd
in_host mv /var/ecconfigd/apache /var/ecconfigd/apache.away
check_code 1 "a directory that cannot be created: systemctl restart fails" in_host systemctl restart ecconfigd
check_output 'cannot create directory /var/ecconfigd/apache' "the journal reports it" journal --output cat --lines 3
check_equal activating "$(unit ActiveState)" "systemd retries, because a full disk has the same exit code"
in_host mv /var/ecconfigd/apache.away /var/ecconfigd/apache
in_host chown ecuser: /var/ecconfigd
check "it starts after the fix" in_host systemctl start ecconfigd

in_host mv /var/ecconfigd/apache/server.key /home/
in_host ln -s /home/server.key /var/ecconfigd/apache/
fails_to_start 78 '/home/server.key is hidden .* ProtectHome' "key under /home"
drop_in ecconfigd.service <<<$'[Service]\nProtectHome=no'
check "following the hint fixes it" in_host systemctl start ecconfigd

stop_hint='systemctl stop ecconfigd.socket ecconfigd.service'
check_output "$stop_hint" "--debug names the units if the service is running" in_host /opt/msys/ecelerity/sbin/ecconfigd --debug
in_host systemctl stop ecconfigd.service 2>/dev/null
check_output "holds the port for ecconfigd.socket.*$stop_hint" "--debug names the units if only the socket is active" \
    in_host /opt/msys/ecelerity/sbin/ecconfigd --debug

in_host systemctl stop ecconfigd.socket ecconfigd.service
in_host systemd-run --quiet --unit taker systemd-socket-activate --listen 2027 /bin/false
is_taken() {
    in_host ss --no-header --listening --tcp --numeric '( sport = :2027 )' | grep -q .
}
within 10 is_taken
check_code 1 "port in use: systemctl start fails" in_host systemctl start ecconfigd
check_output 'ecconfigd.socket.*Address already in use' "port in use: the journal reports it" \
    in_host journalctl --quiet --no-pager --lines 5 -u ecconfigd.socket
run_by_hand() {
    in_host runuser -u ecuser -- /opt/msys/ecelerity/sbin/ecconfigd
}
check_code 69 "port in use: exit code 69 without socket activation" run_by_hand
check_output 'which program is using the port.*ss -ltnp' "port in use: the message explains the fix" run_by_hand
check_equal 1 "$( (run_by_hand 2>&1 || true) | wc -l)" "port in use: one line of output"
in_host systemctl stop taker
check "it starts after the fix" in_host systemctl start ecconfigd
check "it serves" live
