#!/usr/bin/env bash
# Runs the role in examples/ansible for three servers and a node, which gets the .rpm, and again after servers have
# failed. Also runs the units in examples/mirror.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/layer.sh
. lib/members.sh
. lib/signing.sh

ansible=${ROOTFS%/*}/ansible-core-2.14
if [ ! -x "$ansible/bin/ansible-playbook" ]; then
    python3 -m venv "$ansible"
    "$ansible/bin/pip" install --quiet --disable-pip-version-check 'ansible-core==2.14.*'
fi
layer=$(layer_with ansible true python3 python3-apt xz-utils openssl git dnf rpm)
hosts_boot "$layer" cm1 cm2 cm3 mta1

# Ansible takes the node for a Red Hat host, and Debian's dnf finds the package's requirements there.
imitate_red_hat() {
    printf '%s\n' 'Name: base' 'Version: 1' 'Release: 1' 'Summary: Base' 'License: MIT' \
        'Provides: /bin/sh chkconfig glibc = 2.34 procps-ng shadow-utils systemd util-linux system-release(releasever) = 9' \
        '%description' '%files' >"$host_root/root/base.spec"
    echo 'Red Hat Enterprise Linux release 9.0 (Plow)' >"$host_root/etc/redhat-release"
    printf '%s\n' 'ID=rhel' 'NAME="Red Hat Enterprise Linux"' 'VERSION_ID=9.0' >"$host_root/usr/lib/os-release"
    sh_in_host 'rm /etc/debian_version && cd && rpmbuild --quiet -bb base.spec && rpm --install rpmbuild/RPMS/*/*.rpm'
}
at mta1 imitate_red_hat

# Takes the place of ssh, whose last arguments are the host and the command. Here, a host is the PID of its init.
cat >"$WORK/ssh" <<'END'
#!/bin/bash
printf '%s\n' "${@: -1}" >>"$WORK/commands"
[ -d "/proc/${@: -2:1}" ] || exit 255
exec nsenter --target "${@: -2:1}" --all -- env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root sh -c "${@: -1}"
END
chmod +x "$WORK/ssh"
release=$(mktemp -d -p "$WORK")
# shellcheck disable=SC2154 # lib/hosts.sh sets it
cat >"$WORK/inventory" <<END
[ecconfigd_servers]
cm1 ansible_host=${hosts_init[cm1]}
cm2 ansible_host=${hosts_init[cm2]}
cm3 ansible_host=${hosts_init[cm3]}
[ecconfigd_nodes]
mta1 ansible_host=${hosts_init[mta1]} ecconfigd_subcluster=west
[all:vars]
ansible_user=root
ansible_python_interpreter=/usr/bin/python3
ecconfigd_deb=$release/ecconfigd.deb
ecconfigd_rpm=$release/ecconfigd.rpm
ecconfigd_signing_key=$WORK/trusted.asc
ecconfigd_admin_password=$secret
END

play() { # LOG [OPTION…]
    HOME=$WORK LC_ALL=C.UTF-8 PYTHONDONTWRITEBYTECODE=1 \
        ANSIBLE_SSH_EXECUTABLE=$WORK/ssh ANSIBLE_PIPELINING=1 ANSIBLE_SSH_TRANSFER_METHOD=piped \
        "$ansible/bin/ansible-playbook" --verbose --inventory "$WORK/inventory" ../../examples/ansible/site.yml \
        "${@:2}" </dev/null 2>&1 | cut -c 1-2000 | tee "$WORK/$1"
}
stops() { # PATTERN [OPTION…]
    ! play stopped "${@:2}" && grep -q "$1" "$WORK/stopped" && ! grep ' changed=[1-9]' "$WORK/stopped"
}
# The revisions, the tokens, and the processes that a restart would replace.
state() {
    at cm1 sh_in_host "cat /var/ecconfigd/repo/*/refs/heads/boot && $ecconfigd token list --nodes"
    at cm1 unit MainPID
    at cm2 unit MainPID
    at mta1 unit MainPID eccfg-watch.service
}

