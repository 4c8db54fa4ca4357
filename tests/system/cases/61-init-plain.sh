#!/usr/bin/env bash
# /etc/init.d/ecconfigd without systemd, as in a container, where it manages the daemon itself.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
init=/etc/init.d/ecconfigd
etc=/opt/msys/ecelerity/etc
pid_file=/run/ecconfigd.pid
log=/var/log/ecelerity/ecconfigd.log
host_create
host_start_plain

main_pid() {
    in_host cat $pid_file
}
main_user() {
    in_host ps -o user= -p "$(main_pid)"
}
extra_args() {
    in_host cat "/proc/$(main_pid)/environ" | tr '\0' '\n' | sed -n 's/^EXTRA_ARGS=//p'
}
alive() {
    # A zombie process has no executable.
    in_host readlink "/proc/$1/exe"
}

check_code 3 "status: 3 before the first start" in_host $init status
check_code 0 "stop: 0 before the first start" in_host $init stop
check_code 0 "start: 0" in_host $init start
check "the server responds" live
check_code 0 "status: 0 when it is running" in_host $init status
check_output 'is running \(PID [0-9]' "status shows the PID" in_host $init status
check_equal ecuser "$(main_user)" "it runs as ecuser"
check_equal "" "$(in_host ps -o ppid=,args= | grep '[i]nit.d/ecconfigd' || true)" "no shell is left running"
# Otherwise, closing the terminal would send it SIGHUP.
check_equal "$(main_pid)" "$(in_host ps -o sid= -p "$(main_pid)" | tr -d ' ')" "it runs in its own session"
check_equal "ecuser 640" "$(in_host stat --format '%U %a' $log)" "only ecuser and its group can read the log"
check_equal "ecuser 755" "$(in_host stat --format '%U %a' /var/ecconfigd)" "ecuser owns /var/ecconfigd"
check_equal "root 644" "$(in_host stat --format '%U %a' $pid_file)" "root owns the PID file"
clone=$WORK/clone-plain
check "git clones" git_admin clone --quiet "$(repository)" "$clone"
check "git commits" commit "$clone" default/plain.conf "# checked"

pid=$(main_pid)
check_code 0 "start: 0 when it is already running" in_host $init start
check_equal "$pid" "$(main_pid)" "start does not restart a running server"
check_code 0 "reload: 0" in_host $init reload
check_code 0 "force-reload: 0" in_host $init force-reload
check_equal "$pid" "$(main_pid)" "reload and force-reload do not restart it"
check "the server responds" live
check_code 0 "restart: 0" in_host $init restart
check_code 1 "restart stops the old process" alive "$pid"
check "the server responds" live
pid=$(main_pid)
check_code 0 "try-restart: 0" in_host $init try-restart
check_code 1 "try-restart restarts a running server" alive "$pid"
check_code 0 "wait: 0 when it responds" in_host $init wait

pid=$(main_pid)
check_code 0 "stop: 0" in_host $init stop
check_code 1 "stop waits for the process to exit" alive "$pid"
check_code 1 "stop removes the pid file" in_host test -e $pid_file
check_code 0 "stop: 0 when it is already stopped" in_host $init stop
check_code 3 "status: 3 when it is stopped" in_host $init status
check_code 7 "reload: 7 when it is stopped" in_host $init reload
check_code 7 "force-reload: 7 when it is stopped" in_host $init force-reload
check_code 0 "try-restart: 0 when it is stopped" in_host $init try-restart
check_code 1 "try-restart does not start a stopped server" in_host test -e $pid_file
check_code 1 "wait: 1 when it is not running" in_host $init wait
check_code 0 "restart: 0 when it is stopped" in_host $init restart

# Replace the executable, like an upgrade.
sh_in_host 'cd /opt/msys/ecelerity/sbin && cp ecconfigd new && mv new ecconfigd'
check_code 0 "status: 0 after the program was replaced" in_host $init status
pid=$(main_pid)
check_code 0 "restart: 0 after the program was replaced" in_host $init restart
check_code 1 "restart stops the old executable" alive "$pid"

