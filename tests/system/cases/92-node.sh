#!/usr/bin/env bash
# A node on the server's own host: eccfg as root, as ecuser, and from the systemd units.
. "${BASH_SOURCE[0]%/*}/../lib/case.sh"
. lib/node.sh

clone=$WORK/clone-node
# Commits a revision from another clone.
change() { # FILE TEXT
    git_admin -C "$clone" pull --quiet
    commit "$clone" "$1" "$2" 2>/dev/null
}
foreign_files() { # lists the node's files that ecuser does not own
    sh_in_host "cd $etc && find conf .eccfg ! -user ecuser"
}
who() { # PATH
    in_host stat --format '%U:%G %a' "$1"
}
has() { # FILE TEXT
    [ "$(in_host cat "$etc/conf/$1")" = "$2" ]
}
pull() {
    in_host systemctl start eccfg-pull
}
put_running() {
    in_host systemctl start eccfg-put-running
}
status() { # UNIT
    in_host systemctl status --no-pager --full "$1"
}
unit_log() { # UNIT: its journal since $since
    in_host journalctl --sync
    in_host journalctl --quiet --no-pager --output cat --since "$since" -u "$1"
}
node_is_up_to_date() { # the node runs the latest revision, and its reload succeeded
    eccfg nodes default | grep -q '^manager  *default  *[0-9][0-9]*   *[0-9].* ago  *ok$'
}
saved() { # GIT-ARGUMENTS…: inspects the saved running configuration
    git --git-dir "$(state_dir)/repo/default" -c safe.directory='*' "$@"
}

host_create
# Created the way the vendor's installer does.
(umask 0077 && printf 'autoupdate=true\n' >"$host_root$etc/cluster.boot" &&
    echo cluster_name=default >>"$host_root$etc/cluster.boot")
host_boot
mail_server_create
check_within 10 "the server responds" live
git_admin clone --quiet "$(repository)" "$clone"
check_equal "root:ecuser 1775" "$(who $etc)" "ecuser can swap its own files in etc"

in_host systemctl --quiet mask eccfg-put-running.timer
check_output '^A    /opt/msys/ecelerity/etc/conf/default/ecelerity.conf$' "root bootstraps from the local server without a prompt" \
    eccfg bootstrap
check_equal "enabled disabled masked" "$(update_units)" "bootstrap enables the watch, and no masked unit"
check "it starts the watch" is_active eccfg-watch.service
check "a manual pull works beside it" eccfg pull
check_output '^passed +updates' "doctor accepts the watch" eccfg doctor
in_host systemctl --quiet unmask eccfg-put-running.timer
in_host systemctl --quiet disable --now eccfg-watch.service
check "a repeated bootstrap succeeds" eccfg bootstrap --if-missing
in_host mkdir -m 0777 /srv/root
check "so does one with --root" eccfg --root /srv/root bootstrap --node-name other --clustername default \
    --fingerprint "SHA256:$(openssl x509 -noout -fingerprint -sha256 -in "$(state_dir)/apache/server.crt" | cut -d = -f 2)"
check_output '^failed +updates' "neither enables a unit, and doctor fails without one" eccfg doctor
check "the other node is removed" eccfg nodes remove --yes other
received_commands >/dev/null
check_equal "" "$(foreign_files)" "ecuser owns the entire working copy"
check_equal "root:ecuser 660" "$(who $etc/cluster.boot)" "both root and ecuser can edit cluster.boot"
check_output '^autoupdate=true$' "cluster.boot keeps its lines" in_host cat $etc/cluster.boot
check_equal "root:root 755" "$(who $etc/sample-configs)" "root still owns the package's files"
check_equal "" "$(received_commands)" "the mail server is not reloaded"
check_output '^URL: https://localhost:2027/config/default' "info shows the server's URL" eccfg info

sh_in_host "umask 0077 && cd $etc/conf && mkdir manager && echo '# own' >manager/own.conf &&
    cp default/common.conf x && echo '# root' >>x && mv x default/common.conf"
check_output '^Committed revision 2\.$' "root commits files that only root can read" \
    eccfg commit --add-all --message 'Of root'
check_equal "" "$(foreign_files)" "ecuser owns them afterward"
(umask 0077 && password admin >"$host_root/root/password")
sh_in_host "echo '# again' >>$etc/conf/default/common.conf"
check_output '^Committed revision 3\.$' "the password file may be readable only by root" in_host \
    /opt/msys/ecelerity/bin/eccfg --username admin --password-file /root/password commit --message Again
check_equal "" "$(received_commands)" "a commit reloads nothing"

