//! Checks that no process with more privileges than ecuser takes its environment, files or working directory from
//! ecuser, who can write most of `/var/ecconfigd`, `/var/log/ecelerity` and `/opt/msys/ecelerity/etc`. These tests
//! are skipped unless they run as root.

use std::path::Path;
use std::process::{Command, Output};

use ecconfigd_base::skip::skip_test;

const INSTALLED: &str = include_str!("ecuser/installed.sh");

/// The content of root's secret files.
const SECRET: &str = "S3CRET";

/// Runs a script in its own namespaces and returns its output, or `None` if not running as root.
fn run_on_host(script: &str) -> Option<String> {
    if !nix::unistd::geteuid().is_root() {
        skip_test("this needs root");
        return None;
    }
    let programs = Path::new(env!("CARGO_BIN_EXE_ecconfigd")).parent().unwrap();
    let output = Command::new("unshare")
        .args(["--mount", "--propagation", "private", "--net", "--ipc"])
        .args(["--pid", "--fork", "--kill-child", "--mount-proc"])
        .args(["timeout", "60", "bash", "-c", &format!("{INSTALLED}\n{script}")])
        .env_remove("USER")
        .env("PROGRAMS", programs)
        .env("SOURCES", env!("CARGO_MANIFEST_DIR"))
        .output();
    Some(printed(&output.unwrap()))
}

#[track_caller]
fn printed(output: &Output) -> String {
    let text = [&output.stdout[..], &output.stderr[..]].concat();
    let text = String::from_utf8_lossy(&text).into_owned();
    assert!(output.status.success(), "{text}");
    text
}

/// Runs a script that must exit with 0 and must not print root's secret.
#[track_caller]
fn assert_no_escalation(script: &str) -> Option<String> {
    let printed = run_on_host(script)?;
    assert!(!printed.contains(SECRET), "{printed}");
    Some(printed)
}

mod certificates {
    use super::*;

    #[test]
    fn symlinked_directory_does_not_expose_another_users_key() {
        assert_no_escalation(
            r#"
            "$bin/create_ssl_cert" msyspg db.example /srv/pg other
            chmod 700 /srv/pg
            as_ecuser ln -s /srv/pg /var/ecconfigd/apache
            fails "$bin/create_ssl_cert" ecconfigd mgr.example /var/ecconfigd/apache
            test "$(stat -c %U:%a /srv/pg/server.key)" = other:600"#,
        );
    }

    #[test]
    fn symlinked_directory_does_not_expose_roots_key() {
        assert_no_escalation(
            r#"
            "$bin/create_ssl_cert" ecwebui web.example /srv/web root
            cp -a /srv/web /srv/before
            as_ecuser ln -s /srv/web /var/ecconfigd/apache
            fails "$bin/create_ssl_cert" --force ecconfigd mgr.example /var/ecconfigd/apache
            fails "$bin/create_ssl_cert" ecconfigd mgr.example /var/ecconfigd/apache root
            diff -r /srv/before /srv/web
            test "$(stat -c %U:%a /srv/web/server.key)" = root:600
            # The same applies to a link in a parent of a directory that does not exist yet.
            as_ecuser rm /var/ecconfigd/apache
            as_ecuser ln -s /srv /var/ecconfigd/above
            fails "$bin/create_ssl_cert" ecconfigd mgr.example /var/ecconfigd/above/new
            test ! -e /srv/new"#,
        );
    }

    #[test]
    fn hard_link_does_not_expose_a_key() {
        assert_no_escalation(
            r#"
            mount -t tmpfs none /var/ecconfigd
            mkdir /var/ecconfigd/{roots,theirs}
            "$bin/create_ssl_cert" ecwebui web.example /var/ecconfigd/roots root
            mv /var/ecconfigd/roots/server.key /var/ecconfigd/theirs/
            cp -p /var/ecconfigd/theirs/server.key /srv/before
            # ecuser could do this itself without protected_hardlinks.
            ln /var/ecconfigd/theirs/server.key /var/ecconfigd/roots/server.key
            chown ecuser /var/ecconfigd/theirs
            fails "$bin/create_ssl_cert" ecconfigd mgr.example /var/ecconfigd/theirs
            cmp /srv/before /var/ecconfigd/theirs/server.key
            test "$(stat -c %U:%a /var/ecconfigd/theirs/server.key)" = root:600"#,
        );
    }

