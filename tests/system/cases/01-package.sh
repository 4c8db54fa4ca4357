#!/usr/bin/env bash
# The contents of the packages, before installation.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh

# Mode, owner and path of every file.
listing_of_deb() {
    dpkg-deb --contents "$(package)" | awk '$1 !~ /^d/ { sub(/^\./, "", $6); print $1, $2, $6 }' | sort -k 3
}
query_rpm() { # OPTIONS…
    rpm --query --dbpath "$WORK/rpm" --nosignature --package "$PACKAGES"/*.rpm "$@"
}
listing_of_rpm() {
    query_rpm --queryformat '[%{FILEMODES:perms} %{FILEUSERNAME}/%{FILEGROUPNAME} %{FILENAMES}\n]' | grep -v ^d |
        sed 's,/usr/lib/ecconfigd/files,,' | sort -k 3
}
documented=$(sed 's/^\([lrwx-]*\)/\1 root\/root/' <<'END_OF_LIST' | sort -k 3
-rw-r--r-- /etc/cron.d/msys-ecelerity
-rwxr-xr-x /etc/init.d/ecconfigd
-rwxr-xr-x /opt/msys/ecelerity/bin/create_ssl_cert
-rwxr-xr-x /opt/msys/ecelerity/bin/eccfg
-rwxr-xr-x /opt/msys/ecelerity/bin/ecconfigd_ctl
-rw-r--r-- /opt/msys/ecelerity/etc/sample-configs/default/common.conf
-rw-r--r-- /opt/msys/ecelerity/etc/sample-configs/default/eccluster.conf
-rw-r--r-- /opt/msys/ecelerity/etc/sample-configs/default/ecelerity-cluster.conf
-rw-r--r-- /opt/msys/ecelerity/etc/sample-configs/default/ecelerity.conf
-rw-r--r-- /opt/msys/ecelerity/etc/sample-configs/default/msgc_server.conf
-rwxr-xr-x /opt/msys/ecelerity/sbin/ecconfigd
lrwxrwxrwx /usr/bin/eccfg
lrwxrwxrwx /usr/bin/ecconfigd
-rwxr-xr-x /usr/lib/ecconfigd/eccfg
-rwxr-xr-x /usr/lib/ecconfigd/ecconfigd
-rwxr-xr-x /usr/lib/ecconfigd/switch
-rw-r--r-- /usr/lib/systemd/catalog/ecconfigd.catalog
-rw-r--r-- /usr/lib/systemd/system/eccfg-helper.socket
-rw-r--r-- /usr/lib/systemd/system/eccfg-helper@.service
-rw-r--r-- /usr/lib/systemd/system/eccfg-pull.service
-rw-r--r-- /usr/lib/systemd/system/eccfg-pull.timer
-rw-r--r-- /usr/lib/systemd/system/eccfg-put-running.service
-rw-r--r-- /usr/lib/systemd/system/eccfg-put-running.timer
-rw-r--r-- /usr/lib/systemd/system/eccfg-watch.service
-rw-r--r-- /usr/lib/systemd/system/ecconfigd-backup.service
-rw-r--r-- /usr/lib/systemd/system/ecconfigd-backup.timer
-rw-r--r-- /usr/lib/systemd/system/ecconfigd-retry.service
-rw-r--r-- /usr/lib/systemd/system/ecconfigd.service
-rw-r--r-- /usr/lib/systemd/system/ecconfigd.socket
-rw-r--r-- /usr/lib/sysusers.d/ecconfigd.conf
-rw-r--r-- /usr/lib/tmpfiles.d/ecconfigd.conf
-rw-r--r-- /usr/share/bash-completion/completions/create_ssl_cert
-rw-r--r-- /usr/share/bash-completion/completions/eccfg
-rw-r--r-- /usr/share/bash-completion/completions/ecconfigd
-rw-r--r-- /usr/share/bash-completion/completions/ecconfigd_ctl
-rw-r--r-- /usr/share/ecconfigd/demo/demo.py
-rwxr-xr-x /usr/share/ecconfigd/demo/run
-rw-r--r-- /usr/share/ecconfigd/demo/simulated-momentum
-rw-r--r-- /usr/share/ecconfigd/etc/cron.d/msys-ecelerity
-rw-r--r-- /usr/share/ecconfigd/etc/init.d/ecconfigd
-rwxr-xr-x /usr/share/ecconfigd/examples/ci/eccfg-ci
-rw-r--r-- /usr/share/ecconfigd/examples/ci/github-actions.yml
-rw-r--r-- /usr/share/ecconfigd/examples/ci/gitlab-ci.yml
-rwxr-xr-x /usr/share/ecconfigd/examples/mirror/ecconfigd-mirror
-rw-r--r-- /usr/share/ecconfigd/examples/mirror/ecconfigd-mirror.service
-rw-r--r-- /usr/share/ecconfigd/examples/mirror/ecconfigd-mirror.timer
-rwxr-xr-x /usr/share/ecconfigd/examples/postfix/create-instance
-rwxr-xr-x /usr/share/ecconfigd/examples/postfix/probe-dkim
-rwxr-xr-x /usr/share/ecconfigd/examples/postfix/probe-login
-rw-r--r-- /usr/share/ecconfigd/services/momentum.conf
-rw-r--r-- /usr/share/ecconfigd/services/opendkim.conf
-rw-r--r-- /usr/share/ecconfigd/services/postfix-count.awk
-rw-r--r-- /usr/share/ecconfigd/services/postfix.conf
-rw-r--r-- /usr/share/ecconfigd/services/rspamd.conf
-rwxr-xr-x /usr/share/ecconfigd/services/opendkim-keys
-rwxr-xr-x /usr/share/ecconfigd/services/postfix-service
-rw-r--r-- /usr/share/ecconfigd/monitoring/alerts.yml
-rw-r--r-- /usr/share/ecconfigd/monitoring/dashboard.json
-rw-r--r-- /usr/share/doc/ecconfigd/changelog.gz
-rw-r--r-- /usr/share/doc/ecconfigd/approvals.md
-rw-r--r-- /usr/share/doc/ecconfigd/architecture.md
-rw-r--r-- /usr/share/doc/ecconfigd/audit.md
-rw-r--r-- /usr/share/doc/ecconfigd/automation.md
-rw-r--r-- /usr/share/doc/ecconfigd/backup.md
-rw-r--r-- /usr/share/doc/ecconfigd/canary-analysis.md
-rw-r--r-- /usr/share/doc/ecconfigd/cluster.md
-rw-r--r-- /usr/share/doc/ecconfigd/migration.md
-rw-r--r-- /usr/share/doc/ecconfigd/concepts.md
-rw-r--r-- /usr/share/doc/ecconfigd/console.md
-rw-r--r-- /usr/share/doc/ecconfigd/copyright
-rw-r--r-- /usr/share/doc/ecconfigd/diagnostics.md
-rw-r--r-- /usr/share/doc/ecconfigd/differences.md
-rw-r--r-- /usr/share/doc/ecconfigd/effective.md
-rw-r--r-- /usr/share/doc/ecconfigd/http.md
-rw-r--r-- /usr/share/doc/ecconfigd/index.md
-rw-r--r-- /usr/share/doc/ecconfigd/install.md
-rw-r--r-- /usr/share/doc/ecconfigd/json-schema.json
-rw-r--r-- /usr/share/doc/ecconfigd/json.md
-rw-r--r-- /usr/share/doc/ecconfigd/known-issues.md
-rw-r--r-- /usr/share/doc/ecconfigd/limits.md
-rw-r--r-- /usr/share/doc/ecconfigd/logging.md
-rw-r--r-- /usr/share/doc/ecconfigd/momentum.md
-rw-r--r-- /usr/share/doc/ecconfigd/monitoring.md
-rw-r--r-- /usr/share/doc/ecconfigd/troubleshooting.md
-rw-r--r-- /usr/share/doc/ecconfigd/nodes.md
-rw-r--r-- /usr/share/doc/ecconfigd/notifications.md
-rw-r--r-- /usr/share/doc/ecconfigd/openapi.json
-rw-r--r-- /usr/share/doc/ecconfigd/overrides.md
-rw-r--r-- /usr/share/doc/ecconfigd/performance.md
-rw-r--r-- /usr/share/doc/ecconfigd/mail-checks.md
-rw-r--r-- /usr/share/doc/ecconfigd/postfix.md
-rw-r--r-- /usr/share/doc/ecconfigd/services.md
-rw-r--r-- /usr/share/doc/ecconfigd/recipes.md
-rw-r--r-- /usr/share/doc/ecconfigd/replication.md
-rw-r--r-- /usr/share/doc/ecconfigd/rollouts.md
-rw-r--r-- /usr/share/doc/ecconfigd/scale.md
-rw-r--r-- /usr/share/doc/ecconfigd/secrets.md
-rw-r--r-- /usr/share/doc/ecconfigd/security.md
-rw-r--r-- /usr/share/doc/ecconfigd/settings.md
-rw-r--r-- /usr/share/doc/ecconfigd/third-party.gz
-rw-r--r-- /usr/share/doc/ecconfigd/tutorial.md
-rw-r--r-- /usr/share/doc/ecconfigd/upgrade.md
-rw-r--r-- /usr/share/fish/vendor_completions.d/create_ssl_cert.fish
-rw-r--r-- /usr/share/fish/vendor_completions.d/eccfg.fish
-rw-r--r-- /usr/share/fish/vendor_completions.d/ecconfigd.fish
-rw-r--r-- /usr/share/fish/vendor_completions.d/ecconfigd_ctl.fish
-rw-r--r-- /usr/share/lintian/overrides/ecconfigd
-rw-r--r-- /usr/share/man/man8/create_ssl_cert.8.gz
-rw-r--r-- /usr/share/man/man8/eccfg.8.gz
-rw-r--r-- /usr/share/man/man8/ecconfigd.8.gz
-rw-r--r-- /usr/share/man/man8/ecconfigd_ctl.8.gz
-rw-r--r-- /usr/share/zsh/vendor-completions/_create_ssl_cert
-rw-r--r-- /usr/share/zsh/vendor-completions/_eccfg
-rw-r--r-- /usr/share/zsh/vendor-completions/_ecconfigd
-rw-r--r-- /usr/share/zsh/vendor-completions/_ecconfigd_ctl
END_OF_LIST
)
check_equal "$documented" "$(listing_of_deb)" "the .deb has every file at its documented path"

checked_paths() {
    sh -c '. ../../packaging/lib/original; printf "%s\n" $editable $fixed' | sort
}
shared_paths() {
    listing_of_deb | awk '$3 !~ "^/usr/" || $3 ~ "^/usr/lib/systemd/system/" { print $3 }'
}
check_equal "$(shared_paths)" "$(checked_paths)" "the installation checks every shared path for conflicts"

# Paths that differ between the distributions.
there=$(sed -e 's#/zsh/vendor-completions/#/zsh/site-functions/#' \
    -e 's#doc/ecconfigd/copyright#licenses/ecconfigd/LICENSE#' \
    -e 's#lintian/overrides/ecconfigd#../lib/systemd/system-preset/50-ecconfigd.preset#' \
    -e 's#share/\.\./##' -e '\#/usr/share/ecconfigd/etc/#d' <<<"$documented" | sort -k 3)
check_equal "$there" "$(listing_of_rpm)" "the .rpm has every file at its documented path"
check_equal 4 "$(query_rpm --scripts | grep -c ' scriptlet (using /bin/sh):$')" "the .rpm has its scripts"
features="CompressedFileNames FileDigests PayloadFilesHavePrefix"
[[ $(query_rpm --queryformat '%{VERSION}') != *~* ]] || features+=" TildeInVersions"
check_equal "$features" \
    "$(query_rpm --requires | sed -n 's/^rpmlib(\(.*\)).*/\1/p' | sort | xargs)" \
    "the .rpm needs only features that rpm 4.11 has"
check_equal python3 "$(query_rpm --suggests)" "the .rpm suggests Python for the demo"
check_equal "" "$(query_rpm --requires --recommends | sed -n /python/p)" "the .rpm does not need it"
check_equal Suggests "$(dpkg-deb --field "$(package)" | sed -n 's/: .*python3.*//p')" "the .deb only suggests it"
check_equal "gzip 8" "$(query_rpm --queryformat '%{PAYLOADCOMPRESSOR} %{FILEDIGESTALGO}')" \
    "the .rpm uses a gzip payload and SHA-256 file digests"
digests() {
    rpmkeys --dbpath "$WORK/rpm" --checksig --verbose "$PACKAGES"/*.rpm | sed -n 's/^ *\(.*\) digest: OK$/\1/p' | sort | paste -sd ,
}
check_equal "Header SHA1,Header SHA256,MD5,Payload SHA256" "$(digests)" \
    "the .rpm has package digests for rpm 4.11 and for FIPS mode"
check "the checksums match" env --chdir "$PACKAGES" sha256sum --check --strict SHA256SUMS
check_equal 5 "$(wc -l <"$PACKAGES/SHA256SUMS")" "the checksums cover all five files"
check_code 1 "a program that needs a newer glibc fails the build" ../../packaging/check-portable 2.17 /bin/true
check_code 1 "a program that needs another library fails the build" ../../packaging/check-portable 9.99 /usr/bin/git
check "a portable program passes" ../../packaging/check-portable 9.99 /bin/true

unpacked=$WORK/unpacked
dpkg-deb --extract "$(package)" "$unpacked"
for page in "$unpacked"/usr/share/man/man8/*.gz; do
    name=$(basename "$page" .8.gz)
    check_output "^\.SH NAME|^\.TH $name 8 " "the manual page for $name is valid" zcat "$page"
    check "bash can parse the completions for $name" bash -n "$unpacked/usr/share/bash-completion/completions/$name"
done
completions() {
    bash -c '. "$1"/usr/share/bash-completion/completions/ecconfigd
        COMP_WORDS=(ecconfigd --log) COMP_CWORD=1 && _ecconfigd ecconfigd --log ecconfigd
        echo "${COMPREPLY[@]}"' bash "$unpacked"
}
check_output '^--log-level$' "the completions complete an option" completions
conffiles() {
    dpkg-deb --info "$(package)" conffiles | sort
}
check_equal $'/etc/cron.d/msys-ecelerity\n/etc/init.d/ecconfigd' "$(conffiles)" \
    "the files in /etc are conffiles"
