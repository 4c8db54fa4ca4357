# shellcheck shell=bash
# Runs every command of ecconfigd as root does: without --root, and with a home directory that ecuser cannot enter.
# Each line that starts with `root` counts as the test of its command.
install -d -m 0700 /srv/home
cd /srv/home || exit
# shellcheck disable=SC2154 # installed.sh runs first and sets both
export HOME=/srv/home PATH=$sbin:$bin:$PATH
echo '[user]' >.gitconfig
state=/var/ecconfigd
owner=$(stat -c %U $state)

# Runs a command, and checks its exit code and its output.
root() { # EXIT_CODE PATTERN ARGUMENT…
    code=0
    ecconfigd "${@:3}" >output 2>&1 || code=$?
    if [ "$code" != "$1" ] || ! [[ $(<output) =~ $2 ]]; then
        echo "ecconfigd ${*:3}: exit code $code instead of $1, or no match for $2"
        cat output
        exit 1
    fi
}
start() {
    ecconfigd --listen 127.0.0.1:2027 2>>log &
    server=$!
    until ecconfigd ping --quiet; do
        kill -0 "$server" || { cat log; exit 1; }
        sleep 0.1
    done 2>/dev/null
}
stop() {
    kill "$server"
    wait "$server"
}

# Without checkpoints, the commits below are left for `recover` to apply.
ECCONFIGD_TEST_CHECKPOINT_DELAY_MS=600000 start
root 0 '' ping
root 0 auditor users add auditor <<<'a long test password'
root 0 auditor users role auditor administrator
root 0 auditor users password auditor <<<'another long test password'
root 0 auditor users list
root 0 '' token create deploy --account auditor
root 0 auditor/deploy token revoke auditor/deploy
root 0 auditor passwd auditor <<<'another long password'
root 0 auditor users
root 0 auditor users remove auditor
root 0 '' token --node mta1
root 0 mta1 token list
root 0 mta1 token revoke mta1
root 0 '' members
root 64 'key' members admit cm2 invalid
root 69 'has no members to remove' members remove cm2
# The server imports the audit records of local commands once a second.
timeout 30 sh -c 'until ecconfigd audit | grep -q auditor; do sleep 0.1; done' || true
root 0 auditor audit
root 0 '' check default
printf '%s\n' 'SVN-fs-dump-format-version: 2' '' 'Revision-number: 1' '' \
    'Node-path: boot' 'Node-kind: dir' 'Node-action: add' '' >west.dump
root 0 'west: revisions 1 to 1' import-svn west.dump west
root 64 'package is installed' takeover --dry-run

password=$(sed -n 's/^admin //p' $state/initial-passwords)
export GIT_SSL_CAINFO=$state/apache/server.crt
git clone --quiet "https://admin:$password@localhost:2027/config/global"
echo 'webhook "pager" { url = "https://127.0.0.1:1/"  allow = ( "127.0.0.1" ) }' >global/ecconfigd.conf
git -C global add ecconfigd.conf
git -C global -c user.name=admin -c user.email=admin@example.com commit --quiet --message 'Add a webhook'
git -C global push --quiet
root 69 'cannot deliver the test notification' notify test pager
root 0 'apply again' restore-settings 1
root 0 '' backup full.tar
root 0 global verify full.tar

kill -KILL "$server"
wait "$server" || true
root 0 'is now standalone' recover --force-new-cluster
root 0 global verify
find $state -mindepth 1 -delete
root 0 '' restore full.tar
start
stop
test -z "$(find $state ! -user "$owner")"