    #[test]
    fn root_creates_the_certificate_owned_by_ecuser() {
        assert_no_escalation(
            r#"
            for umask in 0 077; do
                (umask $umask; "$bin/create_ssl_cert" ecconfigd mgr.example /var/ecconfigd/apache)
                test "$(cd /var/ecconfigd && stat -c %U:%G:%a apache apache/server.{key,crt} | xargs)" = \
                    'ecuser:ecuser:755 ecuser:ecuser:600 ecuser:ecuser:644'
            done"#,
        );
    }
}

mod server {
    use super::*;

    #[test]
    fn root_commands_do_not_follow_ecusers_links() {
        let printed = assert_no_escalation(
            r#"
            secret /srv/accounts 'S3CRET:administrator:x'
            cp -p /srv/accounts /srv/before
            cd /var/ecconfigd
            for name in lock accounts accounts.new; do
                as_ecuser ln -s /srv/accounts "$name"
            done
            fails "$sbin/ecconfigd" users
            fails "$sbin/ecconfigd" recover --force-new-cluster
            fails "$sbin/ecconfigd" passwd auditor <<<'a long test password'
            cmp /srv/before /srv/accounts
            test "$(stat -c %U:%a /srv/accounts)" = root:600"#,
        );
        let Some(printed) = printed else { return };
        assert_eq!(printed.matches("error: ").count(), 3, "{printed}");
    }

    const ROOT_COMMANDS: &str = include_str!("ecuser/root-commands.sh");

    #[test]
    fn every_command_works_for_root() {
        run_on_host(ROOT_COMMANDS);
    }

    #[test]
    fn every_command_runs_as_the_servers_own_user() {
        run_on_host(&format!("chown other: /var/ecconfigd\n{ROOT_COMMANDS}"));
    }

    #[test]
    fn every_command_is_tested_as_root() {
        let lines = ROOT_COMMANDS.lines().filter(|line| line.starts_with("root "));
        let tested: Vec<Vec<String>> =
            lines.map(|line| shlex::split(line).unwrap().split_off(3)).collect();
        let is_tested = |command: &[&str]| {
            tested.iter().any(|words| words.iter().take(command.len()).eq(command))
        };
        for command in ecconfigd::daemon::command().get_subcommands() {
            let name = command.get_name();
            assert!(is_tested(&[name]), "add `{name}` to root-commands.sh");
            for subcommand in command.get_subcommands().map(clap::Command::get_name) {
                assert!(
                    is_tested(&[name, subcommand]),
                    "add `{name} {subcommand}` to root-commands.sh"
                );
            }
        }
    }

    #[test]
    fn files_created_by_root_belong_to_ecuser() {
        assert_no_escalation(
            r#"
            "$sbin/ecconfigd" passwd auditor <<<'a long test password'
            test "$(cd /var/ecconfigd && stat -c %U:%a accounts lock | xargs)" = 'ecuser:600 ecuser:640'
            "$sbin/ecconfigd" users | grep auditor"#,
        );
    }

    #[test]
    fn environment_file_is_not_read_as_root() {
        assert_no_escalation(
            r#"
            secret /srv/secret "EXTRA_ARGS='--listen 127.0.0.1:2999 --S3CRET'"
            as_ecuser ln -s /srv/secret "$etc/environment"
            "$sbin/ecconfigd" --listen 127.0.0.1:2998 --log-level 5 2>/srv/log &
            until "$sbin/ecconfigd" ping --listen 127.0.0.1:2998; do
                kill -0 $! && sleep 0.1 || { cat /srv/log; exit 1; }
            done 2>/dev/null
            test "$(stat -c %U /proc/$!/task)" != '' && grep -q '^Uid:.977.977.977.977$' /proc/$!/status
            grep -q 'environment.*cannot be read.*make it readable for the service user' /srv/log
            cat /srv/log
            kill $!; wait $!"#,
        );
    }
}

mod node {
    use super::*;

