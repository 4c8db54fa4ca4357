#!/usr/bin/env bash
# Runs every command block in docs/postfix.md on two hosts with Debian's Postfix, OpenDKIM and rspamd, under the packaged
# units and steady mail.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/layer.sh
. lib/hosts.sh
. lib/documentation.sh

conf=/opt/msys/ecelerity/etc/conf
key=/var/lib/rspamd/dkim/example.org.dkim.key

read_blocks postfix.md
# shellcheck disable=SC2016 # the shell that runs the block expands it
sed -i 's/^\(.*[^ ]\) *# fails$/code=0; \1 || code=$?; test $code = 1/' "$blocks"/*
# Each block has its own shell, but the reader has one.
variables=$(grep -h '^export ' "$blocks"/*)
guide() { # NUMBER [RESPONSE]
    { echo "$variables" && cat "$blocks/0$1"; } >"$WORK/block"
    run_block "$WORK/block" "${@:2}" "$secret" "$secret" "$secret" "$secret"
}
as_reader() { # COMMAND
    at cm1 in_host env ECCFG_PASSWORD="$secret" bash -ec "$variables; cd $conf; $1"
}
on_both() { # FUNCTION…
    at cm1 "$@" && at mta2 "$@"
}

# OpenDKIM signs for example.com, and rspamd for example.org. The hosts have no DNS.
configure_by_hand() {
    sh_in_host "set -e
        opendkim-genkey --directory /etc/dkimkeys --selector mail
        chown opendkim /etc/dkimkeys/mail.private
        sed -i '/^Socket.*local:/d' /etc/opendkim.conf
        printf '%s\n' 'Domain example.com' 'Selector mail' 'KeyFile /etc/dkimkeys/mail.private' 'Mode s' \
            'Socket inet:8891@localhost' >>/etc/opendkim.conf
        install -d -o _rspamd -g _rspamd -m 750 ${key%/*}
        openssl genrsa 2048 | install -o _rspamd -g _rspamd -m 440 /dev/stdin $key
        echo 'allow_username_mismatch = true;' >/etc/rspamd/local.d/dkim_signing.conf
        echo 'bind_socket = \"127.0.0.1:11332\";' >/etc/rspamd/local.d/worker-proxy.inc
        echo 'filters = \"dkim\"; disable_hyperscan = true;' >/etc/rspamd/local.d/options.inc
        postconf -e 'smtpd_milters = inet:127.0.0.1:8891 inet:127.0.0.1:11332' 'myhostname = cm1.example.com' \
            'mydestination = \$myhostname localhost'
        systemctl restart opendkim rspamd postfix@-"
}
signs() {
    for domain in example.com example.org; do
        in_host /usr/share/ecconfigd/examples/postfix/probe-dkim smtp://127.0.0.1:25 "probe@$domain" daemon@localhost \
            /var/mail/daemon || return
    done
}
# The guide's script, without the lines for a submission port.
add_probe_command() {
    sed -n '\,^cd /usr/share/ecconfigd/,p; \,^\./probe-.*:25 ,p' ../../docs/postfix.md |
        sh_in_host 'cat >/usr/local/bin/probe-mail' &&
        grep -o "ECCFG_PROBE_COMMAND='[^']*'" ../../docs/postfix.md |
        sh_in_host 'cat >>/opt/msys/ecelerity/etc/environment' && in_host systemctl restart eccfg-watch
}
setting_is() { # NAME VALUE
    [ "$(in_host postconf -h "$1")" = "$2" ]
}
# Commits a change that has to be reverted, and checks the reason.
check_reverted() { # DESCRIPTION REASON FILE SED-SCRIPT
    local installed=/etc/${3#default/} previous
    previous=$(on_both in_host cksum "$installed")
    check_output "$2" "$1 is reverted" as_reader "sed '$4' $3 >/tmp/bad; eccfg put /tmp/bad $3; eccfg rollout wait"
    check_within 30 "both nodes sign mail again" on_both signs
    check_equal "$previous" "$(on_both in_host cksum "$installed")" "they have the previous file"
    check "the commit is undone" as_reader 'eccfg undo --yes HEAD; eccfg rollout wait'
}

# Sends up to five messages per second, and logs the results.
send_mail() {
    until [ -e "$WORK/stop" ]; do
        in_host smtp-source -f root@localhost -t postmaster@localhost 127.0.0.1:25 2>/dev/null &&
            echo accepted || echo refused
        sleep 0.2
    done >"$WORK/mail-$host_machine"
}
count() { # accepted|refused HOST…
    for name in "${@:2}"; do cat "$WORK/mail-$name"; done | grep -cx "$1" || true
}
has_reverted() {
    in_host journalctl --identifier eccfg --grep 'note: reverted to'
}
accepts_mail() {
    [ "$(tail -n 1 "$WORK/mail-$host_machine")" = accepted ]
}
# The time between Postfix's last two reloads. The sender cannot measure it, because it sleeps after an error.
outage_ms() {
    in_host journalctl --output short-unix --identifier postfix/master |
        awk '/: reload -- / { start = end; end = $1 } END { printf "%.0f", (end - start) * 1000 }'
}
has_delivered_all() {
    [ "$(sh_in_host 'cat /var/mail/*' | grep -c '^To: <postmaster@localhost>')" -eq "$(count accepted "$host_machine")" ]
}
shows_traffic() {
    [ "$(as_reader 'eccfg nodes --format json || true' | grep -cE '"delivered": [1-9]')" -ge 2 ]
}

hosts_boot "$(layer_with mail-daemons : postfix opendkim opendkim-tools rspamd curl openssl)" cm1 mta2
trap 'code=$?; : >"$WORK/stop"; hosts_report $code; hosts_remove' EXIT
at mta2 sh_in_host 'echo 192.0.2.1 cm1.example.com >>/etc/hosts'
check "the package installs" on_both dpkg_install "$(package)"
check "cm1 is set up by hand" at cm1 configure_by_hand
check_within 60 "it signs mail" at cm1 signs
# The guide's reader looks up the password once the server has started.
check "the server starts" at cm1 in_host systemctl enable --now ecconfigd
check_within 10 "the server responds" at cm1 live
secret=$(at cm1 password admin)
check_equal 5 "$(find "$blocks" -type f | wc -l)" "docs/postfix.md has the expected command blocks"
at cm1 send_mail &
senders=($!)

check "postfix.md: adopt the first node" at cm1 guide 1
check_equal 0 "$(count refused cm1)" "the adoption has refused no mail"
check "the private keys are secrets" as_reader "ls default/dkimkeys/mail.private.age default/rspamd-dkim/${key##*/}.age"
agent=/proc/$(at cm1 unit MainPID eccfg-watch.service)
check_equal ecuser "$(at cm1 in_host stat --format %U "$agent")" "the agent runs as ecuser"
check_output 'NoNewPrivs:\s+1' "the agent cannot gain privileges" at cm1 in_host cat "$agent/status"
check_output 'ermission denied' "other users cannot reach the helper" \
    at cm1 in_host runuser -u nobody -- eccfg helper test
