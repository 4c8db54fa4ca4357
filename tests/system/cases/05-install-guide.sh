#!/usr/bin/env bash
# Runs the command blocks in docs/install.md verbatim, in a terminal on a freshly booted host.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/documentation.sh

read_blocks install.md
# These need a signed release, so tests/release/run runs them.
grep -l signing-key.asc "$blocks"/* | xargs rm
tarball=$WORK/tarball-block
mv "$(grep -l 'tar --extract' "$blocks"/*)" "$tarball"
secret='correct horse battery staple'
# The responses to a block's prompts.
responses_for() { # BLOCK
    ! grep -qE ' (passwd|bootstrap) ' "$1" || printf '%s\n' "$secret" "$secret"
    ! grep -q ' commit ' "$1" || printf '%s\n' "$secret"
}
version() {
    # shellcheck disable=SC2016 # dpkg-query expands it
    in_host dpkg-query --show --showformat '${Version}' ecconfigd
}
reads() { # as admin, with the password that was entered
    PASSWORD=$secret curl_as admin "$server/config/default/boot/default/ecelerity.conf" --output /dev/null
}
levels() {
    in_host cat /opt/msys/ecelerity/etc/environment
}
conf=/opt/msys/ecelerity/etc/conf
own_main_file='Relay_Hosts = ( "192.0.2.0/24" )'
write_own_files() {
    sh_in_host "mkdir -p $conf/default && echo '$own_main_file' >$conf/default/ecelerity.conf && chown -R ecuser: $conf"
}

# The host has neither git nor curl.
as_client() { # COMMANDS
    mkdir -p "$WORK/client-home"
    ip netns exec "$host_network" env -i PATH="$PATH" HOME="$WORK/client-home" \
        bash -euo pipefail -c "hostname() { echo localhost; }; ${1//\/var\/ecconfigd/$(state_dir)}"
}
# Plays the site's certificate authority.
sign_request() {
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=authority -keyout "$WORK/ca.key" -out "$WORK/ca.crt" &&
        openssl x509 -req -in "$host_root/root/server.csr" -CA "$WORK/ca.crt" -CAkey "$WORK/ca.key" -set_serial 1 \
            -days 90 -extfile <(echo subjectAltName=DNS:localhost,IP:127.0.0.1) -out "$host_root/root/signed.crt" &&
        cat "$WORK/ca.crt" >>"$host_root/root/signed.crt"
}

host_create "$(bare_layer)"
# The restore steps must work there, too.
mount -t tmpfs -o mode=0755 tmpfs "$(mkdir "$(state_dir)" && state_dir)"
mkdir -m 0700 "$(state_dir)/lost+found"
host_boot
copy_package "$(package)"
for block in "$blocks"/*; do
    if grep -q pinnedpubkey "$block"; then
        check "install.md: the key pin" as_client "$(<"$block")"
        continue
    fi
    # Simulate the release of the next version.
    ! grep -q 'apt install' "$block" || [ ! -e "$host_root/var/ecconfigd/accounts" ] ||
        copy_package "$(package_of_version 99.0)"
    ! grep -q ' bootstrap ' "$block" || check "the mail server has its own files" write_own_files
    ! grep -q signed.crt "$block" || check "the authority signs the request" sign_request
    mapfile -t responses < <(responses_for "$block")
    check "install.md: $(head -n 1 "$block")" run_block "$block" "${responses[@]}"
done
check "the page still has its command blocks" [ "$(find "$blocks" -type f | wc -l)" -ge 9 ]
check_equal 99.0 "$(version)" "the next version is installed at the end"
check "it serves" live
check "the authority vouches for the server" as_client "curl --cacert $WORK/ca.crt https://localhost:2027/livez"
check_output 'Authentication failed' "git's pin has survived both new certificates" \
    as_client 'git ls-remote https://nobody:x@localhost:2027/config/default'
check "so has the node's" in_host /opt/msys/ecelerity/bin/eccfg pull
check "admin can log in with the password that was entered" reads
check_equal "$own_main_file" "$(in_host cat $conf/default/ecelerity.conf)" "the node has kept its file"
check_equal "" "$(in_host /opt/msys/ecelerity/bin/eccfg status)" "and has committed it"
check_within 60 "eccfg-watch is running and has reported" \
    sh_in_host 'systemctl --quiet is-active eccfg-watch && grep -q "\"node\"" /var/ecconfigd/nodes'
check_equal "ECCONFIGD_ARGS='--log-level 5'" "$(levels)" "the log level is set permanently"
check_output 'started' "the start is logged at that level" journal --priority notice --lines 20
host_reboot
check_within 10 "it serves after a reboot" live
check_equal "" "$(in_host find /var/ecconfigd /run/ecconfigd ! -user ecconfigd)" \
    "the server's own user has its files after root's commands, an upgrade and a reboot"
check "it runs as that user" in_host pgrep --exact --euid ecconfigd ecconfigd
check "ecuser cannot read its key" not in_host runuser -u ecuser -- test -r /var/ecconfigd/apache/server.key
host_remove

host_create "$(bare_layer)"
host_boot
cp "$PACKAGES"/{*.tar.gz,SHA256SUMS} "$host_root/root/"
check "install.md: the tarball" run_block "$tarball"
check "the tarball's server starts" in_host systemctl enable --now ecconfigd
check "the tarball's server responds" live
check "the tarball's programs are on the PATH" sh_in_host 'ecconfigd ping && eccfg --version'
