# Installs the Debian packages that the tests need.

install_dependencies() {
    local missing=() need
    for need in systemd-nspawn:systemd-container debootstrap:debootstrap \
        ip:iproute2 curl:curl git:git python3:python3 openssl:openssl rpm:rpm \
        readelf:binutils setpriv:util-linux flock:util-linux svnadmin:subversion \
        eu-strip:elfutils xz:xz-utils gpg:gpg gpg-agent:gpg-agent; do
        command -v "${need%:*}" >/dev/null || missing+=("${need#*:}")
    done
    if ((${#missing[@]})); then
        apt-get update -qq
        install_quietly "${missing[@]}"
    fi
}

install_quietly() { # PACKAGE…
    DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "$@" >/dev/null
}
