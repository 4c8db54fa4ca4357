//! Tries each credential in the security guide's table of stolen credentials, and compares what it can do with its row.

use std::cell::Cell;
use std::fs;
use std::process::Command;

use ecconfigd_accounts::{AccountEdit, Role, StoredAccount, hash_password};
use ecconfigd_base::layout::Layout;
use ecconfigd_client::{Credentials, Error, Remote};
use ecconfigd_replication::HostClient;
use ecconfigd_tls::NodePrivateKey;
use hyper::Method;
use serde_json::{Value, json};

use crate::fixture::node::{Node, address};
use crate::fixture::secrets::{create_key, encrypt};
use crate::fixture::{BINARY, Report, Server, scratch_dir, succeeds};

const GUIDE: &str = include_str!("../../../docs/security.md");

/// The first is the one that credentials are limited to.
const SUBCLUSTERS: [&str; 3] = ["west", "global", "default"];

const PASSWORD: &str = "plum-Kettle-7-orbit-Wren";

const NOTHING: [&str; 5] = ["no"; 5];

/// A server on which every subcluster has a secret.
struct Site {
    server: Server,
    client: Node,
    /// Makes the names of files and nodes unique.
    serial: Cell<usize>,
}

/// A stolen credential, and the command with which root ends it.
struct Theft {
    credentials: Credentials,
    key: Option<NodePrivateKey>,
    remedy: Remedy,
}

enum Remedy {
    OnServer(String),
    RevokeNode(String),
}

impl Site {
    fn new() -> Self {
        let server = Server::start_without_validation();
        server.curl("/subclusters/west").method("PUT").json();
        for name in SUBCLUSTERS {
            let recipient =
                create_key(server.curl(&format!("/subclusters/{name}/secret-keys")), None);
            server.git().clone_of(name).push_file("dkim.key.age", encrypt(&recipient, "private"));
        }
        Self { client: Node::of(&server), server, serial: Cell::new(0) }
    }

    fn unique(&self, prefix: &str) -> String {
        format!("{prefix}{}", self.serial.replace(self.serial.get() + 1))
    }

    fn as_root(&self, line: &str) -> String {
        let arguments = Vec::from_iter(line.split(' '));
        succeeds(self.server.ecconfigd(&arguments, &format!("{PASSWORD}\n"))).trim().to_owned()
    }

    fn connect(&self, credentials: &Credentials, key: Option<&NodePrivateKey>) -> Remote {
        let mut tls = self.client.trust.client_config().unwrap();
        key.inspect(|key| key.configure_client(&mut tls).unwrap());
        let mut remote = Remote::connect(&[address(&self.server)], tls).unwrap();
        remote.log_in(credentials);
        remote
    }

    fn as_admin(&self) -> Remote {
        self.client.connect(&self.server)
    }

    fn status(&self, subcluster: &str) -> Value {
        self.as_admin().get(&format!("/subclusters/{subcluster}")).unwrap()
    }

    fn commit(&self, remote: &mut Remote, subcluster: &str, propose: bool) -> Result<Value, Error> {
        let change = json!({ "action": "write", "path": self.unique("file"), "content": "x" });
        let request = json!({
            "expected_revision": self.status(subcluster)["revision"], "message": "Change", "changes": [change],
            "propose": propose,
        });
        remote.send(Method::POST, &format!("/subclusters/{subcluster}/commits"), &request)
    }

    fn password(&self, name: &str, role: &str, remedy: &str) -> Theft {
        self.as_root(&format!("users add --role {role} {name}"));
        let remedy = Remedy::OnServer(format!("{remedy} {name}"));
        Theft { credentials: Credentials::new(name, PASSWORD), key: None, remedy }
    }

    fn token(&self, mut request: Value) -> Theft {
        let name = self.unique("token");
        request["name"] = name.clone().into();
        let created: Value = self.as_admin().send(Method::POST, "/tokens", &request).unwrap();
        let credentials = Credentials::new("admin", created["token"].as_str().unwrap());
        Theft {
            credentials,
            key: None,
            remedy: Remedy::OnServer(format!("token revoke --revoke-nodes admin/{name}")),
        }
    }