in_host kill -KILL "$(main_pid)"
within 5 not live
check_code 1 "status: 1 after a crash" in_host $init status
check_code 0 "stop: 0 after a crash" in_host $init stop
sleeper=$(sh_in_host 'sleep 1000 >/dev/null 2>&1 & echo $!')
sh_in_host "echo $sleeper >$pid_file"
check_code 1 "a reused PID is not treated as the server" in_host $init status
check_code 0 "stop" in_host $init stop
check "the unrelated process is not stopped" alive "$sleeper"
in_host kill "$sleeper"

as_nobody() {
    in_host setpriv --reuid nobody --regid nogroup --clear-groups $init "$1"
}
check_code 2 "2 without an action" in_host $init
check_code 3 "3 for an unknown action" in_host $init no-such-action
check_code 4 "4 for a non-root user" as_nobody start
check_code 3 "status: 3 for any user when it is stopped" as_nobody status
in_host $init start >/dev/null
check_code 4 "status: 4 for a user who cannot inspect the process" as_nobody status

slow_upload() {
    # Start a push and delay its body.
    { printf '0000' && sleep 4; } | curl_as admin --request POST --upload-file - \
        --header 'Content-Type: application/x-git-receive-pack-request' --header 'Expect:' \
        "$server/config/default/git-receive-pack"
}
slow_upload >/dev/null 2>&1 &
upload=$!
in_flight() {
    in_host ss --no-header --tcp --numeric state established '( sport = :2027 )' | grep -q .
}
within 5 in_flight
began=$(date +%s%N)
check_output 'for active requests to finish' "stop waits for active requests" in_host $init stop
took=$((($(date +%s%N) - began) / 1000000))
check "stop took as long as the request, $took ms" [ "$took" -ge 1500 ]
wait "$upload" || true

variants() {
    check_code 0 "$1: start: 0, and the caller's output is closed" \
        in_host env EXTRA_ARGS="--log-level '6'" timeout 20 sh -c "$init start | cat"
    check "$1: the server responds" live
    check_equal ecuser "$(main_user)" "$1: it runs as ecuser"
    check_equal "--log-level '6'" "$(extra_args)" "$1: it received EXTRA_ARGS"
    check_code 0 "$1: stop: 0" in_host $init stop
    check_code 7 "$1: it no longer responds" live
}
variants start-stop-daemon
in_host mv /sbin/start-stop-daemon /sbin/start-stop-daemon.away
variants setpriv
in_host mv /usr/bin/setpriv /usr/bin/setpriv.away
variants runuser
in_host mv /usr/bin/setpriv.away /usr/bin/setpriv
in_host mv /sbin/start-stop-daemon.away /sbin/start-stop-daemon

environment() {
    cat >"$host_root$etc/environment"
}
environment <<'END'
# how ecconfigd starts
ulimit -c 0
export EXTRA_ARGS="--log-level '5'" TMPDIR=/tmp
who=$(id -un)
END
in_host chmod 0640 $etc/environment
in_host chgrp ecuser $etc/environment
check_code 0 "start with an environment file" in_host env MY_SECRET=x $init start
check_within 5 "it received the file's EXTRA_ARGS" in_host grep -q 'INFO ecconfigd .* started' $log
check_output '^who=ecuser$' "the file is evaluated by ecuser and not by root" \
    sh_in_host "tr '\\0' '\\n' </proc/$(main_pid)/environ"
check_code 1 "root's other variables do not reach the server" \
    sh_in_host "tr '\\0' '\\n' </proc/$(main_pid)/environ | grep MY_SECRET"
check_code 0 "restart with EXTRA_ARGS" in_host env EXTRA_ARGS='--log-level 6' $init restart
check_equal "--log-level 6" "$(extra_args)" "the caller's EXTRA_ARGS overrides the file's"
environment <<<'EXTRA_ARGS=--no-such-option'
in_host chmod 0600 $etc/environment
check_output "^warning: ignoring $etc/environment because ecuser cannot read it" \
    "a file that only root can read is ignored with a warning" in_host $init restart
