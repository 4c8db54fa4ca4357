#!/usr/bin/env bash
# If any part of the original is installed, the package is installed alongside it. Installing, upgrading
# and purging the package do not change the original's files.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/original.sh

# Unattended, without a terminal.
apt_install() {
    copy_package "$(package)"
    sh_in_host 'exec apt-get install --yes /root/*.deb </dev/null'
}
status() {
    # shellcheck disable=SC2016 # dpkg-query expands it
    in_host dpkg-query --show --showformat '${db:Status-Status}' ecconfigd 2>/dev/null || true
}
# Prints the Nth indented block of the installation's output: the paths found, then the commands.
block() { # N
    tr -d '\r' <"$WORK/install-output" | awk -v wanted="$1" '
        / Found:$/       { begun = 1 }
        /^  / && !inside { inside = 1; block += begun }
        !/^  /           { inside = 0 }
        inside && block == wanted'
}

host_create "$(bare_layer)"
host_boot
check "apt-get installs it on a bare host" apt_install
check "apt-get purges it" sh_in_host 'apt-get purge --yes ecconfigd </dev/null'
in_host userdel ecuser
original_create
# ecuser can give a repository any name.
hostile_name=$'/var/ecconfigd/repo/x\n$(touch evil)'
in_host mkdir -p "$hostile_name/db"
in_host touch "$hostile_name/format"
original_files >"$WORK/before"
check "apt-get installs it alongside the original" apt_install
cp "$WORK/output" "$WORK/install-output"
check_equal installed "$(status)" "dpkg reports it as installed"
check_equal "" "$(in_host dpkg --audit)" "dpkg --audit finds no problems"
check_equal "/etc/cron.d/msys-ecelerity
/etc/init.d/ecconfigd
/opt/msys/ecelerity/bin/create_ssl_cert
/opt/msys/ecelerity/bin/eccfg
/opt/msys/ecelerity/bin/ecconfigd_ctl
/opt/msys/ecelerity/etc/ecconfigd.conf
/opt/msys/ecelerity/sbin/ecconfigd
/var/ecconfigd/apache/access.log
/var/ecconfigd/repo/default
/var/ecconfigd/repo/global
/var/ecconfigd/repo/svn-auth.htdigest
/var/ecconfigd/repo/x?\$(touch evil)" "$(block 1 | sed "s/^  //" | sort)" "every path that was found is listed"
check_equal 2 "$(in_host cat /usr/bin/{eccfg,ecconfigd} | grep -c 'placeholder for the original')" \
    "the links on the PATH lead to the original's programs"
check_output '^Nothing was changed' "the suggested command works" sh_in_host "$(block 2)"
check_output 'install the subversion package' "a takeover names the missing package" \
    in_host /usr/lib/ecconfigd/ecconfigd takeover
check_output 'the original was not modified' "the failed takeover reports that it changed nothing" in_host /usr/lib/ecconfigd/ecconfigd takeover
host_reboot
check "the port is still closed after a reboot" not responds
check_same "$WORK/before" "nothing has changed" original_files
check "it is upgraded" dpkg_install "$(package_of_version 99.0)"
check "it is removed" in_host dpkg --remove ecconfigd
check "it is reinstalled" dpkg_install "$(package)"
check "it is purged" in_host dpkg --purge ecconfigd
check_same "$WORK/before" "the original is unchanged" original_files
check_equal "" "$(in_host dpkg-divert --list '*ecconfigd*')" "no diversion is left"

# The original's programs belong to another package.
mkdir -p "$WORK/vendor/DEBIAN"
printf 'Package: vendor\nVersion: 1\nArchitecture: all\nMaintainer: tests\nDescription: the original\n' \
    >"$WORK/vendor/DEBIAN/control"
host_root=$WORK/vendor original_programs
dpkg-deb --build "$WORK/vendor" "$WORK/vendor.deb" >/dev/null
in_host rm -r /var/ecconfigd
check "the original is installed as a package" dpkg_install "$WORK/vendor.deb"
check "ours is installed alongside it" dpkg_install "$(package)"
check "the takeover succeeds" in_host /usr/lib/ecconfigd/ecconfigd takeover
check_output 'takeover is in progress' "it cannot be purged during a takeover" in_host dpkg --purge ecconfigd
check "it can be upgraded during a takeover" dpkg_install "$(package_of_version 99.0)"
check "the original's package can be purged" in_host dpkg --purge vendor
check "our server still responds" in_host /opt/msys/ecelerity/sbin/ecconfigd ping
host_remove

# Any single part of the original is enough to cause staging.
host_create "$(bare_layer)"
host_start_plain
in_host useradd --system ecuser
part() { # DESCRIPTION COMMAND…
    "${@:2}"
    original_files >"$WORK/before"
    check_output 'installed alongside the original' "$1: the files are staged" dpkg_install "$(package)"
    check "$1: it is purged" in_host dpkg --purge ecconfigd
    check_same "$WORK/before" "$1: nothing has changed" original_files
    in_host rm -rf /opt/msys /var/ecconfigd /etc/{init.d/ecconfigd,cron.d/msys-ecelerity,rc3.d/S85ecconfigd} \
        /usr/lib/systemd/system/ecconfigd.service
}
linked_state() {
    original_repositories
    mv "$host_root/var/ecconfigd" "$host_root/srv/ecconfigd"
    ln -s ../srv/ecconfigd "$host_root/var/ecconfigd"
}
copy_package "$(package)"
part "only the original's repositories" original_repositories
part "only its init script" original_init
part "only its cron file" original_cron
part "only its programs" original_programs
part "its repositories behind a link" linked_state
part "a dangling link at a program's path" \
    sh_in_host 'mkdir -p /opt/msys/ecelerity/bin && ln -s /mnt/eccfg /opt/msys/ecelerity/bin/'
part "a foreign unit" sh_in_host 'echo "[Unit]" >/usr/lib/systemd/system/ecconfigd.service'
check "it is installed once all of that is removed" dpkg_install "$(package)"
check "the files are not staged" in_host /opt/msys/ecelerity/bin/eccfg --version
