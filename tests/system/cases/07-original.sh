#!/usr/bin/env bash
# A host on which the original is, or a part of it: the package is installed beside it, and neither that
# nor an upgrade or a purge changes any of its files.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/original.sh

# As a program does it that nobody watches.
apt_install() {
    hand_over "$(package)"
    sh_in_host 'exec apt-get install --yes /root/*.deb </dev/null'
}
status() {
    # shellcheck disable=SC2016 # dpkg-query expands it
    in_host dpkg-query --show --showformat '${db:Status-Status}' ecconfigd 2>/dev/null || true
}
# The indented blocks of what the refusal prints: the paths that were found, and commands.
block() { # N
    tr -d '\r' <"$WORK/refusal" | awk -v wanted="$1" '
        / Found:$/       { begun = 1 }
        /^  / && !inside { inside = 1; block += begun }
        !/^  /           { inside = 0 }
        inside && block == wanted'
}

host_make "$(bare_layer)"
host_boot
check "on a bare host apt-get installs it" apt_install
check "and it is purged" sh_in_host 'apt-get purge --yes ecconfigd </dev/null'
in_host userdel ecuser
original_make
# What ecuser may call a repository.
made_up=$'/var/ecconfigd/repo/x\n$(touch evil)'
in_host mkdir -p "$made_up/db"
in_host touch "$made_up/format"
original_files >"$WORK/before"
check "over the original apt-get installs it" apt_install
cp "$WORK/output" "$WORK/refusal"
check_equal installed "$(status)" "for dpkg, too"
check_equal "" "$(in_host dpkg --audit)" "which finds nothing to fix"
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
/var/ecconfigd/repo/x?\$(touch evil)" "$(block 1 | sed "s/^  //" | sort)" "each path that it found is told"
check_output '^Nothing was changed' "the next command that it names works" sh_in_host "$(block 2)"
check_output 'install the subversion package' "a takeover says what it lacks" \
    in_host /usr/lib/ecconfigd/ecconfigd takeover
check_output 'the original was not modified' "and that it changed nothing" in_host /usr/lib/ecconfigd/ecconfigd takeover
host_reboot
check "the port is not taken, after a boot either" not answers
check_same "$WORK/before" "nothing has changed" original_files
check "it is upgraded" dpkg_install "$(package_of_version 99.0)"
check "removed" in_host dpkg --remove ecconfigd
check "installed again" dpkg_install "$(package)"
check "and purged" in_host dpkg --purge ecconfigd
check_same "$WORK/before" "all of the original is as it was" original_files
check_equal "" "$(in_host dpkg-divert --list '*ecconfigd*')" "and no diversion is left"

# The original's programs belong to a package of their own.
mkdir -p "$WORK/vendor/DEBIAN"
printf 'Package: vendor\nVersion: 1\nArchitecture: all\nMaintainer: tests\nDescription: the original\n' \
    >"$WORK/vendor/DEBIAN/control"
host_root=$WORK/vendor original_programs
dpkg-deb --build "$WORK/vendor" "$WORK/vendor.deb" >/dev/null
in_host rm -r /var/ecconfigd
check "the original is a package" dpkg_install "$WORK/vendor.deb"
check "ours is installed beside it" dpkg_install "$(package)"
check "and takes over" in_host /usr/lib/ecconfigd/ecconfigd takeover
check_output 'takeover is open' "it cannot be purged now" in_host dpkg --purge ecconfigd
check "then it can be upgraded" dpkg_install "$(package_of_version 99.0)"
check "and the original's can be purged" in_host dpkg --purge vendor
check "ours still answers" in_host /opt/msys/ecelerity/sbin/ecconfigd ping
host_remove

# Versions that did not look have failed at the init script, and have replaced the programs already.
careless() {
    local dir=$WORK/careless
    dpkg-deb --raw-extract "$(package)" "$dir"
    rm "$dir/DEBIAN/preinst"
    sed -i "s/^Version: .*/Version: 0.5/" "$dir/DEBIAN/control"
    dpkg-deb --root-owner-group -Zgzip -z1 --build "$dir" "$WORK/careless.deb" >/dev/null
    echo "$WORK/careless.deb"
}
host_make "$(bare_layer)"
host_boot
original_make
check_code 1 "a version that does not look is half installed over the original" dpkg_install "$(careless)"
listing >"$WORK/before"
check_code 100 "this one stops before that" apt_install
cp "$WORK/output" "$WORK/refusal"
check_same "$WORK/before" "it changes nothing" listing
check_equal "/etc/cron.d/msys-ecelerity
/etc/init.d/ecconfigd
/etc/rc3.d/S85ecconfigd
/opt/msys/ecelerity/etc/ecconfigd.conf
/var/ecconfigd/apache/access.log
/var/ecconfigd/repo/default
/var/ecconfigd/repo/global
/var/ecconfigd/repo/svn-auth.htdigest
/var/log/ecelerity/ecconfigd.log" "$(block 1 | sed "s/^  //" | sort)" "it tells what is there of the original still"
block 2 >"$host_root/root/away"
check "the commands that it prints move that away" in_host bash -e /root/away
check "then it is installed" apt_install
enable_socket
check_within 10 "and answers" answers
host_remove

# A part of it is enough.
host_make "$(bare_layer)"
host_start_plain
in_host useradd --system ecuser
part() { # WHAT COMMAND…
    "${@:2}"
    original_files >"$WORK/before"
    check_output 'installed beside the original' "$1: it waits" dpkg_install "$(package)"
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
hand_over "$(package)"
part "the original's repositories alone" original_repositories
part "its init script alone" original_init
part "its cron file alone" original_cron
part "its programs alone" original_programs
part "its repositories behind a link" linked_state
part "a link to nowhere in place of a program" \
    sh_in_host 'mkdir -p /opt/msys/ecelerity/bin && ln -s /mnt/eccfg /opt/msys/ecelerity/bin/'
part "somebody's unit" sh_in_host 'echo "[Unit]" >/usr/lib/systemd/system/ecconfigd.service'
check "when all of it is gone it is installed" dpkg_install "$(package)"
check "and does not wait" in_host /opt/msys/ecelerity/bin/eccfg --version
