#!/usr/bin/env bash
# The administrator supplies the initial passwords as systemd credentials.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
secret='correct horse battery staple'
host_create
install -d -m 0700 "$host_root/etc/credstore"
(umask 0077 && echo "$secret" >"$host_root/etc/credstore/admin-password")
# The workaround in docs/install.md for systemd before 251.
if [ -n "${ECCONFIGD_SYSTEMD-}" ] || [ "${ECCONFIGD_DEBIAN-}" = bullseye ]; then
    chroot "$host_root" sh -c 'chgrp -R ecuser /etc/credstore && chmod -R g+rX /etc/credstore'
fi
host_boot
check_within 10 "the server responds" live
PASSWORD=$secret check "admin has the supplied password" \
    curl_as admin "$server/config/default/boot/" --output /dev/null
PASSWORD=wrong check_code 22 "a wrong password is rejected" curl_as admin "$server/config/default/boot/" --output /dev/null
check "ecuser gets a generated password" \
    curl_as ecuser "$server/config/default/boot/" --output /dev/null
check_equal "" "$(password admin)" "the supplied password is not written to initial-passwords"
check_equal "ecuser 600" "$(in_host stat --format '%U %a' /var/ecconfigd/initial-passwords)" \
    "only ecuser and root can read the generated password"
check_code 1 "no password is in the journal" sh_in_host "journalctl --output export | grep -qe '$secret' -e '$(password ecuser)'"

rm "$host_root/etc/credstore/admin-password"
check "restart without the credential" in_host systemctl restart ecconfigd
PASSWORD=$secret check "the password is unchanged" curl_as admin "$server/config/default/boot/" --output /dev/null
host_remove

host_create
host_boot
check "on any version, passwd works before the first start" in_host /opt/msys/ecelerity/sbin/ecconfigd passwd admin <<<"$secret"
check_within 10 "the server responds" live
PASSWORD=$secret check "admin is an administrator with that password" curl_as admin --request PUT "$server/subclusters/west"
