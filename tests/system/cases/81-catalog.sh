#!/usr/bin/env bash
# journalctl -x explains every event that an operator acts on, with its fields filled in.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/node.sh
catalog=../../systemd/ecconfigd.catalog

explained() { # MESSAGE ID
    in_host journalctl --quiet --no-pager --catalog "MESSAGE_ID=$1"
}
is_explained() { # TEXT
    in_host journalctl --quiet --no-pager --catalog --unit ecconfigd | grep -q "Subject: $1"
}

host_create
# A small disk that is easy to fill.
mount -t tmpfs -o size=48m,mode=0755 tmpfs "$(state_dir)"
chown --reference="$host_root/var/ecconfigd" "$(state_dir)"
echo "EXTRA_ARGS='--log-level 5'" >"$host_root/opt/msys/ecelerity/etc/environment"
# A low connection limit.
mkdir -p "$host_root/etc/systemd/system/ecconfigd.service.d"
printf '[Service]\nLimitNOFILE=300\n' >"$host_root/etc/systemd/system/ecconfigd.service.d/few.conf"
host_boot
check_within 10 "the server responds" live

clone=$WORK/clone-catalog
git_admin clone --quiet "$(repository)" "$clone"
git_admin clone --quiet "$(repository)" "$clone-2"
check "a commit" commit "$clone" default/a.conf "a"
printf 'Domain example.com {\n' >"$clone/default/broken.conf"
git_admin -C "$clone" add default/broken.conf
git_admin -C "$clone" commit --quiet --message 'Unclosed brace'
check "a forced invalid commit" git_admin -C "$clone" push --quiet --push-option force-invalid=Test
commit "$clone-2" default/b.conf "b" 2>/dev/null || true
check_code 1 "a rejected push" git_admin -C "$clone-2" push --force
for guess in 1 2 3 4 5 6; do
    PASSWORD=wrong$guess curl_as admin "$server/config/default/boot/" --output /dev/null 2>/dev/null || true
done

git_admin clone --quiet "$(repository global)" "$clone-3"
check "a rollout policy" commit "$clone-3" ecconfigd.conf 'rollout { waves = ( "100%" ) }'
report() { # [CURL OPTION...]
    curl_as admin --request POST --header 'Content-Type: application/json' "$@" \
        "$server/subclusters?name=default&name=global&rollouts=mta1"
}
present=$(git -C "$clone" rev-parse HEAD)
global=$(git -C "$clone-3" rev-parse HEAD)
node='"node":"mta1","subcluster":"default","instance":1,"version":"1.0.0"'
healthy='"health":"healthy","stable_works":true,"has_mail_server":true,"updates":"watch"'
printf -v current '{"own":"%s","global":"%s"}' "$present" "$global"
epoch=$(report --data "{$node,\"agent\":{\"checked_out\":$current,$healthy}}" | grep -o '"epoch":[0-9]*')
check "another revision" commit "$clone" default/d.conf "d"
printf -v rejected '{"own":"%s","global":"%s"}' "$(git -C "$clone" rev-parse HEAD)" "$global"
printf -v agent '{"handled":{%s,"generation":1,"release":%s,"obstacle":"rejected"},"checked_out":%s,%s}' \
    "$epoch" "$rejected" "$current" "$healthy"
rollout_stops() {
    report --output /dev/null --data "{$node,\"agent\":$agent}" &&
        is_explained "Rollout of revision .* of default has stopped"
}
check_within 20 "the rollout stops when the node rejects the revision" rollout_stops

check "a node with a key" eccfg bootstrap
in_host systemctl --quiet disable --now eccfg-watch.service
pull_as() { # HOST NAME
    in_host unshare --uts sh -c "hostname $1 && exec /opt/msys/ecelerity/bin/eccfg pull --auto"
}
two_machines_pull() {
    pull_as first && pull_as clone && is_explained "Two machines are using the same node key"
}
check_within 20 "two machines use the same key" two_machines_pull

