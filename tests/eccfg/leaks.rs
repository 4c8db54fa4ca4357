//! Secrets, private keys and passwords stay out of everything that the server stores, shows or sends.

use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::thread;

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use parking_lot::Mutex;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::fixture::machine::Machine;
use crate::fixture::{Options, Report, Server, eventually, run_with_input, succeeds, text};

const MARKER: &str = "Hidden0marker0in0a0secret";
/// Takes the same paths as the marker, but is not confidential. It proves that the searches work.
const CONTROL: &str = "Public0marker0in0a0file";

/// A receiver of notifications, and everything that it has received.
struct Inbox {
    port: u16,
    received: Arc<Mutex<String>>,
}

impl Inbox {
    fn start(serve: impl Fn(TcpStream) -> io::Result<String> + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let inbox = Self { port: listener.local_addr().unwrap().port(), received: Arc::default() };
        let received = inbox.received.clone();
        thread::spawn(move || {
            for text in listener.incoming().filter_map(|stream| stream.and_then(&serve).ok()) {
                received.lock().push_str(&text);
            }
        });
        inbox
    }

    fn for_mail() -> Self {
        Self::start(|mut stream| {
            stream.write_all(b"220 test\r\n")?;
            let mut mail = String::new();
            let mut is_in_data = false;
            for line in BufReader::new(stream.try_clone()?).lines() {
                match (is_in_data, &*line?) {
                    (false, "DATA") => is_in_data = stream.write_all(b"354 test\r\n").is_ok(),
                    (false, _) => stream.write_all(b"250 test\r\n")?,
                    (true, ".") => break,
                    (true, line) => mail.extend([line, "\n"]),
                }
            }
            stream.write_all(b"250 test\r\n")?;
            // Joins the lines that the quoted-printable encoding has split.
            Ok(mail.replace("=\n", ""))
        })
    }

    fn for_webhook(ca_file: &Path) -> Self {
        let pair = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        fs::write(ca_file, pair.cert.pem()).unwrap();
        let key = PrivateKeyDer::Pkcs8(pair.signing_key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(aws_lc_rs::default_provider().into());
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = Arc::new(config.with_single_cert(vec![pair.cert.der().clone()], key).unwrap());
        Self::start(move |stream| {
            let mut stream =
                StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream);
            let mut request = Vec::new();
            let mut buffer = [0; 4096];
            while !request.ends_with(b"}") {
                let length = stream.read(&mut buffer)?;
                request.extend(buffer.get(..length).filter(|_| length > 0).unwrap_or(b"}"));
            }
            stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n")?;
            Ok(String::from_utf8_lossy(&request).into_owned())
        })
    }

    fn wait_for(&self, text: &str) -> String {
        eventually(text, || self.received.lock().contains(text));
        self.received.lock().clone()
    }
}

/// Subscribes a mail and a webhook receiver to all events, and waits until commits to `default` are observed.
fn subscribe(server: &Server) -> [Inbox; 2] {
    let ca_file = server.root.join("receiver.crt");
    let [mail, webhook] = [Inbox::for_mail(), Inbox::for_webhook(&ca_file)];
    let settings = format!(
        "mail {{ to = ( \"postmaster@example.com\" ) server = \"127.0.0.1:{}\" }}\n\
         webhook {{ url = \"https://127.0.0.1:{}/\" ca_file = {ca_file:?} allow = ( \"127.0.0.1\" ) }}\n",
        mail.port, webhook.port
    );
    server.git().clone_of("global").push_file("ecconfigd.conf", settings);
    // A proposal is reported however early it is created, and only after the first revisions were observed.
    let clone = server.git().clone_of("default");
    clone.write("proposed", "text\n");
    clone.commit("Propose");
    succeeds(clone.git(&["push", "origin", "HEAD:refs/heads/proposals/first"]));
    mail.wait_for("Proposal first for default by admin is waiting for approval.");
    [mail, webhook]
}

/// Whether the text has the marker: as it is, in hexadecimal, or in Base64 at any alignment.
fn has(text: &str, marker: &str) -> bool {
    let hex: String = marker.bytes().map(|byte| format!("{byte:02x}")).collect();
    let base64 = (0..3).map(|skipped| BASE64_STANDARD_NO_PAD.encode(&marker[skipped..][..18]));
    base64.chain([hex.to_uppercase(), hex, marker.to_owned()]).any(|form| text.contains(&form))
}

/// The content of all files below a directory. Zeros are dropped, because the log is mostly preallocated space.
fn all_files(directory: &Path) -> String {
    let script = "find . -type f -exec cat {} + | tr -cd '[:print:]'";
    text(
        &std::process::Command::new("sh")
            .args(["-c", script])
            .current_dir(directory)
            .output()
            .unwrap(),
    )
}

