#!/usr/bin/env bash
# If root installs and runs everything with umask 0077, files are still readable by their intended users.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
init=/etc/init.d/ecconfigd

strict_umask() { # SHELL-COMMAND
    sh_in_host "umask 0077; $1"
}
who() { # PATH
    in_host stat --format '%U %a' "$1"
}

(umask 0077 && install_layer "$WORK/strict_umask")
host_create "$WORK/strict_umask"
check_equal "0 755" "$(stat --format '%u %a' "$host_root/opt/msys/ecelerity/sbin")" \
    "the installed directories are world-readable"
host_boot
check_within 10 "the server responds after boot" live
check "restart" strict_umask "$init restart"
check "restart with EXTRA_ARGS" strict_umask "EXTRA_ARGS='--log-level 5' $init restart"
check "the server responds" live
check "create_ssl_cert" strict_umask "/opt/msys/ecelerity/bin/create_ssl_cert ecconfigd localhost /var/ecconfigd/apache"
check_equal "ecuser 644" "$(who /var/ecconfigd/apache/server.crt)" "the certificate is world-readable"
check_equal "ecuser 600" "$(who /var/ecconfigd/apache/server.key)" "only ecuser can read the key"
check "passwd" strict_umask "echo 'a long test password' | /opt/msys/ecelerity/sbin/ecconfigd passwd --create --role reader auditor"
check_equal "ecuser 600" "$(who /var/ecconfigd/accounts)" "only ecuser can read the accounts"
check "restart" strict_umask 'systemctl restart ecconfigd'
PASSWORD='a long test password' check "the account works" curl_as auditor "$server/config/default/boot/" --output /dev/null
check "any user can ping the server" \
    in_host setpriv --reuid nobody --regid nogroup --clear-groups /opt/msys/ecelerity/sbin/ecconfigd ping
check "git clones" git_admin clone --quiet "$(repository)" "$WORK/clone-strict_umask"
check_equal "" "$(journal -p warning | sed "/creating a new site/d")" "no warnings were logged"
host_remove

host_create "$WORK/strict_umask"
host_start_plain
check "without systemd: start" strict_umask "$init start"
check "without systemd: the server responds" live
check "without systemd: restart" strict_umask "$init restart"
check_equal "root 644" "$(who /run/ecconfigd.pid)" "without systemd: the PID file is world-readable"
check_equal "ecuser 755" "$(who /var/ecconfigd)" "without systemd: any user can reach the certificate"
