//! The SMTP probe, against a mail server whose behavior is the content of the file that it last loaded.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io, thread};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::fixture::machine::{HealthyPeer, Machine};
use crate::fixture::watch::Watch;
use crate::fixture::{Clone, Server, eventually, reserve_port, text};

struct Site {
    server: Server,
    clone: Clone,
    node: Machine,
    endpoint: SocketAddr,
    /// Whether connections are closed without a greeting, as by a mail server that is starting.
    is_closed: Arc<AtomicBool>,
}

impl Site {
    /// `settings` are in effect, and `a.conf` has the replies `250 550`: to `in@example.com` and to other recipients.
    /// Any text after them is advertised as an extension. With `OPEN`, the mail server relays. With `LOST`, only
    /// 127.0.0.1 can send to example.com.
    fn new(settings: &str) -> Self {
        let server = Server::start();
        let clone = server.git().clone_of("default");
        clone.push_file("a.conf", "250 550");
        server.git().clone_of("global").push_file("ecconfigd.conf", settings);
        let node = Machine::named(&server, "mta1");
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let loaded = node.etc("loaded");
        fs::write(&loaded, "250 550").unwrap();
        let endpoint = listener.local_addr().unwrap();
        let is_closed = Arc::new(AtomicBool::new(false));
        let refuses = is_closed.clone();
        let serve = move |stream: io::Result<_>| -> io::Result<()> {
            if refuses.load(Ordering::SeqCst) {
                return Ok(());
            }
            let mut stream: std::net::TcpStream = stream?;
            let replies = fs::read(&loaded)?;
            let is_outside = stream.peer_addr()?.ip() != endpoint.ip();
            stream.write_all(b"220\r\n")?;
            for line in BufReader::new(stream.try_clone()?).lines() {
                let code = match line? {
                    line if line.contains("<in@") && is_outside && replies.ends_with(b"LOST") => {
                        b"454 No relaying"
                    }
                    line if line == "RCPT TO:<in@example.com>" => &replies[..3],
                    line if line.contains("<eccfg-probe@") => {
                        if replies.ends_with(b"OPEN") {
                            &b"250"[..]
                        } else {
                            b"554 No relaying"
                        }
                    }
                    line if line.starts_with("RCPT") => &replies[4..7],
                    line if line.starts_with("EHLO") => &[b"250-hi\r\n250", &replies[7..]].concat(),
                    _ => b"250",
                };
                stream.write_all(&[code, b"\r\n"].concat())?;
            }
            Ok(())
        };
        thread::spawn(move || listener.incoming().for_each(|stream| _ = serve(stream)));
        Self { server, clone, node, endpoint, is_closed }
    }

    fn eccfg(&self, arguments: &[&str]) -> Command {
        let file = self.node.conf.join("a.conf");
        let loaded = self.node.etc("loaded");
        let reload = format!("cp {0} {1}.new && mv {1}.new {1}", file.display(), loaded.display());
        let mut command = self.node.eccfg(arguments);
        command.env("ECCFG_RELOAD", reload).env("ECCFG_PROBE", self.endpoint.to_string());
        command
    }

    fn loaded(&self) -> String {
        fs::read_to_string(self.node.etc("loaded")).unwrap()
    }
}

const PROBE: &str = r#"probe { accept = ( "in@example.com" ) reject = ( "out@example.net" ) }"#;

#[test]
fn open_relay_is_reverted_unless_the_check_is_removed() {
    let site = Site::new(PROBE);
    let _peer = HealthyPeer::of(&site.server);
    assert!(site.eccfg(&["pull"]).output().unwrap().status.success());
    site.clone.push_file("a.conf", "250 250");
    let output = site.eccfg(&["pull"]).output().unwrap();
    let printed = text(&output);
    assert_eq!(output.status.code(), Some(9), "{printed}");
    assert!(printed.contains("revision 3 failed its SMTP probe on this node"), "{printed}");
    assert_eq!(site.loaded(), "250 550");
    assert!(
        site.node.node_details().contains("out@example.net was accepted, but must be rejected")
    );

    site.server.git().clone_of("global").push_file("ecconfigd.conf", "probe { }");
    assert!(site.eccfg(&["pull", "--retry"]).output().unwrap().status.success());
    assert_eq!(site.loaded(), "250 250");
}