fn pages(server: &Server, paths: &[String]) -> String {
    let page = |path: &String| {
        let reply = server.curl(&format!("/console/{path}")).send();
        assert_eq!(reply.status, 200, "{path}: {}", reply.text());
        reply.text()
    };
    paths.iter().map(page).collect()
}

fn file_pages(path: &str) -> Vec<String> {
    let pages = ["files", "blame", "compare", "history", "edit", "revision"];
    pages.map(|page| format!("{page}?s=default&path={path}")).into()
}

#[test]
fn marker_in_a_secret_is_found_nowhere_on_the_server() {
    let server = Server::with(Options { level: Some(7), ..Options::default() });
    let [mail, webhook] = subscribe(&server);
    let desk = Machine::named(&server, "mta1");
    let node = Machine::named(&server, "mta2");
    let add = |content: String| {
        let mut command = desk.eccfg(&["secret", "add", "--from", "-", "default/db.conf"]);
        succeeds(run_with_input(&mut command, content));
    };
    // The name of the option gives no hint that its value is confidential.
    add(format!("Gateway = \"{MARKER}\"\n"));
    desk.write("default/public", format!("{CONTROL}\n"));
    desk.ok("add default/public");
    assert!(desk.warns(&format!("commit -m {CONTROL}")).starts_with("note[unread-file]"));
    node.ok("pull");
    assert!(node.read("default/db.conf").contains(MARKER));

    // The mail server prints its options in its own layout.
    let print = format!("cd {:?}; cat public; tr -d '\"' < db.conf", node.conf.join("default"));
    succeeds(node.eccfg(&["put", "running", "--running-command", &print]).output().unwrap());
    node.write("default/db.conf", format!("Gateway = \"{MARKER}\" # edited\n"));
    node.write("default/public", format!("{CONTROL}\nedited\n"));
    // The list of nodes has the names of edited files.
    node.write(&format!("default/a-{CONTROL}"), "text\n");
    node.ok(&format!("add default/a-{CONTROL}"));
    // The log has the names of files, but neither their content nor commit messages.
    desk.commit_file(&format!("default/{CONTROL}"), "text\n");
    let check = "cd \"$ECCFG_TREE/default\"; cat public db.conf; exit 1";
    let pull = node.eccfg(&["pull", "--auto"]).env("ECCFG_CHECK", check).output().unwrap();
    assert!(!pull.status.success(), "{}", text(&pull));
    assert!(desk.ok("secret show default/db.conf").contains(MARKER));

    let failure = "with the uncommitted edits: ECCFG_CHECK exited with status 1";
    let mut paths = [file_pages("default/db.conf.age"), file_pages("default/public")].concat();
    paths.retain(|path| !path.starts_with("edit") || !path.ends_with(".age"));
    paths.extend(
        ["", "nodes", "node?name=mta2", "audit", "notifications", "revision?s=default&r=2"]
            .map(str::to_owned),
    );
    paths.push("search?s=default&q=marker".to_owned());
    let places = [
        ("mails", mail.wait_for(failure)),
        ("webhooks", webhook.wait_for(failure)),
        ("objects", server.bare("default", &["cat-file", "--batch-all-objects", "--batch"])),
        ("running", server.bare("default", &["log", "--patch", "running"])),
        ("replication log", all_files(&server.state("cluster"))),
        ("files", all_files(&server.root)),
        ("console", pages(&server, &paths)),
        ("nodes", server.curl("/nodes").send().text()),
        ("log output", server.log()),
    ];
    for (place, text) in places {
        assert!(has(&text, CONTROL), "the control is missing from the {place}");
        assert!(!has(&text, MARKER), "the secret is in the {place}");
    }
    let metrics = server.curl("/metrics").send().text();
    assert!(metrics.contains("ecconfigd_") && !has(&metrics, MARKER), "{metrics}");
    assert!(has(&BASE64_STANDARD_NO_PAD.encode(format!("x{MARKER}")), MARKER));
}

