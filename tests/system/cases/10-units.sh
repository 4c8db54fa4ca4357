#!/usr/bin/env bash
# systemd accepts all units, the sandbox is strict, and the service works inside it.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
host_create
host_boot
check_within 10 "the server responds" live

units=(ecconfigd.socket ecconfigd.service ecconfigd-retry.service eccfg-pull.service eccfg-pull.timer
    eccfg-put-running.service eccfg-put-running.timer eccfg-watch.service eccfg-helper.socket)
for unit in "${units[@]}"; do
    # Warnings do not change its exit code.
    check_equal "" "$(in_host systemd-analyze verify --man=no --recursive-errors=yes \
        "/usr/lib/systemd/system/$unit" 2>&1 || true)" "systemd-analyze verify is silent for $unit"
done

score=$(in_host systemd-analyze security --no-pager ecconfigd.service | sed -n 's/.*exposure level.*: \([0-9.]*\) .*/\1/p')
figure "systemd-analyze security ecconfigd.service: $score (1.4 or lower)"
check "the security score is 1.4 or lower" in_host awk "BEGIN { exit !($score <= 1.4) }"

for address in localhost '[::1]' 127.0.0.1; do
    check "it responds on $address" live "https://$address:2027"
done
check_output '^listening on .*:2027; standalone; 2 subclusters \(default at 1, global at [01]\); certificate valid until 20[0-9-]{8}$' \
    "systemctl status shows the address, role, revisions and certificate expiry" unit StatusText
check_equal '' "$(in_host journalctl --quiet --no-pager -u ecconfigd | grep -i 'ignoring\|unknown\|failed' || true)" \
    "systemd accepts every directive in the unit"

pid=$(unit MainPID)
status_of() {
    in_host sed -n "s/^$1:[[:space:]]*//p" "/proc/$pid/status"
}
check_equal 0000000000000000 "$(status_of CapBnd)" "its capability bounding set is empty"
check_equal "1 2" "$(status_of NoNewPrivs) $(status_of Seccomp)" "it has NoNewPrivileges and a system call filter"
check_equal ecuser "$(in_host ps -o user= -p "$pid")" "it runs as ecuser"
# Prints 0 if the test machine's own hard limit is lower.
files_allowed() {
    local hard
    hard=$(in_host prlimit --pid 1 --nofile --noheadings --output HARD)
    [ "$hard" -ge 65536 ] || { echo 0 && return; }
    in_host prlimit --pid "$pid" --nofile --noheadings --output SOFT
}
in_its_mounts() {
    in_host nsenter --target "$pid" --mount "$@"
}
check_output 'Read-only' "its view of the file system is read-only" \
    in_its_mounts touch /opt/msys/ecelerity/x
check "/var/ecconfigd is writable" in_its_mounts touch /var/ecconfigd/tmp/x
check_output '^(0|65536)$' "LimitNOFILE applies" files_allowed

clone=$WORK/clone
check "git clones" git_admin clone --quiet "$(repository)" "$clone"
check_output 'Committed revision 2' "git commits" commit "$clone" default/units.conf "# checked"
check "a file from the new revision is served" \
    curl_as admin "$server/config/default/boot/default/units.conf" --output /dev/null
check "git fsck finds no problems" git --git-dir "$(state_dir)/repo/default" \
    -c safe.directory='*' fsck --full --strict --no-dangling

set_password() {
    sh_in_host "echo '$2' | /opt/msys/ecelerity/sbin/ecconfigd passwd --create --role reader $1"
}
check "root sets a password" set_password auditor 'a long test password'
PASSWORD='a long test password' check "the account works immediately" \
    curl_as auditor "$server/config/default/boot/default/units.conf" --output /dev/null
check "the service reloads the accounts" in_host systemctl reload ecconfigd
PASSWORD='a long test password' check "the account works after a reload" \
    curl_as auditor "$server/config/default/boot/default/units.conf" --output /dev/null

fingerprint() {
    in_host_network openssl s_client -connect localhost:2027 </dev/null 2>/dev/null |
        openssl x509 -noout -fingerprint -sha256
}
before=$(fingerprint)
check "create_ssl_cert creates a certificate" in_host /opt/msys/ecelerity/bin/create_ssl_cert ecconfigd localhost /var/ecconfigd/apache
changed() {
    [ -n "$(fingerprint)" ] && [ "$(fingerprint)" != "$before" ]
}
check_within 10 "the new certificate is served without a restart" changed
check "clients that trust it are served" live
check "the service never exited" in_host test -d "/proc/$pid"
check_equal '' "$(journal -p warning | sed "/creating a new site/d")" "no warnings were logged"