change default/ecuser.conf one
check_output '^A    default/ecuser.conf$' "ecuser pulls" as ecuser pull
check_equal "ecuser: /tmp/2025 config reload" "$(received_commands)" "the mail server is reloaded once"
change default/root.conf one
check_output '^A    default/root.conf$' "root pulls" eccfg pull
check_equal "ecuser: /tmp/2025 config reload" "$(received_commands)" "a pull by root also reloads as ecuser"
check_equal "" "$(foreign_files)" "ecuser owns all files"
in_host mkdir /srv/others
in_host chmod 0755 /srv/others
check_code 6 "root cannot create a working copy where ecuser cannot write" \
    eccfg --wc /srv/others/conf bootstrap
check_equal "root:root 755" "$(who /srv/others)" "that directory's owner is unchanged"

# Run the timers' services directly.
change default/timer.conf one
check_equal "ecuser:ecuser 600" "$(who $etc/.eccfg/key)" "only ecuser and root can read the node's key"
in_host mv $etc/.eccfg/key $etc/.eccfg/key.aside
check_code 1 "without a key and a password the timer's pull fails" pull
check_output 'run .eccfg store-password' "its status explains the fix" status eccfg-pull
in_host mv $etc/.eccfg/key.aside $etc/.eccfg/key
since=$(now)
check "eccfg-pull.service" pull
check "the service pulls the new revision" has default/timer.conf one
check_output '^A    default/timer.conf$' "the journal lists the files" unit_log eccfg-pull
check_output '^OK: default at revision 6' "the journal shows the revision" unit_log eccfg-pull
check_equal "ecuser: /tmp/2025 config reload" "$(received_commands)" "the mail server is reloaded once"
since=$(now)
check "a pull without changes succeeds" pull
check_equal "" "$(unit_log eccfg-pull)$(received_commands)" "it logs nothing and does not reload"

change default/timer.conf two
sh_in_host "umask 0077 && mkdir -p $etc/conf/prepared/by && echo '# root' >$etc/conf/prepared/by/root"
since=$(now)
check "files created by root do not block the pull" pull
check "the new revision is there" has default/timer.conf two
check "root's files are kept" in_host test -e $etc/conf/prepared/by/root
check_equal "" "$(foreign_files)" "ecuser now owns them"
received_commands >/dev/null

change default/timer.conf three
in_host touch "$mail_server/hangs"
check_code 1 "the pull fails if the mail server hangs" pull
check "the new revision is not live" not has default/timer.conf three
check_output 'failed its health check' "systemctl status shows the failure" status eccfg-pull
check_output 'the mail server is not responding' "the command's output is included" status eccfg-pull
in_host rm "$mail_server/hangs"
check "the rollout is retried" eccfg rollout retry
check "the pull succeeds once the mail server responds" pull
check "the files are updated" has default/timer.conf three
check_output "^ecuser: /tmp/2025 config reload$" "the mail server is reloaded" received_commands
check "another pull succeeds" pull
check_equal "" "$(received_commands)" "the reload is not repeated"

check "eccfg-put-running.service" put_running
check_equal "ecuser: /tmp/2025 config showrecurse" "$(received_commands)" "it queries the mail server as ecuser"
check_equal "Threads = 4" "$(saved show running:manager/running.conf)" "it saves the running configuration under the node's name"
check_output '^ecuser ' "it commits as ecuser" saved log --format='%an ' running
check "a second run succeeds" put_running
check_equal 1 "$(saved rev-list --count running)" "an unchanged configuration is not saved again"
in_host touch "$mail_server/hangs"
since=$(now)
check_code 1 "it fails if the mail server hangs" put_running
check_output '  the mail server is not responding' "the status shows the error" status eccfg-put-running
check_output '  the mail server is not responding' "the journal shows the error" unit_log eccfg-put-running
in_host rm "$mail_server/hangs"

for service in eccfg-pull eccfg-put-running; do
    check_equal "cap_chown cap_dac_read_search cap_setgid cap_setuid" "$(unit CapabilityBoundingSet $service)" \
        "$service has only the capabilities that it needs"
    figure "systemd-analyze security $service: $(in_host systemd-analyze security --no-pager "$service" |
        sed -n 's/.*exposure level.*: \([0-9.]*\) .*/\1/p')"
done
change default/timer.conf four
sh_in_host "echo Threads = 8 >$mail_server/running"
check "the timers are enabled" in_host systemctl --quiet enable --now eccfg-pull.timer eccfg-put-running.timer
check_within 60 "the timer pulls automatically" has default/timer.conf four
check_output 'eccfg-put-running.timer.*eccfg-put-running.service' "the save timer is scheduled" in_host systemctl list-timers --no-pager
in_host systemctl --quiet disable --now eccfg-pull.timer eccfg-put-running.timer

