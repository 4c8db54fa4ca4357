//! The packaged templates must pass the validation that runs when they are committed.

use super::config::{Scope, Statement, Value, parse};
use super::peers::from_msgc_server;

macro_rules! sample {
    ($name:literal) => {
        include_str!(concat!("../../../../compat/sample-configs/default/", $name))
    };
}

const MSGC_SERVER: &str = sample!("msgc_server.conf");

const SAMPLES: [(&str, &str); 5] = [
    ("ecelerity.conf", sample!("ecelerity.conf")),
    ("eccluster.conf", sample!("eccluster.conf")),
    ("ecelerity-cluster.conf", sample!("ecelerity-cluster.conf")),
    ("common.conf", sample!("common.conf")),
    ("msgc_server.conf", MSGC_SERVER),
];

fn read(name: &str) -> Scope<'static> {
    let (_, text) = SAMPLES.iter().find(|(sample, _)| *sample == name).expect("a sample");
    let syntax = parse(text);
    assert_eq!(syntax.diagnostics, [], "{name}");
    syntax.scope
}

#[test]
fn every_sample_is_valid_and_includes_only_samples() {
    for (name, _) in SAMPLES {
        let scope = read(name);
        assert!(!scope.statements.is_empty(), "{name} is empty");
        for statement in &scope.statements {
            if let Statement::Include(include) = statement {
                assert!(
                    SAMPLES.iter().any(|(sample, _)| *sample == include.path.text),
                    "{include:?}"
                );
            }
        }
    }
}

#[test]
fn sample_server_accepts_and_spools_mail() {
    let ecelerity = read("ecelerity.conf");
    let listener = ecelerity.stanzas("ESMTP_Listener").next().expect("a listener");
    let listen = listener.body.stanzas("Listen").next().expect("a socket");
    assert_eq!(listen.argument.map(|word| word.text), Some(":25"));
    let spool = ecelerity.options("SpoolBase").next().expect("a spool");
    assert!(matches!(spool.value, Value::Text(path) if path.text == "/var/spool/ecelerity"));
}

#[test]
fn sample_cluster_contains_only_localhost() {
    let peers = from_msgc_server(MSGC_SERVER.as_bytes()).expect("valid");
    let names: Vec<_> = peers.iter().map(|peer| peer.name.as_str()).collect();
    assert_eq!(names, ["localhost"]);
    assert_eq!(peers[0].address.to_string(), "127.0.0.1");
}
