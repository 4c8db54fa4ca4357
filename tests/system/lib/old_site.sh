# Simulates a site that runs the original, as its manual describes it, with Debian's Subversion and Apache.

# shellcheck source=original.sh
. lib/original.sh
# shellcheck source=layer.sh
. lib/layer.sh

old_secret='the old password'

# Prints the path of a layer with those programs, and creates it on first use.
old_layer() {
    # shellcheck disable=SC2016 # the layer's shell expands it
    layer_with old-site '
        mkdir -p /root/.ssh && cd /root/.ssh && ssh-keygen -q -t ed25519 -N "" -f id_ed25519
        cp id_ed25519.pub authorized_keys
        echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >known_hosts' \
        subversion apache2-bin libapache2-mod-svn openssh-server python3
}

# Starts the simulated mail server, now and at each boot. Its configuration must exist.
old_mail_server() { # [--manager]
    install -m 755 ../../examples/simulated-momentum "$host_root/usr/local/bin/"
    # Without a umask, ecuser may use the console's socket.
    printf '%s\n' '[Service]' "ExecStart=/usr/local/bin/simulated-momentum / ${1-}" UMask=0 \
        'ExecStartPost=sh -c "until test -S /tmp/2025; do sleep 0.1; done"' '[Install]' WantedBy=multi-user.target \
        >"$host_root/etc/systemd/system/momentum.service"
    in_host systemctl --quiet enable --now momentum
}

old_host() {
    in_host useradd --system --create-home ecuser
    original_programs
    original_cron
    echo '0 0 * * * root /opt/msys/ecelerity/bin/ec_rotate' >>"$host_root/etc/cron.d/msys-ecelerity"
    printf '%s\n' '* * * * * root /opt/msys/ecelerity/bin/eccfg pull --auto' '0 1 * * * root /opt/msys/ecelerity/bin/ec_rotate' |
        original_file 0644 /etc/cron.d/msys-ecelerity-cluster-mgr
    # shellcheck disable=SC2016 # the init script expands it
    printf '#!/bin/sh\n### BEGIN INIT INFO\n# Provides: eccfg\n### END INIT INFO\necho "$1" >/run/eccfg-action\n' |
        original_file 0755 /etc/init.d/eccfg
    in_host ln -s ../init.d/eccfg /etc/rc3.d/S86eccfg
    echo cluster_name=default | original_file 0644 /opt/msys/ecelerity/etc/cluster.boot
    in_host install -d -o ecuser -g ecuser /opt/msys/ecelerity/etc/conf
}

old_apache_conf() {
    local module
    for module in mpm_event authn_core authn_file authz_core authz_user auth_digest socache_shmcb ssl dav dav_svn authz_svn; do
        echo "LoadModule ${module}_module /usr/lib/apache2/modules/mod_$module.so"
    done
    cat <<'END'
ServerRoot /var/ecconfigd/apache
ServerName manager
Listen 2027
User ecuser
Group ecuser
DefaultRuntimeDir /run
PidFile /run/original.pid
ErrorLog error.log
SSLEngine on
SSLCertificateFile server.crt
SSLCertificateKeyFile server.key
<Location /config>
    DAV svn
    SVNParentPath /var/ecconfigd/repo
    AuthType Digest
    AuthName "another realm"
    AuthUserFile /var/ecconfigd/repo/svn-auth.htdigest
    AuthzSVNAccessFile /var/ecconfigd/repo/svn-access
    Require valid-user
</Location>
END
}

old_manager() {
    local name state=$host_root/var/ecconfigd
    mkdir -p "$state"/{repo,apache}
    old_apache_conf | original_file 0644 /opt/msys/ecelerity/etc/ecconfigd.conf
    original_file 0755 /etc/init.d/ecconfigd <<'END'
#!/bin/sh
### BEGIN INIT INFO
# Provides: ecconfigd
# Default-Start: 2 3 4 5
### END INIT INFO
exec /usr/sbin/apache2 -d / -f /opt/msys/ecelerity/etc/ecconfigd.conf -k "$1"
END
    in_host ln -s ../init.d/ecconfigd /etc/rc3.d/S85ecconfigd
    openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=manager \
        -keyout "$state/apache/server.key" -out "$state/apache/server.crt" 2>/dev/null
    for name in admin ecuser; do
        echo "$name:another realm:$(printf %s "$name:another realm:$old_secret" | md5sum | cut -c-32)"
    done >"$state/repo/svn-auth.htdigest"
    printf '[/]\nadmin = rw\necuser = r\n[/running]\necuser = rw\n' >"$state/repo/svn-access"
    for name in default global; do
        in_host svnadmin create "/var/ecconfigd/repo/$name"
        in_host svn mkdir --quiet --message Layout "file:///var/ecconfigd/repo/$name/"{boot,running}
    done
    in_host chown -R ecuser:ecuser /var/ecconfigd
    in_host systemctl daemon-reload
    in_host systemctl start ecconfigd
}

# Runs svn in a host, as admin.
old_svn() { # ARGUMENTS…
    in_host runuser -u ecuser -- svn --non-interactive --trust-server-cert-failures=unknown-ca,other \
        --username admin --password "$old_secret" "$@"
}
