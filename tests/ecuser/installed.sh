# shellcheck shell=bash
# The preamble of every script in these tests. It runs as root in its own namespaces, and sets up a host
# with the package (from $PROGRAMS and $SOURCES) and the accounts ecuser and other.
set -eu
# The mounts below hide a checkout in one of their directories, so open it first.
# shellcheck disable=SC2153 # the test sets both in the environment
exec {programs}<"$PROGRAMS" {sources}<"$SOURCES"
mount -t tmpfs -o mode=0755 none /srv
# eccfg writes to /etc.
cp -a /etc /srv/host-etc
rm -rf /srv/host-etc/eccfg
mount --bind /srv/host-etc /etc
for file in passwd group; do
    grep -v '^ecuser:\|^other:' "/etc/$file" >"/srv/$file"
    case $file in
        passwd) printf '%s:x:%s::/nowhere:/bin/false\n' ecuser 977:977 other 978:978 ;;
        group) printf '%s:x:%s:\n' ecuser 977 other 978 ;;
    esac >>"/srv/$file"
    mount --bind "/srv/$file" "/etc/$file"
done
for directory in /opt /var /run; do
    mount -t tmpfs -o mode=0755 none "$directory"
done
etc=/opt/msys/ecelerity/etc
sbin=/opt/msys/ecelerity/sbin
bin=/opt/msys/ecelerity/bin
init_script=/opt/init.d/ecconfigd
mkdir -p "$sbin" "$bin" /var/log
# Normally created by the package.
install -d -m 1775 -o root -g ecuser "$etc"
install -d -m 0755 -o ecuser -g ecuser /var/ecconfigd
cp "/dev/fd/$programs/ecconfigd" "$sbin"
cp "/dev/fd/$programs/eccfg" "/dev/fd/$programs/create_ssl_cert" "$bin"
install -D "/dev/fd/$sources/compat/init.d/ecconfigd" "$init_script"
exec {programs}<&- {sources}<&-
ip link set lo up

as() { # ACCOUNT COMMAND…
    account=$1
    shift
    setpriv --reuid "$account" --regid "$account" --clear-groups "$@"
}
as_ecuser() {
    as ecuser "$@"
}
# Creates a file that only root can read.
secret() { # PATH CONTENT
    (umask 077 && echo "$2" >"$1")
}
fails() { # COMMAND…
    if "$@"; then
        echo "expected this command to fail: $*"
        exit 1
    fi
}