download() { # [KEY]
    cp "$(package)" "$release/ecconfigd.deb"
    cp "$PACKAGES"/*.rpm "$release/ecconfigd.rpm"
    cp "$PACKAGES/SHA256SUMS" "$release"
    (($# == 0)) || ../../packaging/sign "$1" "$release"
}
create_key trusted
create_key other
download
check "an unsigned package stops the role" stops 'is not signed'
check "unless the check is turned off" play check --check --extra-vars ecconfigd_verify_signature=false
check "a misspelled value does not turn it off" stops 'is not signed' --extra-vars ecconfigd_verify_signature=ture
download other
check "a signature from another key stops the role" stops 'no valid signature'
sed 's/^:-/-/' "$GNUPGHOME/openpgp-revocs.d/$(fingerprint_of other).rev" | gpg --quiet --import
gpg --armor --export other >"$WORK/revoked.asc"
check "so does a revoked key" stops 'no valid signature' --extra-vars "ecconfigd_signing_key=$WORK/revoked.asc"
for type in deb rpm; do
    download trusted
    echo changed >>"$release/ecconfigd.$type"
    check "a changed .$type stops the role on all hosts" stops "ecconfigd.$type does not match"
done
(cd "$release" && sha256sum ecconfigd* >SHA256SUMS)
check "so do changed checksums" stops 'BAD signature'
download trusted
check "a missing key stops the role" stops 'ecconfigd_signing_key is not set' --extra-vars ecconfigd_signing_key=

check "--check succeeds on new hosts" play check --check
check_equal 3 "$(grep -cE 'Would (join cm[23]|add mta1) ' "$WORK/check")" "it predicts the joins and the bootstrap"
check "it installs nothing" at cm1 in_host test ! -e /opt/msys
check "the first run succeeds" play first
check_equal 4 "$(grep -c ' changed=[1-9].* failed=0 ' "$WORK/first")" "it reports changes on each host"
check_within 30 "all servers are voters" at cm2 members_are 3 3
check "the node has the .rpm" at mta1 in_host rpm --query ecconfigd
check_output 'signatures OK$' "its rpm trusts the key" at mta1 in_host rpmkeys --checksig /var/cache/ecconfigd.rpm
check_output '^mta1 ' "it has a key" at mta1 in_host /opt/msys/ecelerity/bin/eccfg nodes keys
check_output '^mta1 +west ' "it reports for its subcluster" at mta1 in_host /opt/msys/ecelerity/bin/eccfg nodes
check "the node watches for changes" at mta1 is_active eccfg-watch.service
before=$(state)
check "--check succeeds on the finished site" play check --check
check_equal 4 "$(grep -c ' changed=0 .* failed=0 ' "$WORK/check")" "it predicts no change"
check "the second run succeeds" play second
check_equal 4 "$(grep -c ' changed=0 .* failed=0 ' "$WORK/second")" "it reports no change on any host"
check_equal "$before" "$(state)" "it has changed nothing"
check_code 1 "no password or token is in Ansible's output or on its command lines" \
    grep -E "$secret|\"token\\\\?\":" "$WORK"/{first,second,commands}
check_code 1 "the password is not in the journal" at cm1 sh_in_host "journalctl | grep $secret"

check "the mirror is set up" at cm1 sh_in_host "set -e
    for name in default global west; do git init --quiet --bare /srv/mirror/\$name.git; done
    chown -R ecuser /srv/mirror
    mkdir /etc/ecconfigd-mirror
    echo MIRROR_URL=/srv/mirror >/etc/ecconfigd-mirror/environment
    cp /usr/share/ecconfigd/examples/mirror/ecconfigd-mirror.* /etc/systemd/system
    systemctl enable --now ecconfigd-mirror.timer"
check "its service succeeds" at cm1 in_host systemctl start ecconfigd-mirror.service
check "the mirror has the newest revision" at cm1 in_host \
    cmp /var/ecconfigd/repo/global/refs/heads/boot /srv/mirror/global.git/refs/heads/boot
check "install.md: git gc, with a strict umask" at cm1 sh_in_host "umask 027; $(grep '^[^`]* gc$' ../../docs/install.md)"
check_equal "" "$(at cm1 in_host find /var/ecconfigd/repo ! -user ecuser)" "the server still owns its repositories"

hint() { # PATTERN: prints the matching command of the last error
    # shellcheck disable=SC2016 # the backticks are literal
    grep '^fatal: ' "$WORK/stopped" | grep -o '`[^`]*`' | tr -d '`' | grep -e "$1"
}
erase() {
    sh_in_host 'systemctl stop ecconfigd.socket ecconfigd.service &&
        rm -rf /var/ecconfigd /var/lib/ecconfigd-host /opt/msys/ecelerity/etc/.eccfg &&
        systemd-tmpfiles --create ecconfigd.conf'
}
as_admin() { # COMMAND
    in_host env ECCFG_USERNAME=admin "ECCFG_PASSWORD=$secret" sh -ec "PATH=\$PATH:/opt/msys/ecelerity/bin; $1"
}

ip -n mta1 link set eth0 down
check "a node without a server stops the role" stops 'cannot connect' --limit mta1
ip -n mta1 link set eth0 up
check "a node in another subcluster stops the role" stops 'subcluster west, not east' --limit mta1 --extra-vars ecconfigd_subcluster=east

printf '%s\n' '[ecconfigd_nodes]' cm2 cm3 >"$WORK/namesakes"
set_name() { # NAME
    sh_in_host "echo node_name=$1 >/opt/msys/ecelerity/etc/cluster.boot"
}
at cm3 set_name MTA1
check "a name that is in use stops the role" stops 'another node is named MTA1' --inventory "$WORK/namesakes" --limit cm3
check "the hint for a reinstalled node works" at cm1 as_admin "$(hint revoke | uniq)"
at mta1 sh_in_host 'systemctl stop eccfg-watch && cd /opt/msys/ecelerity/etc && rm -r conf .eccfg cluster.boot'
check "the role adds it again" play repair --limit mta1
for host in cm2 cm3; do at "$host" set_name mta2; done
check "so do two new nodes with one name" stops 'another node is named mta2' --inventory "$WORK/namesakes" --limit cm2,cm3
for host in cm2 cm3; do at "$host" in_host rm /opt/msys/ecelerity/etc/cluster.boot; done

upgrade=(--limit ecconfigd_servers --extra-vars "ecconfigd_deb=$(package_of_version 99.0) ecconfigd_verify_signature=false")
before=$(at cm3 unit MainPID)
at cm2 sh_in_host 'echo ECCONFIGD_ARGS=--invalid >/opt/msys/ecelerity/etc/environment'
check_code 2 "a member that does not come back stops an upgrade" \
    play upgrade "${upgrade[@]}" --extra-vars ecconfigd_upgrade_timeout=10
check_output '99.0' "that member was upgraded" at cm2 in_host dpkg-query --show ecconfigd
check_equal "$before" "$(at cm3 unit MainPID)" "the next one keeps running"
at cm2 sh_in_host ': >/opt/msys/ecelerity/etc/environment; systemctl reset-failed; systemctl restart ecconfigd'
for host in cm1 cm2; do
    check "$host: downgrade" at "$host" dpkg_install "$(package)"
done
check_within 30 "all members are healthy again" at cm1 members_are 3 3

at cm1 erase
check "a reinstalled first server stops the role" stops 'cm1: no data'
check "also in a run for one node" stops 'cm1: no data' --limit mta1
read -ra options <<<"$(hint extra-vars)"
check "the hint works, in a run for one server" play repair "${options[@]}" --limit cm1
check_within 30 "the server is a member again" at cm1 members_are 3 3
check "it has the site's data" at cm1 in_host test -d /var/ecconfigd/repo/west

at cm3 in_host systemctl stop ecconfigd.socket ecconfigd.service
check "a stopped member stops the role" stops 'which cluster cm3' --limit mta1
at cm3 sh_in_host "$ecconfigd recover --force-new-cluster >/dev/null && systemctl start ecconfigd"
check "a standalone server with history stops the role" stops 'cm3: standalone' --limit cm3
check "the hint works" at cm3 as_admin "$(hint 'eccfg join')"
check "the role completes a join that lacks its restart" play repair --limit cm3
check_within 30 "the server is a member again" at cm3 members_are 3 3

at cm2 erase
at cm3 erase
check "a lost majority stops the role" stops 'lost its majority' --limit cm2
check "the hint works" at cm1 sh_in_host "$(hint recover)"
peers() { # ADDED-TEXT
    printf '%s\n' '/* peers = [' 'cm3 = "old" ] */' 'msgc_server {' \
        "  Peers = [$1 mta1 = \"192.0.2.4\" cm1.example.com = \"192.0.2.1\" CM2 = \"192.0.2.2\" ]" '}' \
        'msgcserver_listener { Listen ":4809" { } }'
}
check "the site writes its own peer list" at cm1 as_admin "eccfg checkout --server localhost global /root/global
    cd /root/global; cat >msgc_server.conf; eccfg commit --message 'List the peers'" < <(peers '')
check "the reinstalled servers join" play repair --limit cm2,cm3
check_equal "$(peers $'\n    cm3 = "cm3"')" \
    "$(at cm1 in_host git --git-dir /var/ecconfigd/repo/global show boot:msgc_server.conf)" \
    "the role adds only the missing peer"
check_within 30 "all servers are voters again" at cm1 members_are 3 3

printf '%s\n' '[ecconfigd_servers]' mta1 >"$WORK/fourth"
check "a fourth server joins" play repair --inventory "$WORK/fourth" --limit mta1
check_within 30 "it does not vote" at cm1 members_are 4 3

for host in cm1 cm2 cm3; do at "$host" erase; done
check "the loss of all servers stops the role" stops 'mta1 already has a working copy' --limit cm1
at mta1 host_halt
check "also if the node is unreachable" stops 'mta1 is unreachable' --limit cm1
at cm3 host_halt
check "an unreachable server stops the role" stops 'which cluster cm3' --limit cm1,cm2
