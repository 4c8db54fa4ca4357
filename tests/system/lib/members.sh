# Builds a three-member cluster by following docs/cluster.md.

# shellcheck source=client.sh
. lib/client.sh
# shellcheck source=hosts.sh
. lib/hosts.sh
# shellcheck source=documentation.sh
. lib/documentation.sh

# The administrator's password, once the case has set it.
# shellcheck disable=SC2034 # the cases use it
secret=correct-horse-battery-staple
ecconfigd=/opt/msys/ecelerity/sbin/ecconfigd

block() { # NUMBER RESPONSES…
    local number=$1
    shift
    run_block "$blocks/$(printf %02d "$number")" "$@"
}
fingerprint() {
    openssl x509 -noout -fingerprint -sha256 -in "$(state_dir)/apache/server.crt" | sed 's/.*=/SHA256:/'
}
# Replaces the block's placeholder fingerprint.
fill_in_fingerprint() { # NUMBER FINGERPRINT
    sed -i "s/SHA256:AB:CD:…/$2/" "$blocks/$(printf %02d "$1")"
}
set_password() { # ACCOUNT PASSWORD [OPTIONS…]
    local account=$1 word=$2
    shift 2
    in_host "$ecconfigd" passwd --create "$@" "$account" <<<"$word"
}
become_node() { # [SERVER]
    in_host env ECCFG_PASSWORD="$secret" /opt/msys/ecelerity/bin/eccfg bootstrap --username admin "$@"
}
members_are() { # HEALTHY-COUNT VOTER-COUNT, as seen from this host
    in_host "$ecconfigd" members >"$WORK/members" &&
        [ "$(awk '$4 == "ok"' "$WORK/members" | wc -l)" -eq "$1" ] &&
        [ "$(awk '$3 ~ /^(leader|follower|witness)$/' "$WORK/members" | wc -l)" -eq "$2" ]
}
leader() { # prints its name, or fails if there is none
    { in_host "$ecconfigd" members || true; } | awk '$3 == "leader" { print $1 }' | grep .
}
logs_in() { # ACCOUNT PASSWORD
    PASSWORD=$2 curl_as "$1" "$server/config/" --output /dev/null
}
# Commits the given text through this host.
change() { # TEXT [CLONE-OPTION]
    local clone=$WORK/clone-$host_machine
    rm -rf "$clone"
    git_admin clone --quiet "${@:2}" "$(repository)" "$clone" && commit "$clone" default/cluster.conf "$1"
}
has() { # TEXT: the result of a consistent read
    [ "$(curl_as admin "$server/config/default/boot/default/cluster.conf?consistent")" = "$1" ]
}
check_all_have() { # TEXT
    for host in cm1 cm2 cm3; do
        check_within 10 "$host has the commit" at "$host" has "$1"
    done
}

# Creates a cluster of cm1, cm2 and cm3.
# shellcheck disable=SC2120 # most cases need no further hosts
three_members() { # [FURTHER-HOSTS…]
    read_blocks cluster.md
    hosts_boot "$(bare_layer)" cm1 cm2 cm3 "$@"
    for host in cm1 cm2 cm3; do
        at "$host" copy_package "$(package)"
        check "$host: install" at "$host" block 1
        check_within 10 "$host: it responds" at "$host" live
    done
    check "cm1: the administrator's password" at cm1 set_password admin "$secret"
    check "cm1: list the members" at cm1 block 2 "$secret" "$secret"
    fill_in_fingerprint 3 "$(at cm1 fingerprint)"
    for host in cm2 cm3; do
        check "$host: join" at "$host" block 3 "$secret"
        check_within 60 "$host: it is a member" at "$host" sh_in_host "$ecconfigd members | grep -q '^$host '"
    done
    check_within 60 "all members are voters" at cm1 members_are 3 3
    PASSWORD=$secret
}
