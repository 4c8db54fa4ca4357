//! The audit log of a standalone server.

use std::fs;
use std::process::Command;

use serde_json::json;

use crate::fixture::{Git, Options, Server, eventually, fails, succeeds, text};

#[test]
fn commit_is_recorded_with_its_credential_and_survives_the_loss_of_the_log() {
    let mut server = Server::start();
    let token = server.curl("/tokens").json("POST", json!({ "name": "ci" })).json();
    let url = format!("https://x:{}@{}/config", token["token"].as_str().unwrap(), server.address);
    let commit =
        Git::new(url, server.certificate()).clone_of("default").push_file("notes.txt", "a\n");
    let query = "/audit?account=admin&subcluster=default&action=commit";
    let page = server.curl(query).send().json();
    let [record] = &page["records"].as_array().unwrap()[..] else { panic!("{page}") };
    assert_eq!(record["who"], "token admin/ci");
    assert_eq!(record["credential"], format!("token {}", token["id"].as_str().unwrap()));
    assert!(record["what"].as_str().unwrap().contains(&commit), "{record}");

    server.recover(|server| fs::remove_dir_all(server.state("cluster")).unwrap());
    assert_eq!(server.curl(query).send().json(), page);
    eventually("the new checksums are on record", || {
        server.curl("/audit?action=host").send().text().contains("recomputed the checksums")
    });
}

#[test]
fn edited_file_is_reported_and_can_be_repaired_as_documented() {
    let server = Server::start();
    let archive = server.root.join("backup.tar").display().to_string();
    succeeds(server.ecconfigd(&["backup", &archive], ""));
    let file = fs::read_dir(server.state("audit")).unwrap().next().unwrap().unwrap().path();
    fs::write(&file, fs::read_to_string(&file).unwrap().replace("created", "deleted")).unwrap();
    for arguments in [&["audit"][..], &["backup", &archive], &["backup", &archive]] {
        let output = server.ecconfigd(arguments, "");
        assert!(
            output.status.success() && text(&output).contains("damaged or was edited"),
            "{output:?}"
        );
    }
    fails(server.ecconfigd(&["verify"], ""));
    fails(server.ecconfigd(&["verify", &archive], ""));
    succeeds(server.ecconfigd(&["verify", &format!("{archive}.before-damage-1")], ""));

    let page = include_str!("../../../docs/audit.md");
    let command = page.lines().find_map(|line| line.strip_prefix("runuser -u ecuser -- ")).unwrap();
    let command = command
        .replace("/var", server.root.join("var").to_str().unwrap())
        .replace("FILE", file.file_name().unwrap().to_str().unwrap())
        .replace("ecconfigd.tar", &format!("{archive}.before-damage-1"));
    succeeds(Command::new("sh").args(["-c", &command]).output().unwrap());
    succeeds(server.ecconfigd(&["verify"], ""));
}

#[test]
fn records_expire_after_400_days() {
    let mut server = Server::start();
    server.stop();
    for dir in ["cluster", "audit"] {
        fs::remove_dir_all(server.state(dir)).unwrap();
    }
    fs::create_dir(server.state("audit")).unwrap();
    for (serial, days) in [(1, 401), (2, 399), (3, 0)] {
        let when = ecconfigd_base::time::unix_now() - days * 24 * 60 * 60;
        let record = json!({
            "serial": serial, "when": when, "who": "root", "credential": "host", "from": "cm1", "action": "host", "what": "",
        });
        fs::write(server.state(&format!("audit/{serial:012}.jsonl")), format!("{record}\n"))
            .unwrap();
    }
    succeeds(server.ecconfigd(&["recover", "--force-new-cluster"], ""));
    let environment = vec![("ECCONFIGD_TEST_EXPIRY_INTERVAL_MS".into(), "50".into())];
    let server = server.start_again(Options { environment, ..Options::default() });
    eventually("only the oldest record has expired", || {
        server.curl("/audit").send().json()["records"][0]["serial"] == 2
    });
}