    #[test]
    fn state_is_not_accessed_through_ecusers_links() {
        assert_no_escalation(
            r#"
            mkdir /srv/etc
            as_ecuser ln -s /srv/etc "$etc/.eccfg"
            fails "$bin/eccfg" store-password <<<'a long test password'
            test -z "$(ls -A /srv/etc)"
            # A symlinked trust file is not read as root, and its content is not printed.
            rm "$etc/.eccfg"
            as_ecuser mkdir "$etc/.eccfg"
            secret /srv/secret S3CRET
            for name in trust ca.pem password; do
                as_ecuser ln -s /srv/secret "$etc/.eccfg/$name"
            done
            as_ecuser ln -s /srv/secret "$etc/cluster.boot"
            for words in 'trust 127.0.0.1' 'pull --auto' nodes status; do
                fails "$bin/eccfg" -u root $words </dev/null
            done
            test "$(cat /srv/secret) $(stat -c %U:%a /srv/secret)" = 'S3CRET root:600'"#,
        );
    }

    /// The impostor does not know the password, so exit code 5 (untrusted) shows that it was not sent.
    #[test]
    fn ecuser_cannot_find_what_root_fetches_from_another_subcluster() {
        assert_no_escalation(
            r#"
            cd /
            as_ecuser "$sbin/ecconfigd" --listen 127.0.0.1:2027 2>/dev/null &
            until "$sbin/ecconfigd" ping; do sleep 0.1; done
            ECCFG_PASSWORD=$(sed -n 's/^admin //p' /var/ecconfigd/initial-passwords)
            export ECCFG_PASSWORD ECCFG_USERNAME=admin TMPDIR=/run/temporary
            mkdir -m 1777 "$TMPDIR"
            "$bin/eccfg" bootstrap --node-name mta1 localhost
            seq 200000 >"$etc/conf/default/large.txt"
            "$bin/eccfg" commit --add-all -m Large
            "$bin/eccfg" subcluster copy --with-history default west

            # The command keeps its checkout while the pipe is full.
            "$bin/eccfg" cat --subcluster west -r HEAD default/large.txt | {
                read -r
                test -n "$(find /run -name large.txt)"
                test -z "$(as_ecuser find /run -name large.txt)"
                cat >/dev/null
            }
            test -z "$(find /run -name large.txt)""#,
        );
    }

    #[test]
    fn root_does_not_take_ecusers_repository_for_a_clone() {
        assert_no_escalation(
            r#"
            cd /
            as_ecuser "$sbin/ecconfigd" --listen 127.0.0.1:2027 2>/dev/null &
            until "$sbin/ecconfigd" ping; do sleep 0.1; done
            ECCFG_PASSWORD=$(sed -n 's/^admin //p' /var/ecconfigd/initial-passwords)
            export ECCFG_PASSWORD ECCFG_USERNAME=admin
            "$bin/eccfg" bootstrap --node-name mta1 localhost
            echo 'Domain "example.net" {' >>"$etc/conf/default/ecelerity.conf"

            install -d -o ecuser /run/shared
            cd /run/shared
            as_ecuser env HOME=/nowhere sh -c 'git init && git remote add origin https://localhost/config/default'
            fails "$bin/eccfg" check
            "$bin/eccfg" status 2>&1 | grep 'its .git belongs to ecuser'
            cd "$etc/conf/global"
            "$bin/eccfg" status | grep ecelerity.conf"#,
        );
    }

