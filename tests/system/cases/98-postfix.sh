#!/usr/bin/env bash
# Runs every command block in docs/postfix.md on a host with Debian's Postfix, under the packaged units and steady mail.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/layer.sh
. lib/documentation.sh

read_blocks postfix.md
# Each block has its own shell, but the reader has one.
variables=$(grep -E '^(export )?[A-Za-z_]+=' "$blocks/01")
# shellcheck disable=SC2016 # the shell that runs the block expands it
sed -i 's/^\(.*[^ ]\) *# fails$/code=0; \1 || code=$?; test $code = 1/' "$blocks"/*
guide() { # NUMBER
    { echo "$variables" && cat "$blocks/0$1"; } >"$WORK/block"
    run_block "$WORK/block"
}
as_reader() { # COMMAND
    in_host bash -ec "$variables"$'\n'"$1"
}
restrictions_are() { # VALUE
    [ "$(in_host postconf -h smtpd_recipient_restrictions)" = "$1" ]
}

# Sends up to five messages per second, and logs the results.
send_mail() {
    until [ -e "$WORK/stop" ]; do
        in_host smtp-source -f root@localhost -t postmaster@localhost 127.0.0.1:25 2>/dev/null &&
            echo accepted || echo refused
        sleep 0.2
    done >"$WORK/mail"
}
count() { # accepted|refused
    grep -cx "$1" "$WORK/mail" || true
}
accepts_mail() {
    [ "$(tail -n 1 "$WORK/mail")" = accepted ]
}
# The time between Postfix's last two reloads. The sender cannot measure it, because it sleeps after an error.
outage_ms() {
    in_host journalctl --output short-unix --identifier postfix/master |
        awk '/: reload -- / { start = end; end = $1 } END { printf "%.0f", (end - start) * 1000 }'
}
has_delivered_all() {
    [ "$(sh_in_host 'cat /var/mail/*' | grep -c '^To: <postmaster@localhost>')" -eq "$(count accepted)" ]
}
shows_traffic() {
    as_reader 'eccfg nodes --format json || true' | grep -qE '"delivered": [1-9]'
}

sign_mail() {
    in_host opendkim-genkey --directory /etc/dkimkeys --selector mail &&
        sh_in_host 'chown opendkim /etc/dkimkeys/mail.private && printf "%s\n" "Domain example.com" "Selector mail" \
            "KeyFile /etc/dkimkeys/mail.private" "Socket inet:8891@localhost" >>/etc/opendkim.conf &&
            sed -i "/^Socket.*local:/d" /etc/opendkim.conf' &&
        in_host postconf -e 'smtpd_milters = inet:127.0.0.1:8891' &&
        in_host systemctl restart opendkim postfix@-
}
# The guide's script, without the lines for a submission port.
add_probe_command() {
    sed -n '\,^cd /usr/share/ecconfigd/,p; \,^\./probe-.*:25 ,p' ../../docs/postfix.md |
        sh_in_host 'cat >/usr/local/bin/probe-mail' &&
        grep -o "ECCFG_PROBE_COMMAND='[^']*'" ../../docs/postfix.md |
        sh_in_host 'cat >>/opt/msys/ecelerity/etc/environment' && in_host systemctl restart eccfg-watch
}

host_create "$(layer_with postfix-dkim : postfix opendkim opendkim-tools curl openssl)"
host_boot
check "the host signs mail" sign_mail
check "the package installs" dpkg_install "$(package)"
check "the server starts" in_host systemctl enable --now ecconfigd
check_within 10 "the server responds" live
check_equal 6 "$(find "$blocks" -type f | wc -l)" "docs/postfix.md has the expected command blocks"
send_mail &
sender=$!
trap 'code=$?; : >"$WORK/stop"; report_host $code; host_remove' EXIT

check "postfix.md: create a subcluster" guide 1
check "postfix.md: set up the node" guide 2
check "postfix.md: adopt the configuration" guide 3
check "postfix.md: protect the mail" guide 4
agent=/proc/$(unit MainPID eccfg-watch.service)
check_equal ecuser "$(in_host stat --format %U "$agent")" "the agent runs as ecuser"
check_output 'NoNewPrivs:\s+1' "the agent cannot gain privileges" in_host cat "$agent/status"
check_output 'ermission denied' "other users cannot reach the helper" \
    in_host runuser -u nobody -- /opt/msys/ecelerity/bin/eccfg helper health

# shellcheck disable=SC2016 # the host's shell expands it
check "a good change rolls out" as_reader '
    echo "message_size_limit = 20000000" >>$conf/default/postfix/main.cf
    eccfg commit --message "Accept larger messages"
    eccfg rollout wait'
check_equal 20000000 "$(in_host postconf -h message_size_limit)" "the agent has installed it through the helper"
check_equal 0 "$(count refused)" "no mail was refused so far"
check_within 90 "the node reports its traffic" shows_traffic

check "postfix.md: check signatures" add_probe_command
# shellcheck disable=SC2016 # the host's shell expands it
check_output 'no DKIM signature' "a change that stops OpenDKIM from signing is reverted" as_reader '
    eccfg cat default/opendkim.conf | sed s/example.com/example.net/ >/tmp/bad
    eccfg put /tmp/bad default/opendkim.conf
    eccfg rollout wait 2>&1 || eccfg undo --yes HEAD
    eccfg rollout wait'
check "OpenDKIM has its previous file" in_host grep -qx 'Domain example.com' /etc/opendkim.conf

check "postfix.md: try a bad change" guide 5
check_output 'probe' "the probe has stopped the rollout" as_reader 'eccfg rollout || true'
check_within 10 "the node has reverted" restrictions_are ''
check_within 10 "it accepts mail again" accepts_mail
figure "postfix: a change that rejects all mail refused $(count refused) messages in $(outage_ms) ms"
check "the change took effect" [ "$(count refused)" -gt 0 ]
check "it was reverted within 5 seconds" [ "$(outage_ms)" -le 5000 ]
check "postfix.md: undo the commit" guide 6

: >"$WORK/stop"
wait "$sender"
check_within 30 "all $(count accepted) accepted messages were delivered" has_delivered_all
check_equal "" "$(in_host systemctl --failed --no-legend --plain list-units 'eccfg*' 'postfix*')" "no unit has failed"
