//! Types the commands of docs/automation.md into a terminal, and answers their questions.

use std::fs;
use std::path::Path;

use crate::fixture::page::{Terminal, type_page};
use crate::fixture::{Server, scratch_dir};

const PAGE: &str = include_str!("../../docs/automation.md");

/// The git repository with two commits that the page imports.
const HISTORY: [&str; 7] = [
    "git config --global user.name Postmaster",
    "git config --global user.email postmaster@example.com",
    "git init --quiet mail-config && cd mail-config && git checkout --quiet -b main",
    "git commit --quiet --allow-empty --message Start",
    "mkdir default && echo 'Retry_Interval = 600' > default/ecelerity.conf",
    "git add . && git commit --quiet --message 'Add the configuration'",
    "cd",
];

#[test]
fn the_guide_to_automation_works_as_printed() {
    let server = Server::start();
    for name in ["staging", "production"] {
        assert_eq!(server.curl(&format!("/subclusters/{name}")).method("PUT").status, 201);
    }
    let home = scratch_dir();

    let mut terminal = Terminal::open(home.path());
    let programs = Path::new(env!("CARGO_BIN_EXE_eccfg")).parent().unwrap().display();
    terminal.run(&format!("set -o pipefail; PATH='{programs}':$PATH"));
    terminal.run(&format!("pin={}", ecconfigd_tls::key_of(&server.state("apache")).unwrap()));
    for line in HISTORY {
        terminal.run(line);
    }
    let address = format!("localhost:{}", server.address.port());
    let password = server.password("admin");
    let new_password = "correct horse battery staple";
    terminal.replies = vec![
        ("(y/n) ".into(), "y".into()),
        ("Password for admin: ".into(), password.clone()),
        ("password for postmaster: ".into(), new_password.into()),
        ("Retype new password: ".into(), new_password.into()),
        (format!("Username for 'https://{address}': "), "admin".into()),
        (format!("Password for 'https://admin@{address}': "), password),
    ];
    let page = PAGE
        .replace("cm1:2027", "cm1")
        .replace("cm1", &address)
        .replace("/usr/share/ecconfigd", env!("CARGO_MANIFEST_DIR"));
    let screen = type_page(&mut terminal, &page);

    let revisions = ["staging", "production", "imported"].map(|name| server.revision(name));
    assert_eq!(revisions, [4, 2, 3], "{screen}");
    let revoked = fs::read_to_string(home.path().join("ci.token")).unwrap();
    let header = format!("Authorization: Bearer {}", revoked.trim());
    assert!(revoked.starts_with("ecct_"));
    assert_eq!(server.curl_anonymous("/subclusters/production").header(&header).send().status, 401);

    // The page leaves it to the reader to run the printed command on the new node.
    let command = screen.lines().find(|line| line.contains("eccfg bootstrap")).unwrap();
    terminal.run("unset ECCFG_SERVER ECCFG_FINGERPRINT");
    terminal.run(&command.trim().replace("eccfg bootstrap", "eccfg --root ~/mta3 bootstrap"));
    assert!(terminal.run("eccfg nodes keys").contains("mta3"));
}
