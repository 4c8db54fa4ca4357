#!/usr/bin/env bash
# The cron file, for hosts without systemd.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/cron.sh
host_create
cat >"$host_root/opt/msys/ecelerity/bin/eccfg" <<'END'
#!/bin/sh
echo "eccfg $*"
END

schedule() {
    awk '/^[*]/ { print $1, $2, $3, $4, $5, $6 }' "$host_root/etc/cron.d/msys-ecelerity"
}
check_equal "$(printf '%s\n' '* * * * * root' '*/5 * * * * root')" "$(schedule)" \
    "pull runs every minute, put running every five minutes"
check_equal "0 644" "$(stat --format '%u %a' "$host_root/etc/cron.d/msys-ecelerity")" "cron accepts its mode"

host_start_plain
check_equal "" "$(job 1)" "the job does nothing without a working copy"
mkdir "$host_root/opt/msys/ecelerity/etc/conf" && touch "$host_root/opt/msys/ecelerity/etc/conf/.git"
check_equal "eccfg pull --auto --quiet" "$(job 1)" "without systemd: pull"
check_equal "eccfg put running --quiet" "$(job 2)" "without systemd: put running"
host_halt

host_boot
check_equal "" "$(job 1)" "with systemd: no pull, even while the timers are off"
check_equal "" "$(job 2)" "with systemd: no put running"
in_host systemctl start eccfg-pull.service eccfg-put-running.service
check_output '^eccfg pull --auto$' "the timers' service pulls" \
    in_host journalctl --quiet --output cat -u eccfg-pull
check_output '^eccfg put running --quiet$' "the timers' service saves the running configuration" \
    in_host journalctl --quiet --output cat -u eccfg-put-running
host_halt

host_start_plain
rm "$host_root/opt/msys/ecelerity/bin/eccfg"
check_equal "" "$(job 1)" "the job is silent after the package is removed"