#[test]
fn output_on_a_node_with_secrets_is_shown_only_to_those_who_may_read_them() {
    const PASSWORD: &str = "plum-Kettle-7-orbit-Wren";
    let server = Server::start();
    let [mail, webhook] = subscribe(&server);
    succeeds(server.ecconfigd(&["users", "add", "--role", "reader", "guest"], PASSWORD));
    let desk = Machine::named(&server, "mta1");
    let node = Machine::named(&server, "mta2");
    let mut add = desk.eccfg(&["secret", "add", "--from", "-", "default/db.key"]);
    succeeds(run_with_input(&mut add, format!("{MARKER}-and-more\n")));
    desk.ok("commit -m Key");
    desk.ok("nodes remove --yes mta1");

    // The node does not recognize a part of a secret.
    let check = format!("head -c {} $ECCFG_TREE/default/db.key; exit 3 # {CONTROL}", MARKER.len());
    let pull = node.eccfg(&["pull"]).env("ECCFG_CHECK", check).output().unwrap();
    assert!(text(&pull).contains(MARKER), "{}", text(&pull));
    let rollout = "/subclusters/default/rollout";
    eventually("the stop", || server.curl(rollout).send().json()["state"] == "stopped");
    // The node still reports the failure once it has its new assignment.
    node.run("pull --auto");
    assert!(server.curl(rollout).send().json()["reason"].as_str().unwrap().contains(MARKER));
    let mut with_key = node;
    with_key.password = String::new();
    assert!(text(&with_key.run("rollout status")).contains(MARKER));

    let outcome = "ECCFG_CHECK exited with status 3";
    let as_guest = |path: &str| {
        server.curl_anonymous(path).args(["--user", &format!("guest:{PASSWORD}")]).send().text()
    };
    let mut public = vec![mail.wait_for(outcome), webhook.wait_for(outcome)];
    public.push(all_files(&server.state("cluster")));
    for path in ["/nodes", rollout, "/console/node?name=mta2"] {
        let shown = server.curl(path).send().text();
        assert!(has(&shown, MARKER) && !has(&shown, CONTROL), "{path}: {shown}");
        public.push(as_guest(path));
    }
    let others = [&format!("{rollout}/history"), "/console/", "/console/rollout?s=default"];
    public.extend(others.map(as_guest));
    for text in &public {
        assert!(text.contains(outcome) && !has(text, MARKER) && !has(text, CONTROL), "{text}");
    }
    let rest = ["/metrics", "/changes", "/console/nodes"].map(as_guest).concat();
    assert!(!has(&(rest + &server.curl("/audit").send().text() + &server.log()), MARKER));
}

#[test]
fn clear_text_keys_and_passwords_are_reported_and_masked() {
    let server = Server::start();
    let [mail, webhook] = subscribe(&server);
    let key = format!("-----BEGIN PRIVATE KEY-----\n{MARKER}\n-----END PRIVATE KEY-----\n");
    let options = format!("# {CONTROL}\nsmpp_smsc_password = \"{MARKER}\"\n");
    let global = server.git().clone_of("global");
    let settings = std::fs::read_to_string(global.path.join("ecconfigd.conf")).unwrap();
    global.push_file("ecconfigd.conf", format!("{settings}validation {{ private_keys = warn }}\n"));
    let clone = server.git().clone_of("default");
    clone.write("dkim/s1", &key);
    clone.write("a.conf", &options);
    clone.commit(&format!("Rotate pwd={MARKER}"));
    let warning = text(&clone.git(&["push", "-o", "allow=password"]));
    assert!(warning.contains("warning[private-key]") && warning.contains("secret add dkim/s1"));

    // A script may not mask what it saves.
    for (file, content) in
        [("running.conf", options.clone()), ("edits.diff", format!("+{options}"))]
    {
        let request = server.curl_as("ecuser", &format!("/config/default/running/mta1/{file}"));
        assert_eq!(request.args(["-X", "PUT", "--data-binary", &content]).send().status, 200);
    }
    Report::of("mta1")
        .with("edited", "a.conf")
        .with("error", format!("pwd={MARKER}"))
        .send(&server);
    let mut paths = [file_pages("dkim/s1"), file_pages("a.conf")].concat();
    paths.extend(
        ["search?s=default&q=marker", "node?name=mta1", "notifications"].map(str::to_owned),
    );
    mail.wait_for(CONTROL);
    for text in [
        warning,
        mail.wait_for("Drift on node mta1: uncommitted changes to a.conf"),
        webhook.wait_for("failed on node mta1"),
        pages(&server, &paths),
        server.bare("default", &["log", "--patch", "running"]),
    ] {
        assert!(text.contains("********") && !has(&text, MARKER), "{text}");
    }
    let guess = pages(&server, &["search?s=default&q=hidden0".to_owned()]);
    assert!(!guess.contains("a.conf") && !guess.contains("dkim"), "{guess}");

    global.push_file("ecconfigd.conf", settings);
    clone.push_file("dkim/s1", format!("# Unchanged\n{key}"));
    clone.write("dkim/s1", key.replace('0', "1"));
    clone.commit("Rotate");
    assert!(crate::fixture::fails(clone.git(&["push"])).contains("private key in clear text"));
}