    /// Registers a new node with a join token.
    fn node(&self, join_token: &str, name: &str, subcluster: &str) -> Theft {
        let machine = crate::fixture::machine::Machine::new(&self.server);
        machine.bootstrap(&format!(
            "--token {join_token} --node-name {name} --clustername {subcluster}"
        ));
        let key = fs::read_to_string(machine.etc(".eccfg/key")).unwrap();
        let key = NodePrivateKey::from_pem(&key[key.find("-----BEGIN").unwrap()..]);
        Theft {
            credentials: Credentials::for_node(name),
            key,
            remedy: Remedy::RevokeNode(name.to_owned()),
        }
    }

    /// With the server's key from a backup, anybody can act as root on that server.
    fn backup(&self) -> Theft {
        let thief = scratch_dir();
        let archive = thief.path().join("backup.tar");
        self.as_root(&format!("backup {}", archive.display()));
        let root = thief.path().join("root");
        succeeds(
            Command::new(BINARY)
                .arg("--root")
                .arg(&root)
                .arg("restore")
                .arg(&archive)
                .output()
                .unwrap(),
        );
        let account =
            StoredAccount::supplied(Role::Administrator, hash_password(PASSWORD).unwrap()).unwrap();
        let change = AccountEdit::Create(account).plan("intruder", None).unwrap();
        let client = HostClient::Server { layout: Layout::new(root), address: self.server.address };
        client.submit(ecconfigd_state::Command::ChangeAccount(change)).unwrap();
        let remedy = Remedy::OnServer("users remove --revoke-nodes intruder".into());
        Theft { credentials: Credentials::new("intruder", PASSWORD), key: None, remedy }
    }

    /// The credentials that a row names.
    fn steal(&self, row: &str) -> Vec<Theft> {
        let program = |permissions: &[&str]| {
            self.token(json!({ "subclusters": ["west"], "permissions": permissions }))
        };
        match row {
            "a reader's password, or the shared node password" => {
                let credentials = Credentials::new("ecuser", self.server.password("ecuser"));
                let shared = Theft {
                    credentials,
                    key: None,
                    remedy: Remedy::OnServer("passwd ecuser".into()),
                };
                vec![self.password("monitoring", "reader", "users remove"), shared]
            }
            "a node's key, or an unused join token" => {
                vec![self.node(
                    &self.as_root("token --node mta7 --subcluster west"),
                    "mta7",
                    "west",
                )]
            }
            "an API token" => vec![program(&[])],
            "an API token with `read-secrets`" => vec![program(&["read-secrets"])],
            "an API token with `register-nodes`" => vec![program(&["register-nodes"])],
            "an administrator's laptop" => vec![self.token(json!({ "login": true }))],
            "an administrator's password" => {
                vec![self.password("postmaster", "administrator", "users remove --revoke-nodes")]
            }
            "a server's disk, key or backup" => vec![self.backup()],
            _ => panic!("no test steals {row}"),
        }
    }

    /// The cells of a row. The nodes that the thief registers are added to `nodes`, and their keys are used too.
    fn abilities(&self, theft: &Theft, nodes: &mut Vec<Theft>) -> [String; 5] {
        let connect = |theft: &Theft| self.connect(&theft.credentials, theft.key.as_ref());
        let adds_nodes = where_allowed(|subcluster| {
            let name = self.unique("node");
            let request = json!({ "node": name, "subcluster": subcluster });
            let created: Value = connect(theft).send(Method::POST, "/join-tokens", &request)?;
            if subcluster == SUBCLUSTERS[0] {
                nodes.push(self.node(created["token"].as_str().unwrap(), &name, subcluster));
            }
            Ok(created)
        });
        let read = |method: Method, resource: &str| {
            where_allowed(|subcluster| {
                let path = format!("/subclusters/{subcluster}/{resource}");
                let request =
                    json!({ "commit": self.status(subcluster)["commit"], "paths": ["dkim.key"] });
                let attempt = |theft: &Theft| match method {
                    Method::GET => connect(theft).get(&path),
                    _ => connect(theft).send(method.clone(), &path, &request),
                };
                nodes.iter().map(attempt).fold(attempt(theft), Result::or)
            })
        };
        let commits =
            where_allowed(|subcluster| self.commit(&mut connect(theft), subcluster, false));
        let name = self.commit(&mut self.as_admin(), "west", true).unwrap()["proposal"].clone();
        let path = format!("/subclusters/west/proposals/{}", name.as_str().unwrap());
        let proposal: Value = self.as_admin().get(&path).unwrap();
        let approval = json!({ "commit": proposal["commit"], "digest": proposal["digest"] });
        let approves = if is_allowed(connect(theft).send(Method::POST, &path, &approval)) {
            "yes"
        } else {
            "no"
        };
        [
            read(Method::GET, "secret-keys"),
            read(Method::POST, "secrets"),
            commits,
            adds_nodes,
            approves.to_owned(),
        ]
    }