check "a CONFLICT" curl_as admin --request PUT "$server/subclusters/default/conflict"
check "the CONFLICT is resolved" curl_as admin --request DELETE "$server/subclusters/default/conflict"

in_host mkdir /var/ecconfigd/repo/stray
check "a repository that cannot be read" in_host systemctl restart ecconfigd
in_host rmdir /var/ecconfigd/repo/stray

in_host fallocate --length 1G /var/ecconfigd/filler 2>/dev/null || true
in_host sh -c 'cat /dev/zero >>/var/ecconfigd/filler' 2>/dev/null || true
head -c 100000 /dev/urandom | base64 >"$clone/default/large.conf"
check_output '507|full|space' "a full disk" commit "$clone" default/c.conf "c"
in_host rm /var/ecconfigd/filler

in_host openssl req -x509 -newkey rsa:2048 -nodes -days 5 -subj /CN=localhost \
    -addext subjectAltName=DNS:localhost -keyout /var/ecconfigd/apache/server.key \
    -out /var/ecconfigd/apache/server.crt 2>/dev/null
served() {
    in_host_network openssl s_client -connect localhost:2027 </dev/null 2>/dev/null |
        openssl x509 -noout -subject | grep -qx 'subject=CN = localhost'
}
check_within 20 "an externally issued certificate is loaded" served
status_shows_expiry() {
    unit StatusText | grep -q "valid until $(date --utc --date '5 days' +%F)"
}
check_within 10 "the status shows its expiry date" status_shows_expiry

in_host_network python3 -c 'if True:
    import socket, sys
    all = [socket.create_connection(("localhost", 2027)) for _ in range(100)]
    sys.stdin.read()' < <(sleep 10) 2>/dev/null &
check_within 10 "the connection limit is reached" is_explained "The connection limit"
kill "$!" 2>/dev/null || true

check "the service is stopped" in_host systemctl stop ecconfigd.socket ecconfigd.service
bare=(git --git-dir "$(state_dir)/repo/default" -c safe.directory='*' -c user.name=root -c user.email=root@localhost)
"${bare[@]}" commit-tree -m 'By hand' -p boot 'boot^{tree}' >"$WORK/manual-commit"
cp "$WORK/manual-commit" "$(state_dir)/repo/default/refs/heads/boot"
chown -R --reference="$(state_dir)" "$(state_dir)/repo"
check "a repository with a commit that the log lacks" in_host systemctl start ecconfigd
check_within 10 "the commit is reported" is_explained "Changes are missing from the replication log"
check "the service is stopped again" in_host systemctl stop ecconfigd.socket ecconfigd.service

# systemd never passes a zero interval, and the watchdog timer panics on one.
drop_in=/run/systemd/system/ecconfigd.service.d
in_host sh -c "mkdir -p $drop_in && printf '[Service]\\nEnvironment=WATCHDOG_USEC=0\\n' >$drop_in/panic.conf"
in_host systemctl daemon-reload
in_host systemctl start --no-block ecconfigd
check_within 20 "a background task panics" is_explained "A background task has failed"
in_host rm "$drop_in/panic.conf"
in_host systemctl daemon-reload
check "the service is stopped for the last time" in_host systemctl stop ecconfigd.socket ecconfigd.service

mapfile -t ids < <(sed -n 's/^-- //p' "$catalog")
for id in "${ids[@]}"; do
    subject=$(sed -n "/^-- $id/,/^$/s/^Subject: //p" "$catalog")
    # The journal substitutes values for the catalog's fields.
    # shellcheck disable=SC2001 # a glob cannot repeat a character class
    pattern=$(sed 's/@[A-Z_]*@/.*/g' <<<"$subject")
    check_output "Subject: $pattern" "explained: $subject" explained "$id"
    check_equal "" "$(explained "$id" | grep -E '@[A-Z_]+@' || true)" "all of its fields are filled in"
done
