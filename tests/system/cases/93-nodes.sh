#!/usr/bin/env bash
# A node on a separate host without systemd, which pulls over the network from cron.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/cron.sh
. lib/node.sh

has() { # FILE TEXT
    [ "$(in_host cat "$etc/conf/$1")" = "$2" ]
}
strict_bootstrap() { # as root with umask 0077
    sh_in_host "umask 0077 && ECCFG_PASSWORD='$(password admin)' /opt/msys/ecelerity/bin/eccfg \
        --username admin bootstrap --fingerprint '$fingerprint' manager"
}

host_create
host_boot
check_within 10 "the server responds" live
check "the manager bootstraps" eccfg bootstrap
fingerprint=SHA256:$(openssl x509 -noout -fingerprint -sha256 -in "$(state_dir)/apache/server.crt" | sed 's/.*=//')

neighbor_create mta2
at_neighbor mail_server_create "$neighbor_root"
check_code 5 "an unverified server is not trusted" at_neighbor eccfg bootstrap manager
check_equal "" "$(at_neighbor job 1)" "cron does nothing before the bootstrap"
check_output '^A    /opt/msys/ecelerity/etc/conf/default/ecelerity.conf$' "a node bootstraps from another machine" at_neighbor strict_bootstrap
check_code 0 "ecuser can pull although root's umask is 0077" at_neighbor as ecuser pull
check_equal "" "$(at_neighbor job 1)" "the cron job is silent without changes"
reload="ecuser: /tmp/2025 config reload"
check_equal "" "$(received_commands "$neighbor_root")" "no pull loads the sample configuration"

sh_in_host "echo '# changed' >$etc/conf/default/new.conf"
check_output '^Committed revision 2' "the manager commits" eccfg commit --add-all --message 'For all'
check_equal "" "$(at_neighbor job 1)" "the cron job pulls silently"
check "the other node has the change" at_neighbor has default/new.conf '# changed'
check_equal "$reload" "$(received_commands "$neighbor_root")" "its mail server is reloaded"
sh_in_host "echo '# changed again' >$etc/conf/default/new.conf"
check "the manager commits" eccfg commit --message 'For all again'
touch "$neighbor_root$mail_server/hangs"
check_output 'failed its health check' "cron's mail reports a mail server that hangs" at_neighbor job 1
cp "$WORK/output" "$WORK/mail"
check_output 'is not responding' "the command's output is included" cat "$WORK/mail"
rm "$neighbor_root$mail_server/hangs"

echo node_name=west2 >>"$neighbor_root$etc/cluster.boot"
check_output 'registered as west2' "the node registers its new name" at_neighbor eccfg register
check_equal "" "$(at_neighbor job 2)" "the cron job saves the running configuration silently"
check_equal "Threads = 4" "$(git --git-dir "$(state_dir)/repo/default" -c safe.directory='*' \
    show running:west2/running.conf)" "it uses the node name from cluster.boot"
