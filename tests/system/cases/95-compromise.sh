#!/usr/bin/env bash
# Follows the compromise recovery steps in docs/security.md on three hosts: rotates every member's key and
# every password, and ends what the intruder has created, while clients keep reading.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/package.sh
. lib/members.sh

new_secret=a-new-one-for-everybody
stolen=$WORK/stolen
# eccfg looks for the home directory below its --root.
laptop_config=/root/laptop/root/laptop/.config

# The intruder has an administrator's password, a member's key, and another server.
admit_rogue_server() {
    curl_as admin --request POST --header 'Content-Type: application/json' --output /dev/null \
        --data '{"name": "evil", "key": "sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="}' \
        "$server/members"
}
steal_key() {
    mkdir "$stolen"
    cp "$(state_dir)"/apache/server.{key,crt} "$stolen/"
}
# In TLS 1.3, a rejected client certificate causes an alert after the handshake. An accepted client
# receives nothing until it sends data.
opens_with_stolen_key() {
    # The exit code is meaningless, because the input ends either way.
    in_host_network timeout 10 openssl s_client -connect localhost:2027 -alpn ecconfigd-member/1 \
        -cert "$stolen/server.crt" -key "$stolen/server.key" \
        < <(sleep 2) >"$WORK/handshake" 2>&1 || true
    grep -q 'CONNECTED' "$WORK/handshake" && ! grep -q 'alert' "$WORK/handshake"
}
is_rejected() { # ACCOUNT PASSWORD
    local code
    code=$(PASSWORD=$2 curl_as "$1" "$server/config/" --output /dev/null --write-out '%{http_code}' 2>/dev/null || true)
    [ "$code" = 401 ]
}
# A user's own machine. Its root directory has neither a node nor a server.
on_laptop() { # ARGUMENTS…
    in_host env HOME=/root/laptop /opt/msys/ecelerity/bin/eccfg --root /root/laptop "$@"
}
# The intruder's machines have their own root directories.
add_node() { # NAME TOKEN
    in_host env ECCFG_TOKEN="$2" /opt/msys/ecelerity/bin/eccfg --root "/root/$1" bootstrap --node-name "$1" \
        --fingerprint "$(fingerprint)" localhost:2027
}
node_keys() {
    curl_as admin "$server/node-keys" | grep -o '"node": *"[^"]*"' | cut -d '"' -f 4 | paste -sd ' '
}
new_token() { # ACCOUNT URL JSON
    curl_as "$1" --header 'Content-Type: application/json' --data "$3" "$server/$2" | sed -n 's/.*"token": *"\([^"]*\)".*/\1/p'
}
pulls() {
    in_host /opt/msys/ecelerity/bin/eccfg pull --auto
}
# Searches the output of the last check.
last_output_has() { # PATTERN
    grep -E -- "$1" "$WORK/output"
}
names() {
    in_host "$ecconfigd" members | awk '!NF { below = 1 } NR > 1 && !below { print $1 }' | paste -sd ' '
}

# Reads continuously from the first server that responds, and records each time that none does.
read_continuously() {
    local number=0 host responded
    while [ ! -e "$WORK/clients-end" ]; do
        number=$((number + 1))
        responded=
        for host in cm1 cm2 cm3; do
            ! at "$host" logs_in probe "$secret" 2>/dev/null || { responded=1 && break; }
        done
        [ -n "$responded" ] || echo "read $number: no server responded" >>"$WORK/clients-failed"
        echo "$number" >"$WORK/clients-reads"
        sleep 0.2
    done
}

three_members
check_equal "[]" "$(at cm1 curl_as admin "$server/nodes")" "the guide creates no node that a rollout would wait for"
check_output 'msgc_server.conf' "a server that is no node shows the log of global" at cm1 sh_in_host \
    "ECCFG_PASSWORD='$secret' /opt/msys/ecelerity/bin/$(grep '^eccfg .* log .*global' ../../docs/security.md)"