refused=$(count refused cm1)

check "cm1 gets its own name" as_reader '
    mkdir -p cm1/postfix
    grep ^myhostname default/postfix/main.cf >cm1/postfix/main.cf.append
    sed -i "s/^myhostname.*/myhostname = mx.example.com/" default/postfix/main.cf
    mkdir -p mta2/postfix
    echo "smtpd_banner = mta2.example.com ESMTP" >mta2/postfix/main.cf.append
    eccfg check
    eccfg commit --add-all --wait --message "Move the name of cm1"'
check "postfix.md: add a node" at mta2 guide 2 y
check "it signs mail with both keys" at mta2 signs
check "it has the shared name" at mta2 setting_is myhostname mx.example.com
check "cm1 keeps its own" at cm1 setting_is myhostname cm1.example.com
check_equal "440 _rspamd:_rspamd" "$(at mta2 in_host stat --format '%a %U:%G' $key)" "rspamd's key has its permissions"
at mta2 send_mail &
senders+=($!)

check "postfix.md: protect the mail" at cm1 guide 3
check "a good change is committed" as_reader '
    echo "message_size_limit = 20000000" >>default/postfix/main.cf
    eccfg commit --message "Accept larger messages"'
check_within 240 "it rolls out" as_reader 'eccfg rollout wait --timeout 60'
check "the agents have installed it through the helper" on_both setting_is message_size_limit 20000000
check_equal "$refused" "$(count refused cm1 mta2)" "no mail was refused since the adoption"
check_within 90 "the nodes report their traffic" shows_traffic

# The first wave is cm1.
refused=$(count refused cm1)
check "postfix.md: try a bad change" at cm1 guide 4
check_output 'probe' "the probe has stopped the rollout" as_reader 'eccfg rollout || true'
check_within 10 "the node has reverted" at cm1 has_reverted
check "Postfix has its previous setting" on_both setting_is smtpd_recipient_restrictions ''
check_within 10 "it accepts mail again" on_both accepts_mail
refused=$(($(count refused cm1) - refused))
figure "postfix: a change that rejects all mail refused $refused messages in $(at cm1 outage_ms) ms"
check "the change took effect" [ "$refused" -gt 0 ]
check "it was reverted within 5 seconds" [ "$(at cm1 outage_ms)" -le 5000 ]
check "postfix.md: undo the commit" at cm1 guide 5

check "postfix.md: check signatures" on_both add_probe_command
check_reverted "a change that stops OpenDKIM from signing" 'no DKIM signature' \
    default/opendkim.conf s/example.com/example.net/
check_reverted "a change that moves OpenDKIM's socket" 'no longer connect to the milter inet:127.0.0.1:8891' \
    default/opendkim.conf s/8891/8892/
check_reverted "a change with which rspamd cannot start" 'no longer connect to the milter inet:127.0.0.1:11332' \
    default/rspamd/local.d/worker-proxy.inc s/127.0.0.1/192.0.2.99/
check_equal 0 "$(count refused mta2)" "no bad change has reached mta2"

: >"$WORK/stop"
wait "${senders[@]}"
check_within 30 "all $(count accepted cm1 mta2) accepted messages were delivered" on_both has_delivered_all
# Its timer starts it at a random time.
on_both sh_in_host '! systemctl --quiet is-active eccfg-put-running.timer || systemctl start eccfg-put-running || true' 2>/dev/null
check_equal "" "$(on_both in_host systemctl --failed --no-legend --plain list-units 'eccfg*' 'postfix*' opendkim.service rspamd.service)" \
    "no unit has failed"
check_equal "" "$(on_both in_host find /var/lib/rspamd -user root)" "root has left no files in rspamd's directory"

at mta2 in_host systemctl stop eccfg-watch
for service in opendkim rspamd postfix; do
    at mta2 in_host systemctl stop $service
    check_output "the test command of $service failed" "a stopped $service is noticed" at mta2 in_host eccfg helper test
    check "the helper restarts it" at mta2 in_host eccfg helper restart
    check_within 30 "it passes its test again" at mta2 in_host eccfg helper test
done

at mta2 sh_in_host 'systemctl stop postfix postfix@- && systemctl mask postfix postfix@- && systemd-run --scope postfix start'
check "the helper restarts a Postfix that systemd cannot start" at mta2 in_host eccfg helper restart
check_within 30 "it passes its test again" at mta2 in_host eccfg helper test