    #[test]
    fn password_goes_only_to_servers_that_root_has_verified() {
        assert_no_escalation(
            r#"
            cd /
            "$sbin/ecconfigd" --root /srv/real --listen 127.0.0.1:2999 2>/dev/null & server=$!
            as_ecuser "$sbin/ecconfigd" --listen 127.0.0.1:2027 2>/dev/null &
            real=/srv/real/var/ecconfigd
            until "$sbin/ecconfigd" ping && "$sbin/ecconfigd" --root /srv/real ping --listen 127.0.0.1:2999; do sleep 0.1; done
            key_of() {
                echo "sha256//$(openssl x509 -noout -pubkey -in "$1/apache/server.crt" |
                    openssl pkey -pubin -outform der | openssl dgst -sha256 -binary | base64)"
            }
            ECCFG_PASSWORD=$(sed -n 's/^admin //p' $real/initial-passwords)
            export ECCFG_PASSWORD ECCFG_USERNAME=admin
            "$bin/eccfg" bootstrap --node-name mta1 --fingerprint "$(key_of $real)" 127.0.0.1:2999
            test "$(stat -c %U:%a /etc/eccfg /etc/eccfg/trust | xargs)" = 'root:755 root:644'
            as other "$bin/eccfg" account list

            untrusted() { # COMMAND…
                code=0 && "$@" </dev/null || code=$?
                test $code = 5
            }
            is_not_sent() {
                untrusted "$bin/eccfg" account list
                untrusted as other "$bin/eccfg" account list
                untrusted as other env HOME=/nowhere "$bin/eccfg" --server localhost account list
                untrusted "$bin/eccfg" trust localhost
                untrusted "$bin/eccfg" relocate localhost
            }
            plant() { # FILE
                as_ecuser tee -a "$1" >/dev/null
            }
            impostor="$(key_of /var/ecconfigd) localhost:2027"
            echo repo=local | plant "$etc/cluster.boot"
            is_not_sent
            echo "$impostor" | plant "$etc/.eccfg/trust"
            is_not_sent
            cat /var/ecconfigd/apache/server.crt | plant "$etc/.eccfg/ca.pem"
            is_not_sent

            # With a copy of the real certificate, ecuser's host poses as a member that lists the impostor.
            rm "$etc/.eccfg/ca.pem"
            sed -i s/^repo=local/\&,auto/ "$etc/cluster.boot"
            kill $server && wait $server
            echo "{\"members\": [{\"key\": \"${impostor% *}\", \"address\": \"localhost:2027\"},
                {\"key\": \"$(key_of $real)\", \"address\": \"127.0.0.1:2999\"}]}" | plant /var/ecconfigd/cluster-members
            cat $real/apache/server.crt >/var/ecconfigd/apache/server.crt
            is_not_sent"#,
        );
    }

    #[test]
    fn state_saved_by_root_belongs_to_ecuser() {
        assert_no_escalation(
            r#"
            umask 077
            "$bin/eccfg" store-password <<<'a long test password'
            test "$(cd "$etc/.eccfg" && stat -c %U:%a . password | xargs)" = 'ecuser:755 ecuser:600'"#,
        );
    }

    #[test]
    fn ecuser_cannot_create_or_replace_the_environment_file() {
        assert_no_escalation(
            r#"
            chown root:root "$etc" && chmod 00755 "$etc"
            (umask 077 && fails "$bin/eccfg" status)
            fails "$bin/eccfg" --wc "$etc" status
            as_ecuser touch "$etc/own"
            fails as_ecuser sh -c "echo id >$etc/environment"
            fails as_ecuser mv "$etc/own" "$etc/environment"
            test "$(stat -c %U:%a:%s "$etc/environment")" = root:644:0
            rm "$etc/environment"
            as_ecuser touch "$etc/environment"
            "$bin/eccfg" status 2>&1 | grep 'users other than root can change'"#,
        );
    }

    #[test]
    fn foreign_and_hard_linked_files_are_not_chowned() {
        assert_no_escalation(
            r#"
            mkdir "$etc/conf" /srv/shared
            chown ecuser "$etc/conf"
            secret "$etc/conf/others" S3CRET && chown other "$etc/conf/others"
            secret "$etc/theirs" S3CRET && ln "$etc/theirs" "$etc/conf/second"
            secret "$etc/conf/roots" 'left by root'
            mkdir -p "$etc/conf/directory/deep"
            as_ecuser ln -s /srv/shared "$etc/conf/link"
            fails "$bin/eccfg" status
            cd "$etc/conf"
            test "$(stat -c %U others second roots directory/deep /srv/shared | xargs)" = \
                'other root ecuser ecuser root'"#,
        );
    }

    #[test]
    fn neither_a_link_nor_an_option_gives_another_directory_away() {
        assert_no_escalation(
            r#"
            mkdir /srv/private
            secret /srv/private/key S3CRET
            fails "$bin/eccfg" --wc /srv/private status
            # ecuser can make its own link pass for this one, by swapping it in after the check.
            ln -s /srv/private "$etc/conf"
            fails "$bin/eccfg" status
            test "$(stat -c %U /srv/private /srv/private/key "$etc/conf" | xargs)" = 'root root root'"#,
        );
    }