#[test]
fn open_relay_is_reverted_without_a_stanza() {
    let site = Site::new("");
    let _peer = HealthyPeer::of(&site.server);
    assert!(site.update("250 551", &[]).0);
    assert!(!text(&site.eccfg(&["doctor"]).output().unwrap()).contains("relay"));
    let (is_kept, printed) = site.update("250 551 OPEN", &[]);
    assert!(!is_kept && printed.contains("open relay"), "{printed}");
}

#[test]
fn accepted_change_passes_the_probe_that_has_stopped_it() {
    let site = Site::new("rollout { bake = 0 }");
    assert!(site.update("250 551", &[]).0);
    assert!(!site.update("250 551 OPEN", &[]).0);
    let hint = "run `eccfg rollout retry --accept --subcluster default`";
    assert!(site.node.ok("rollout").contains(hint));

    site.node.ok("rollout retry --accept");
    assert!(site.eccfg(&["pull"]).output().unwrap().status.success());
    assert_eq!(site.loaded(), "250 551 OPEN");
    assert!(site.node.ok("audit").contains("accepting its effect on mail"));
}

#[test]
fn undo_to_files_that_have_never_run_must_not_open_a_relay() {
    let site = Site::new("");
    let _peer = HealthyPeer::of(&site.server);
    site.clone.push_file("b.conf", "to be undone");
    assert!(site.update("250 551", &[]).0);
    site.clone.push_file("a.conf", "250 551 OPEN");

    let printed = text(&site.eccfg(&["undo", "--yes", "3"]).output().unwrap())
        + &text(&site.eccfg(&["pull"]).output().unwrap());

    assert!(printed.contains("open relay") && site.loaded() != "250 551 OPEN", "{printed}");
}

#[test]
fn interrupted_trial_is_no_baseline_for_the_next_release() {
    let site = Site::new("");
    let _peer = HealthyPeer::of(&site.server);
    assert!(site.update("250 551", &[]).0);
    let reload =
        format!("printf '250 551 OPEN' >{}; kill -9 $PPID", site.node.etc("loaded").display());
    assert!(site.update("250 551 OPEN", &[("ECCFG_RELOAD", &reload)]).0);

    let (is_kept, printed) = site.update("250 552 OPEN", &[]);

    assert!(!is_kept && printed.contains("open relay"), "{printed}");
}