    fn apply(&self, remedy: &Remedy) {
        match remedy {
            Remedy::OnServer(line) => drop(self.as_root(line)),
            Remedy::RevokeNode(name) => {
                drop(self.server.curl(&format!("/nodes/{name}/key")).method("DELETE").json())
            }
        }
    }
}

/// Any failure other than a denial would mean that the attempt has tested nothing.
fn is_allowed(result: Result<Value, Error>) -> bool {
    if let Err(error) = &result {
        assert!([401, 403].contains(&error.code().status()), "{error}");
    }
    result.is_ok()
}

/// The subclusters in which an attempt succeeds, in the words of the table.
fn where_allowed(mut attempt: impl FnMut(&str) -> Result<Value, Error>) -> String {
    match SUBCLUSTERS.map(|subcluster| is_allowed(attempt(subcluster))) {
        [false, false, false] => "no".into(),
        [true, false, false] => "own".into(),
        [true, true, false] => "own, `global`".into(),
        [true, true, true] => "all".into(),
        other => format!("{other:?}"),
    }
}

#[test]
fn each_stolen_credential_gives_what_the_guide_says_until_it_is_ended() {
    let table = GUIDE.lines().skip_while(|line| !line.starts_with("| stolen |"));
    let rows = Vec::from_iter(table.take_while(|line| line.starts_with('|')).skip(2));
    assert_eq!(rows.len(), 8);
    // Each row has its own server, because its failed logins would delay those of the next one.
    std::thread::scope(|scope| {
        for row in rows {
            scope.spawn(move || check_row(&Vec::from_iter(row.split('|').skip(1).map(str::trim))));
        }
    });
}

fn check_row(cells: &[&str]) {
    let site = Site::new();
    for theft in site.steal(cells[0]) {
        let mut nodes = Vec::new();
        assert_eq!(site.abilities(&theft, &mut nodes), cells[1..6], "{}", cells[0]);
        site.apply(&theft.remedy);
        assert_eq!(site.abilities(&theft, &mut nodes), NOTHING, "{} after its end", cells[0]);
    }
}

#[test]
fn key_reports_for_one_node_in_its_own_subcluster() {
    let site = Site::new();
    let theft = site.node(&site.as_root("token --node mta7 --subcluster west"), "mta7", "west");
    let mut thief = site.connect(&theft.credentials, theft.key.as_ref());
    for instance in 0..20 {
        for subcluster in SUBCLUSTERS {
            let report = Report::of("mta7")
                .with("subcluster", subcluster)
                .with("instance", instance)
                .with("error", "forged");
            let path = format!("/subclusters?name={subcluster}");
            thief.send::<Value>(Method::POST, &path, &report.0).unwrap();
        }
    }
    let rows = site.as_admin().nodes(None).unwrap().rows;
    let [row] = &rows[..] else { panic!("{rows:?}") };
    assert_eq!(row.subcluster, "west");
    assert_eq!(row.error.as_deref(), Some("forged"));
}

#[test]
fn node_reads_no_secrets_while_its_subcluster_is_deleted() {
    let site = Site::new();
    let token = site.as_root("token --node mta1 --subcluster west");
    let Theft { credentials, key, .. } = site.node(&token, "mta1", "west");
    let request = json!({ "commit": site.status("global")["commit"], "paths": ["dkim.key"] });
    let read = || -> Result<Value, Error> {
        let mut remote = site.connect(&credentials, key.as_ref());
        remote.send(Method::POST, "/subclusters/global/secrets", &request)
    };
    read().unwrap();
    site.server.curl("/subclusters/west").method("DELETE").json();
    assert!(read().unwrap_err().to_string().contains("subcluster west does not exist"));
}