    #[test]
    fn mounts_in_the_working_copy_are_not_chowned() {
        assert_no_escalation(
            r#"
            mkdir -p "$etc/conf/volume" /srv/volume/directory
            secret /srv/volume/directory/key S3CRET
            secret "$etc/conf/file" 'left by root' && touch "$etc/conf/mounted"
            secret /srv/file S3CRET
            mount --bind /srv/volume "$etc/conf/volume"
            mount --bind /srv/file "$etc/conf/mounted"
            fails "$bin/eccfg" status
            cd "$etc/conf"
            test "$(stat -c %U file volume volume/directory volume/directory/key mounted | xargs)" = \
                'ecuser root root root root'"#,
        );
    }

    #[test]
    fn files_named_on_the_command_line_are_read_as_root() {
        let printed = assert_no_escalation(
            r#"
            secret /srv/password 'a word'
            secret /srv/ca 'no certificate'
            fails "$bin/eccfg" --password-file /srv/password trust --ca-file /srv/ca mgr"#,
        );
        let Some(printed) = printed else { return };
        assert!(
            printed.contains("/srv/ca") && printed.contains("no PEM certificate found"),
            "{printed}"
        );
    }
}

mod init_script {
    use super::*;

    const SETUP: &str = r#"
        install -d -o ecuser -g ecuser /var/log/ecelerity
        log=/var/log/ecelerity/ecconfigd.log
        init() {
            sh "$init_script" "$@"
        }
    "#;

    #[test]
    fn runs_as_ecuser_without_a_terminal_or_core_dumps() {
        assert_no_escalation(&format!(
            r#"{SETUP}
            echo "EXTRA_ARGS='--log-level 5'
                cut -d ' ' -f 7 /proc/self/stat >>/var/log/ecelerity/terminals" >"$etc/environment"
            script --quiet --return --command "sh '$init_script' start" /dev/null
            test "$(sort -u /var/log/ecelerity/terminals)" = 0
            pid=$(cat /run/ecconfigd.pid)
            grep -q '^Uid:.977' "/proc/$pid/status"
            grep -q '^Max core file size *0 *0 ' "/proc/$pid/limits"
            init reload
            for arguments in --no-such-option '--log-level 9' '--witness --read-replica' "'"; do
                EXTRA_ARGS=$arguments fails init restart
            done
            echo ECCONFIGD_ARGS=--no-such-option >"$etc/environment"
            fails init restart
            test -e "/proc/$pid/exe"
            : >"$etc/environment"
            EXTRA_ARGS=--witness init restart
            fails test -e "/proc/$pid/exe"
            init status
            init stop
            fails init status"#
        ));
    }

    #[test]
    fn runs_as_the_servers_own_user() {
        assert_no_escalation(&format!(
            r#"{SETUP}
            chown other: /var/ecconfigd
            "$bin/create_ssl_cert" ecconfigd mgr.example /var/ecconfigd/apache
            init start
            grep -q '^Uid:.978' "/proc/$(cat /run/ecconfigd.pid)/status"
            init stop
            test -z "$(find /var/ecconfigd /var/log/ecconfigd/ ! -user other)""#
        ));
    }

    #[test]
    fn does_not_read_the_environment_or_log_as_root() {
        let printed = assert_no_escalation(&format!(
            r#"{SETUP}
            secret /srv/secret "TRY='S3CRET'; EXTRA_ARGS='--S3CRET'"
            as_ecuser ln -s /srv/secret "$etc/environment"
            as_ecuser ln -s /srv/secret "$log"
            fails init start
            fails init wait
            test "$(stat -c %U:%a /srv/secret)" = root:600
            rm "$etc/environment"
            as_ecuser rm "$log"
            echo "TRY='$(printf '\033[2J')'" >"$etc/environment"
            fails init wait"#
        ));
        let Some(printed) = printed else { return };
        assert!(
            printed.contains("ecuser cannot read it\nhint: to fix this, run `chmod a+r"),
            "{printed}"
        );
        assert!(!printed.contains('\u{1b}'), "{printed:?}");
    }

    #[test]
    fn signals_only_ecusers_processes() {
        assert_no_escalation(&format!(
            r#"{SETUP}
            "$sbin/ecconfigd" --root /srv/root --listen 127.0.0.1:2999 2>/dev/null & roots=$!
            until [ "$(readlink "/proc/$roots/exe")" = "$sbin/ecconfigd" ]; do sleep 0.1; done
            for text in "$roots" "$roots 1" ../proc/$roots -1; do
                echo "$text" >/run/ecconfigd.pid
                timeout 2 sh "$init_script" stop || true
                kill -0 "$roots"
            done
            kill "$roots""#
        ));
    }
}