check_output "^hint: .*chmod a\+r $etc/environment" "the warning explains the fix" in_host $init restart
check "the server runs" in_host $init status
in_host chmod 0640 $etc/environment
environment <<<'TMPDIR=/tmp'
check_code 0 "restart with a file without EXTRA_ARGS" in_host $init restart
environment <<<'EXTRA_ARGS="-n service1"'
check_code 0 "restart with a file that has the mail server's arguments" in_host $init restart
check_output 'ignoring "-n service1", which is probably meant for the mail server' "those arguments are ignored with a warning" in_host cat $log
pid=$(main_pid)
environment <<<'EXTRA_ARGS="--log-level 5'
check_code 6 "6 for an unterminated quote in the environment file" in_host $init restart
check_output '^error: cannot evaluate /opt/msys/ecelerity/etc/environment' "the error names the file" in_host $init restart
check_output '^  .*quote' "the error quotes the shell's message" in_host $init restart
check_equal "$pid" "$(main_pid)" "the running server is not stopped"
environment <<<'ECCONFIGD_ARGS=--no-such-option'
in_host $init stop >/dev/null
check_code 6 "6 for an unknown option" in_host $init start
check_output 'no-such-option' "the reason is printed" in_host $init start
check_code 3 "no PID file is left" in_host $init status

# Only the shell that becomes the server writes to a file.
environment <<<'[ ! -f /dev/stdout ] || { echo $$ >>/tmp/launched && sleep 0.5; }'
check "two concurrent starts succeed" sh_in_host "$init start & $init start && wait \$!"
check_equal "$(main_pid)" "$(in_host cat /tmp/launched)" "they launch one server, and the PID file names it"
in_host $init stop >/dev/null
in_host rm /tmp/launched
in_host $init start >/dev/null 2>&1 &
starting=$!
within 10 in_host test -e /tmp/launched
check "stop succeeds during a start" in_host $init stop
wait "$starting" || true
check_code 1 "that start leaves no server running" in_host pgrep -x ecconfigd
# A server that never responds, on a host where the start would wait long for it.
environment <<<'[ ! -f /dev/stdout ] || { echo $$ >/tmp/launched && exec sleep 600; }'
in_host rm /tmp/launched
sh_in_host "echo cluster_name=default >$etc/cluster.boot"
in_host env TRY=30 $init start >/dev/null 2>&1 &
starting=$!
within 10 in_host test -s /tmp/launched
check "stop does not wait for the start's timeout" in_host timeout 30 $init stop
check "that start fails" not wait "$starting"
check_code 1 "its process is gone" alive "$(in_host cat /tmp/launched)"
in_host rm $etc/cluster.boot
check "the service user cannot block a start or stop" not in_host runuser -u ecuser -- flock /run/ecconfigd.lock true
rm "$host_root$etc/environment"

by_hand() {
    in_host runuser -u ecuser -- /opt/msys/ecelerity/sbin/ecconfigd >/dev/null 2>&1 &
    hand=$!
    within 10 live
}
by_hand
check_code 1 "start: 1 if a server was started manually" in_host $init start
check_output 'another ecconfigd is already running' "it reports the other server" in_host $init start
in_host pkill -TERM -x ecconfigd
wait "$hand" || true

sh_in_host "echo cluster_name=default >$etc/cluster.boot"
check_output 'ecconfigd is responding' "start waits for a response with cluster.boot" in_host $init start
in_host kill -STOP "$(main_pid)"
check_code 1 "1 for an unresponsive server" in_host env TRY=1 $init start
check_output 'Waiting for ecconfigd to respond, up to 3 s left' "it reports what it is waiting for" \
    in_host env TRY=2 $init start
check_output '^error: timed out waiting' "it reports the timeout" in_host env TRY=1 $init start
check_output "^hint: .*$log" "the error points to the log" in_host env TRY=1 $init start
in_host kill -CONT "$(main_pid)"
in_host $init stop >/dev/null

in_host userdel ecuser
check_code 6 "6 without the user ecuser" in_host $init start
rm "$host_root/opt/msys/ecelerity/sbin/ecconfigd"
check_code 5 "5 without the program" in_host $init start