check "cm1: it is also a node" at cm1 become_node
for host in cm2 cm3; do
    check "$host: it is also a node" at "$host" become_node cm1
done
check "an account for the background reader" at cm1 set_password probe "$secret" --role reader
nodes_secret=$(at cm1 sh_in_host "sed -n 's/^ecuser //p' /var/ecconfigd/initial-passwords")
check "cm1 is a node" at cm1 sh_in_host \
    "echo '$nodes_secret' | /opt/msys/ecelerity/bin/eccfg store-password"
check "cm1's node pulls" at cm1 pulls

check "the intruder creates an account" at cm2 set_password intruder evil --force --role administrator
check_within 10 "all servers accept that account" at cm3 logs_in intruder evil
join_token() { # NODE
    PASSWORD=evil at cm2 new_token intruder join-tokens "{\"node\": \"$1\"}"
}
check "the intruder adds a node" at cm2 add_node evil1 "$(join_token evil1)"
spare_token=$(join_token evil2)
laptop_token=$(at cm2 new_token admin tokens '{"name": "postmaster@laptop", "login": true}')
check "the intruder adds a node from a stolen laptop" at cm2 add_node evil3 "$laptop_token"
check_equal "cm1 cm2 cm3 evil1 evil3" "$(at cm2 node_keys)" "the intruder's nodes have keys"
check "an administrator logs in on another laptop" at cm1 on_laptop login --username admin --password "$secret" \
    --fingerprint "$(at cm1 fingerprint)" cm1
check "that laptop also logs in to cm3" at cm1 on_laptop login --username admin --password "$secret" \
    --fingerprint "$(at cm3 fingerprint)" cm3
stolen_pin=$(at cm1 in_host grep -o '^sha256//[^ ]*' "$laptop_config/eccfg/servers/cm3:2027/trust")
check "the intruder admits a server" at cm1 admit_rogue_server
at cm3 steal_key
check "the intruder has cm3's key" at cm1 opens_with_stolen_key
check "the intruder commits" at cm1 change "of the intruder"
at cm1 git_admin clone --quiet "$(at cm1 repository global)" "$WORK/intruder"
check "the intruder commits to global" at cm1 commit "$WORK/intruder" planted.txt planted

blocks=$WORK/break-in-$$
read_blocks security.md "After a break-in"
check_equal 12 "$(find "$blocks" -type f | wc -l)" "docs/security.md has the expected command blocks"
read_continuously &
clients=$!

sed -i 's/cm3/evil/' "$blocks/01"
check "remove unknown members" at cm2 block 1
last_output_has '^evil ' >"$WORK/list" || true
check "the intruder's server was listed" test -s "$WORK/list"
check_equal "cm1 cm2 cm3" "$(at cm2 names)" "the intruder's server is removed"

last=$(at cm1 leader)
order=$(printf '%s\n' cm1 cm2 cm3 | grep -v "^$last\$" | paste -sd ' ')
cp "$blocks/02" "$WORK/keys"
for host in $order "$last"; do
    other=cm1
    [ "$host" != cm1 ] || other=cm2
    sed "s/ cm2$/ $other/" "$WORK/keys" >"$blocks/02"
    fill_in_fingerprint 2 "$(at "$other" fingerprint)"
    before=$(at "$host" fingerprint)
    check "$host: rotate the key" at "$host" block 2 "$secret"
    check_within 30 "$host: all members are healthy voters" at "$host" members_are 3 3
    check "$host: list the members" at "$host" block 3
    check_code 1 "$host: its key has changed" [ "$before" = "$(at "$host" fingerprint)" ]
    check "$host: a commit" at "$host" change "$host has a new key"
done
for host in cm1 cm2 cm3; do
    check_code 1 "$host rejects the stolen key" at "$host" opens_with_stolen_key
done
check "cm1's node trusts the local server's new key" at cm1 pulls
fill_in_fingerprint 4 "$(at cm1 fingerprint)"
check "cm1's node trusts the new key" at cm1 block 4
check "cm1's node pulls" at cm1 pulls