mod any_umask {
    use super::*;

    /// Runs a server and a node on one host, so that the modes of their files can be checked.
    const SERVER_AND_NODE: &str = r#"
        find_written() {
            find /var/ecconfigd "$etc" ! -type l -perm "$1" ! -path "$etc"
        }
        "$sbin/ecconfigd" --listen 127.0.0.1:2027 2>/srv/log & server=$!
        until "$sbin/ecconfigd" ping 2>/dev/null; do
            kill -0 $server && sleep 0.1 || { cat /srv/log; exit 1; }
        done
        password() {
            sed -n "s/^$1 //p" /var/ecconfigd/initial-passwords
        }
        password ecuser | "$bin/eccfg" store-password
        password admin >/srv/password
        "$bin/eccfg" --username admin --password-file /srv/password bootstrap
        "$bin/eccfg" pull --auto
        echo '# changed' >>"$etc/conf/default/common.conf"
        "$bin/eccfg" --username admin --password-file /srv/password commit --message Why
        test "$(git -c safe.directory='*' -C "$etc/conf" log --format=%s | head -n 1)" = Why
    "#;

    #[test]
    fn no_program_creates_world_writable_files() {
        assert_no_escalation(&format!(
            r#"umask 0
            {SERVER_AND_NODE}
            test -z "$(find_written /002)"
            test -z "$(find "$etc/.eccfg/password" /var/ecconfigd/{{accounts,initial-passwords}} -perm /077)"
            grep -q '^Max core file size *0 *0 ' "/proc/$server/limits""#
        ));
    }

    /// With `fs.protected_regular`, root can edit only its own files in `etc`.
    #[test]
    fn cluster_boot_belongs_to_root() {
        assert_no_escalation(&format!(
            r#"umask 077
            {SERVER_AND_NODE}
            boot=$etc/cluster.boot
            rm -r "$boot" "$etc/conf" "$etc/.eccfg/conf"
            fails "$bin/eccfg" bootstrap 127.0.0.1:1
            test ! -e "$boot"
            "$bin/eccfg" --username admin --password-file /srv/password bootstrap --node-name mta1
            test "$(stat -c %U:%G:%a "$boot")" = root:ecuser:664
            echo repo=localhost:2027 >>"$boot"
            chown ecuser "$boot" && chmod 6755 "$boot"
            "$bin/eccfg" relocate localhost
            test "$(stat -c %U:%G:%a "$boot")" = root:ecuser:664
            printf '%s\n' cluster_name=default node_name=mta1 repo=auto | cmp - "$boot"
            secret "$etc/secret" S3CRET && ln -f "$etc/secret" "$boot"
            fails "$bin/eccfg" pull --auto
            test "$(stat -c %U:%G:%a "$boot")" = root:root:600"#
        ));
    }

    #[test]
    fn restrictive_umask_is_respected() {
        assert_no_escalation(&format!(
            r#"umask 077
            {SERVER_AND_NODE}
            test -z "$(find "$etc/conf" -perm /077)""#
        ));
    }
}

#[test]
fn no_unit_takes_its_environment_from_ecuser() {
    let units = Path::new(env!("CARGO_MANIFEST_DIR")).join("systemd");
    for entry in std::fs::read_dir(units).unwrap() {
        let path = entry.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let (key, value) = line.split_once('=').unwrap_or((line, ""));
            let is_ecusers = ["/opt/msys/ecelerity/etc", "/var/ecconfigd", "/var/log"]
                .iter()
                .any(|place| value.contains(place));
            let is_root = key.starts_with("Exec") && value.trim_start_matches('-').starts_with('+');
            let read_by_root = ["EnvironmentFile", "LoadCredential", "WorkingDirectory"];
            assert!(!(read_by_root.contains(&key) && is_ecusers), "{}: {line}", path.display());
            assert!(!is_root, "{}: {line}", path.display());
        }
        if path.extension().is_some_and(|extension| extension == "service") {
            assert!(text.contains("\nLimitCORE=0\n"), "{}", path.display());
        }
    }
}