# Use the watch service instead of the timer.
since=$(now)
received_commands >/dev/null
check "eccfg-watch.service" in_host systemctl --quiet enable --now eccfg-watch.service
change default/timer.conf five
check_within 10 "it applies a change immediately" has default/timer.conf five
# The node reports with its next poll, after the reload has finished.
check_within 10 "the server knows which revision the node has" node_is_up_to_date
check_equal "ecuser: /tmp/2025 config reload" "$(received_commands)" "the mail server is reloaded once"
check_output '^U    default/timer.conf$' "the journal lists the files" unit_log eccfg-watch
in_host systemctl restart ecconfigd
change default/timer.conf six
check_within 20 "it still applies changes after a server restart" has default/timer.conf six
check_equal "cap_chown cap_dac_read_search cap_setgid cap_setuid" "$(unit CapabilityBoundingSet eccfg-watch)" \
    "it has only the capabilities that it needs"
check_equal "ecuser" "$(in_host ps -o user= -p "$(unit MainPID eccfg-watch)" | tr -d ' ')" "it runs as ecuser"
in_host systemctl --quiet disable --now eccfg-watch.service
check_equal "success" "$(unit Result eccfg-watch)" "it stops cleanly"

# The packaged helper.
check_output "run .eccfg adopt momentum" "doctor recommends the helper" eccfg doctor
check_code 1 "it cannot be enabled without Momentum's unit" eccfg adopt momentum
printf '%s\n' '[Service]' 'ExecStart=/bin/sleep infinity' >"$host_root/etc/systemd/system/ecelerity.service"
in_host systemctl daemon-reload
printf '%s\n%s' "ECCFG_HEALTH='systemctl --quiet is-active ecelerity'" "ECCFG_RESTART='sudo true'" >"$host_root$etc/environment"
check_output '^failed +commands: ECCFG_RESTART runs sudo' "doctor rejects sudo" eccfg doctor
sed -i /^ECCFG_RESTART/d "$host_root$etc/environment"
check "root enables the helper in one step, which can be repeated" sh_in_host "eccfg adopt momentum && eccfg adopt momentum"
check_equal momentum.conf "$(in_host ls /etc/eccfg/services)" "the service is adopted once"
check_output '^passed +commands' "doctor accepts that" eccfg doctor
check_output 'unknown action' "ecuser cannot pass an option to the helper" as ecuser helper -- --enable
check_output 'only root can adopt' "ecuser cannot adopt a service" as ecuser adopt postfix
printf '%s\n' "ECCFG_RELOAD='! grep -rq fatal $etc/conf/default || pkill -fx \"/bin/sleep infinity\"; sleep 1'" >>"$host_root$etc/environment"
drop_in ecelerity.service <<<$'[Service]\nUser=ecuser'
in_host systemctl start ecelerity
sh_in_host "echo 'nodes { confirm = 3s }' >$etc/conf/global/ecconfigd.conf"
check "a short time for the health check" eccfg commit --add-all --message Confirm global
check "the node loads it" pull
pid=$(unit MainPID ecelerity.service)
since=$(now)
change default/fatal.conf '# fatal'
check_code 1 "a change kills the mail server" pull
check "the node has restarted it" is_active ecelerity.service
check "it is a new process" [ "$(unit MainPID ecelerity.service)" != "$pid" ]
check_output '^note: reverted to' "the revert is logged as an error" \
    in_host journalctl --quiet --output cat --since "$since" --identifier eccfg --priority err

# ecuser writes variables to a file that root's scripts might read.
in_host rm -f $etc/environment
in_host runuser -u ecuser -- sh -c "printf '%s\n' LD_PRELOAD=/nowhere.so PATH=/nowhere ECCFG_RELOAD=id >$etc/environment"
since=$(now)
restart_often() {
    for _ in 1 2 3 4 5 6 7; do
        in_host systemctl restart ecconfigd || return
    done
}
check "ecuser's PATH does not affect restarts" restart_often
check_equal "" "$(unit_log ecconfigd | grep nowhere || true)" "root does not load ecuser's LD_PRELOAD"
in_host rm $etc/environment

check "purge" in_host dpkg --purge ecconfigd
check "root's files for eccfg are deleted" not in_host test -e /etc/eccfg
check "the working copy is kept for the mail server" has default/timer.conf six
check_equal $'cluster.boot\nconf' "$(in_host ls -A $etc)" "eccfg's own state, including the password, is deleted"