#[test]
fn lost_domain_is_reverted_although_the_default_source_may_relay() {
    let site = Site::new(r#"probe { accept = ( "in@example.com" ) }"#);
    let _peer = HealthyPeer::of(&site.server);
    assert!(site.update("250 551", &[]).0);
    let (is_kept, printed) = site.update("250 551 LOST", &[]);
    assert!(
        !is_kept && printed.contains("in@example.com was not accepted from outside: 454"),
        "{printed}"
    );
}

#[test]
fn node_that_is_trusted_from_its_first_release_is_not_failing_and_doctor_lists_the_gap() {
    let site = Site::new("probe { }");
    let _peer = HealthyPeer::of(&site.server);
    for replies in ["250 550 OPEN", "250 551 OPEN"] {
        let (is_kept, printed) = site.update(replies, &[]);
        assert!(is_kept && !printed.contains("probe"), "{printed}");
    }
    assert!(!site.node.node_details().contains("SMTP probe"));
    let printed = text(&site.eccfg(&["doctor"]).output().unwrap());
    assert!(
        printed.contains("passed   probe:") && printed.contains("off      relay:"),
        "{printed}"
    );
}

#[test]
fn doctor_does_not_mention_momentum_on_a_node_without_it() {
    let site = Site::new("");
    for reload in ["true", ""] {
        let printed = text(&site.eccfg(&["doctor"]).env("ECCFG_RELOAD", reload).output().unwrap());
        for word in ["console", "cluster.boot", "validate_config", "stats", "ecelerity.conf"] {
            assert!(!printed.contains(word), "{word}: {printed}");
        }
    }
}

#[test]
fn check_that_failed_before_is_only_reported_until_it_passes() {
    let site = Site::new(r#"probe { accept = ( "other@example.com" ) }"#);
    site.clone.push_file("a.conf", "250 554");
    let output = site.eccfg(&["pull"]).output().unwrap();
    assert!(
        output.status.success() && text(&output).contains("already failed"),
        "{}",
        text(&output)
    );
    assert!(site.node.ok("nodes").contains("SMTP probe: "));
    site.clone.push_file("a.conf", "250 250");
    assert!(site.eccfg(&["pull"]).output().unwrap().status.success());
    assert!(!site.node.ok("nodes").contains("SMTP probe: "));
}

#[test]
fn listener_in_the_files_that_has_never_worked_is_only_reported() {
    let site = Site::new("");
    let [closed, disabled, http] = [(); 3].map(|()| reserve_port());
    let listeners = format!(
        "ESMTP_Listener {{ Listen \":{}\" {{ }} Listen \"127.0.0.1:{closed}\" {{ }} \
         Listen \"127.0.0.1:{disabled}\" {{ Enable = false }} }}\n\
         HTTP_Listener {{ Listen \"127.0.0.1:{http}\" {{ }} }}\n",
        site.endpoint.port()
    );
    site.clone.push_file("mta1/ecelerity.conf", listeners);
    assert!(site.eccfg(&["pull"]).env_remove("ECCFG_PROBE").output().unwrap().status.success());
    let details = site.node.node_details();
    let expected = format!(" 127.0.0.1:{closed}: no SMTP service: connection refused\n");
    assert!(details.contains(&expected), "{details}");
    assert!(!details.contains("; "), "{details}");
}

impl Site {
    /// Pushes `a.conf`, and pulls it with additional variables. Returns whether the node has kept it, and the output.
    fn update(&self, content: &str, variables: &[(&str, &str)]) -> (bool, String) {
        self.clone.push_file("a.conf", content);
        let output = self.eccfg(&["pull"]).envs(variables.iter().copied()).output().unwrap();
        (self.loaded() == content, text(&output))
    }
}

#[test]
fn empty_stanza_reverts_a_lost_extension_unless_the_configuration_drops_it() {
    let site = Site::new("probe { }");
    let _peer = HealthyPeer::of(&site.server);
    assert!(site.update("250 550 AUTH PLAIN", &[]).0);

    let still_enabled = format!("echo {} auth", site.endpoint);
    let (is_kept, printed) = site.update("250 550 SIZE", &[("ECCFG_LISTENERS", &still_enabled)]);
    assert!(!is_kept && printed.contains("AUTH failed: not advertised"), "{printed}");

    let loaded = site.node.etc("loaded");
    let as_loaded =
        format!("echo {} $(grep -o AUTH {} | tr A-Z a-z)", site.endpoint, loaded.display());
    let (is_kept, printed) = site.update("250 550 DSN", &[("ECCFG_LISTENERS", &as_loaded)]);
    assert!(is_kept, "{printed}");
}

#[test]
fn with_reverts_turned_off_a_lost_extension_is_only_reported() {
    let site = Site::new("probe { revert = no }");
    assert!(site.update("250 550 AUTH PLAIN", &[]).0);
    assert!(!site.node.node_details().contains("SMTP probe"));
    assert!(site.update("250 550", &[]).0);
    assert!(site.node.node_details().contains("AUTH failed: not advertised"));
}

#[test]
fn probe_command_reverts_only_if_it_passed_before() {
    let site = Site::new("probe { }");
    let _peer = HealthyPeer::of(&site.server);
    let command = format!("grep -q 551 {} || ! echo unsigned", site.node.etc("loaded").display());
    let variables = [("ECCFG_PROBE_COMMAND", command.as_str())];
    assert!(site.update("250 552", &variables).0);
    assert!(
        site.node.node_details().contains("ECCFG_PROBE_COMMAND exited with status 1: unsigned")
    );
    assert!(site.update("250 551", &variables).0);
    let (is_kept, printed) = site.update("250 553", &variables);
    assert!(
        !is_kept && printed.contains("failed its SMTP probe") && printed.contains("unsigned"),
        "{printed}"
    );
}

#[test]
fn node_reports_that_it_ignores_the_stanza() {
    let site = Site::new(PROBE);
    assert!(site.update("550 250", &[("ECCFG_PROBE", "off")]).0);
    assert!(site.node.node_details().contains("ECCFG_PROBE=off disables the probe stanza"));
}

#[test]
fn node_without_a_probe_is_not_listed_unless_the_site_has_asked_for_checks() {
    let site = Site::new("");
    for (replies, probe) in [("250 551", "off"), ("250 552", "")] {
        let variables = [("ECCFG_PROBE", probe), ("ECCFG_LISTENERS", "true")];
        assert!(site.update(replies, &variables).0);
        assert!(!site.node.node_details().contains("SMTP probe"));
    }
}

#[test]
fn change_that_passes_while_the_probe_only_reports_is_the_baseline_of_the_next() {
    let site = Site::new("");
    let _peer = HealthyPeer::of(&site.server);
    let global = site.server.git().clone_of("global");
    assert!(site.update("250 550 AUTH PLAIN", &[]).0);
    assert!(!site.update("250 550 OPEN", &[]).0);

    global.push_file("ecconfigd.conf", "probe { revert = no }");
    assert!(site.eccfg(&["pull", "--retry"]).output().unwrap().status.success());
    assert_eq!(site.loaded(), "250 550 OPEN");

    global.push_file("ecconfigd.conf", "probe { revert = yes }");
    let (is_kept, printed) = site.update("250 551 OPEN", &[]);
    assert!(is_kept, "{printed}");
    assert!(site.update("250 551 SIZE", &[]).0);
    assert!(!site.update("250 552 OPEN", &[]).0, "the relay was closed again");
}

#[test]
fn ports_may_stay_closed_for_the_confirm_time_after_the_trial() {
    let site = Site::new("nodes { confirm = 8 } rollout { waves = ( \"50%\" ) bake = 600 }");
    site.eccfg(&["pull", "--auto"]).output().unwrap();
    let _watch = Watch::of(&site.node, &mut site.eccfg(&["watch"]));
    site.clone.push_file("a.conf", "251 550");
    let is_healthy = || {
        let nodes = site.server.curl("/nodes?subcluster=default").send().json();
        nodes[0]["loaded"] == 3 && nodes[0]["health"] == "healthy"
    };
    eventually("the trial passes", is_healthy);

    // The health check passes throughout.
    site.is_closed.store(true, Ordering::SeqCst);
    eventually("the probe fails", || !is_healthy());
    assert_eq!(site.loaded(), "251 550");
    site.is_closed.store(false, Ordering::SeqCst);
    eventually("the mail server is back with the change", is_healthy);

    site.is_closed.store(true, Ordering::SeqCst);
    eventually("the node reverts", || site.loaded() == "250 550");
}

#[test]
fn closed_port_fails_a_trial_at_once_unless_the_mail_server_is_starting() {
    for (health, is_kept) in [("true", false), ("mkdir $started && exit 1; true", true)] {
        let site = Site::new("");
        let _peer = HealthyPeer::of(&site.server);
        assert!(site.update("250 551", &[]).0);
        site.clone.push_file("a.conf", "250 552");
        let [loaded, started, go] = ["loaded", "started", "go"].map(|name| site.node.etc(name));
        let health = format!(
            "started={}; grep -q 551 {} || {{ {health}; }}",
            started.display(),
            loaded.display()
        );
        // The reload waits until the port is closed.
        let file = site.node.conf.join("a.conf");
        let go_path = go.display();
        let reload = format!(
            "cp {} {} && until [ -e {go_path} ]; do sleep 0.05; done",
            file.display(),
            loaded.display()
        );
        let mut pull = site.eccfg(&["pull"]);
        pull.env("ECCFG_HEALTH", health).env("ECCFG_RELOAD", reload);
        let mut pull = Watch::of(&site.node, &mut pull);
        eventually("the reload begins", || site.loaded() == "250 552");
        site.is_closed.store(true, Ordering::SeqCst);
        fs::write(&go, "").unwrap();

        eventually("the probe has failed", || started.exists() || site.loaded() == "250 551");
        site.is_closed.store(false, Ordering::SeqCst);

        assert_eq!(pull.child.wait().unwrap().success(), is_kept);
        assert_eq!(site.loaded() == "250 552", is_kept);
    }
}

#[test]
fn edit_that_the_health_check_prints_is_drift_until_it_is_gone() {
    let site = Site::new("");
    site.update("250 551", &[("ECCFG_HEALTH", "echo drift: /etc/a.cf")]);
    let details = site.node.node_details();
    assert!(details.contains(" drift\n") && details.contains("/etc/a.cf"), "{details}");
    site.update("250 552", &[("ECCFG_HEALTH", "true")]);
    assert!(!site.node.node_details().contains("/etc/a.cf"));
}

#[test]
fn later_breakage_is_reverted_by_a_new_agent_without_a_server() {
    let mut site = Site::new(&format!("{PROBE}\nrollout {{ waves = ( \"50%\" ) bake = 600 }}"));
    let pull = || site.eccfg(&["pull", "--auto"]).output().unwrap();
    pull();
    site.clone.push_file("a.conf", "251 550");
    eventually("the wave reaches the node", || {
        pull().status.success() && site.loaded() == "251 550"
    });
    assert!(site.server.stop().success());
    fs::write(site.node.etc("loaded"), "554 550").unwrap();

    site.eccfg(&["pull", "--auto"]).env("ECCFG_PROBE", "off").output().unwrap();
    assert_eq!(site.loaded(), "554 550", "ECCFG_PROBE applies without an update");

    let mut watch = site.eccfg(&["watch"]).spawn().unwrap();
    eventually("the node reverts", || site.loaded() == "250 550");
    kill(Pid::from_raw(watch.id() as i32), Signal::SIGTERM).unwrap();
    watch.wait().unwrap();
    assert_eq!(site.node.read("a.conf"), "250 550");
}

/// An `ECCFG_LISTENERS` command whose listener is public unless the loaded file contains `LOCAL`.
fn listeners_command(site: &Site) -> String {
    let port = site.endpoint.port();
    let file = site.node.etc("loaded");
    format!("grep -q LOCAL '{}' && echo 127.0.0.1:{port} || echo 0.0.0.0:{port}", file.display())
}

#[test]
fn change_that_leaves_only_loopback_listeners_is_reverted_even_after_an_undo() {
    let site = Site::new("probe { }");
    let _peer = HealthyPeer::of(&site.server);
    let listeners = listeners_command(&site);
    let variables = [("ECCFG_LISTENERS", listeners.as_str())];
    assert!(site.update("250 550 SIZE", &variables).0);
    site.clone.push_file("a.conf", "250 550");

    let (is_kept, printed) = site.update("250 550 LOCAL", &variables);

    assert!(!is_kept && printed.contains("only on loopback addresses"), "{printed}");
}

#[test]
fn retry_on_a_new_node_and_undo_of_an_exposure_may_close_a_port() {
    let site = Site::new("probe { }");
    let _peer = HealthyPeer::of(&site.server);
    let listeners = listeners_command(&site);
    let variables = [("ECCFG_LISTENERS", listeners.as_str())];
    let assert_closes = |arguments: &[&str]| {
        let output = site.eccfg(arguments).envs(variables).output().unwrap();
        assert_eq!(site.loaded(), "250 550 LOCAL", "{}", text(&output));
    };
    site.clone.push_file("a.conf", "250 550 LOCAL");
    assert_closes(&["pull", "--retry"]);

    assert!(site.update("250 550 SIZE", &variables).0);
    site.clone.push_file("b.conf", "");
    assert_closes(&["undo", "--yes", "4"]);

    // The line that has opened the port changes again before the undo.
    assert!(site.clone.git(&["pull"]).status.success());
    for content in ["250 550 SIZE", "250 550 DSN"] {
        site.clone.push_file("a.conf", content);
        // The undo is still baking, so the commit would wait.
        let revision = site.clone.git(&["rev-list", "--count", "HEAD"]).stdout;
        let revision = str::from_utf8(&revision).unwrap().trim();
        assert!(site.eccfg(&["rollout", "promote", revision]).output().unwrap().status.success());
        site.eccfg(&["pull"]).envs(variables).output().unwrap();
        assert_eq!(site.loaded(), content);
    }
    assert_closes(&["rollback", "--yes", "6"]);
}

#[test]
fn unrelated_undo_does_not_let_a_change_close_a_port_that_was_once_private() {
    let site = Site::new("probe { }");
    let _peer = HealthyPeer::of(&site.server);
    let listeners = listeners_command(&site);
    let variables = [("ECCFG_LISTENERS", listeners.as_str())];
    site.clone.push_file("a.conf", "250 550 LOCAL");
    site.clone.push_file("b.conf", "old");
    site.eccfg(&["pull", "--retry"]).envs(variables).output().unwrap();
    assert_eq!(site.loaded(), "250 550 LOCAL");
    site.clone.push_file("b.conf", "arrives with the opening");
    assert!(site.update("250 550", &variables).0);
    assert!(site.update("250 550 SIZE", &variables).0);
    site.clone.push_file("a.conf", "250 550");
    site.clone.push_file("b.conf", "old");

    let (is_kept, printed) = site.update("250 554 LOCAL", &variables);

    assert!(!is_kept && printed.contains("only on loopback addresses"), "{printed}");
}

#[test]
fn change_that_arrives_while_the_mail_server_is_down_is_probed_once_it_is_up() {
    for (replies, kept) in [("554 550", "250 550"), ("250 551", "250 551")] {
        let site = Site::new(&format!("{PROBE}\nnodes {{ confirm = 1 }}\nrollout {{ bake = 0 }}"));
        let _peer = HealthyPeer::of(&site.server);
        assert!(site.eccfg(&["pull"]).output().unwrap().status.success());
        site.update(replies, &[("ECCFG_HEALTH", "false"), ("ECCFG_RELOAD", "false")]);
        // A person starts the mail server.
        fs::write(site.node.etc("loaded"), site.node.read("a.conf")).unwrap();
        assert_eq!(site.loaded(), replies);

        let printed = text(&site.eccfg(&["pull"]).output().unwrap());

        assert_eq!(site.loaded(), kept, "{printed}");
    }
}

#[test]
fn abort_returns_to_a_stable_release_that_passes_fewer_checks() {
    let site = Site::new(
        r#"probe { accept = ( "new@example.com" ) } rollout { waves = ( "50%" ) bake = 600 }"#,
    );
    let restart = format!(
        "cp {} {}",
        site.node.conf.join("a.conf").display(),
        site.node.etc("loaded").display()
    );
    let pull = || site.eccfg(&["pull", "--auto"]).env("ECCFG_RESTART", &restart).output().unwrap();
    pull();
    let main_file = site.node.read("default/ecelerity.conf");
    site.clone.push_file("default/ecelerity.conf", main_file.replace("/var/spool", "/srv/spool"));
    site.clone.push_file("a.conf", "250 250");
    eventually("the wave reaches the node", || {
        pull().status.success() && site.loaded() == "250 250"
    });
    // The release before the aborted one is then a candidate too.
    site.clone.push_file("a.conf", "250 250 SIZE");
    eventually("the next candidate reaches the node", || {
        pull().status.success() && site.loaded() == "250 250 SIZE"
    });

    assert!(site.node.run("rollout abort").status.success());
    let printed = text(&pull());

    assert_eq!(site.loaded(), "250 550", "{printed}");
}