check "revoke the stolen laptop" at cm2 block 5 y
last_output_has 'Has registered the nodes evil3' >"$WORK/impact" || true
check "its node was listed" test -s "$WORK/impact"
check "the laptop's token is rejected" at cm1 is_rejected admin "$laptop_token"
check "change the passwords" at cm2 block 6 y "$new_secret" "$new_secret" "$new_secret-2" "$new_secret-2"
for host in cm1 cm2 cm3; do
    check_within 10 "$host accepts the new admin password" at "$host" logs_in admin "$new_secret"
    check_within 10 "$host accepts the new ecuser password" at "$host" logs_in ecuser "$new_secret-2"
    check "$host rejects the old password" at "$host" is_rejected admin "$secret"
    check "$host rejects the intruder" at "$host" is_rejected intruder evil
done
PASSWORD=$new_secret
check_equal "cm1 cm2 cm3" "$(at cm2 node_keys)" "only the intruder's nodes have lost their keys"
check_code 3 "the intruder's spare join token is rejected" at cm2 add_node evil2 "$spare_token"
check "cm1's node stores the new password" at cm1 block 7 "$new_secret-2"
check "cm1's node pulls with it" at cm1 pulls
fill_in_fingerprint 8 "$(at cm1 fingerprint)"
sed -i 's|^eccfg|HOME=/root/laptop /opt/msys/ecelerity/bin/eccfg --root /root/laptop|' "$blocks/08"
sed -i "1i XDG_CONFIG_HOME=$laptop_config" "$blocks/08"
check "the other laptop logs in again" at cm1 block 8 "$new_secret"
check "it works with the new key" at cm1 on_laptop token list
check_code 1 "it trusts the stolen key under no name" at cm1 in_host grep -rF "$stolen_pin" "$laptop_config"
cp "$blocks/09" "$WORK/revoke"
for host in cm1 cm2 cm3; do
    sed "s/mta1/$host/" "$WORK/revoke" >"$blocks/09"
    check "revoke the key of $host's node" at cm1 block 9 "$new_secret"
done
sed -i "s/ 9$/ $(git -C "$WORK/intruder" rev-list --count HEAD)/" "$blocks/10"
check "review global" at cm1 block 10 "$new_secret" "$new_secret"
check_code 1 "the planted file is gone" at cm1 in_host test -e /opt/msys/ecelerity/etc/conf/global/planted.txt
check "review the changes" at cm1 block 11 "$new_secret" "$new_secret" "$new_secret"
last_output_has 'of the intruder' >"$WORK/log" || true
check "the log shows the intruder's commit" test -s "$WORK/log"
at cm1 in_host cat /opt/msys/ecelerity/etc/.eccfg/key >"$stolen/node.key"
hidden=/opt/msys/ecelerity/etc/conf/cm1
check "the intruder has hidden a file" at cm1 sh_in_host "mkdir $hidden && echo '*' >$hidden/.gitignore"
sed -i 's/mta1/cm1/' "$blocks/12"
fill_in_fingerprint 12 "$(at cm1 fingerprint)"
at cm1 in_host systemctl stop eccfg-watch
check "rebuild the node" at cm1 block 12 "$new_secret"
check_code 1 "the hidden file is gone" at cm1 in_host test -e "$hidden"
check_code 1 "the node's key has changed" [ "$(cat "$stolen/node.key")" = "$(at cm1 in_host cat /opt/msys/ecelerity/etc/.eccfg/key)" ]
check "cm1's node pulls with the new key" at cm1 pulls
touch "$WORK/clients-end"
wait "$clients"
check_code 1 "clients were served throughout" test -s "$WORK/clients-failed"
[ ! -e "$WORK/clients-failed" ] || tail -n 5 "$WORK/clients-failed"
figure "break-in: $(cat "$WORK/clients-reads") reads during recovery"
