//! `eccfg bootstrap`.

use crate::fixture::Server;
use crate::fixture::machine::Machine;

#[test]
fn bootstrap_creates_and_lists_every_directory_and_file() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let stdout = machine.bootstrap("");
    let mut created = machine.files();
    assert!(created.contains(&"default/ecelerity.conf".to_owned()), "{created:?}");
    created.extend(["default".to_owned(), "global".to_owned()]);
    created.sort();
    let conf = machine.conf.display();
    let created: String = created.iter().map(|path| format!("A    {conf}/{path}\n")).collect();
    assert!(stdout.starts_with(&created), "{stdout}");
    machine.assert_clean();
    assert_eq!(
        machine.git(".", &["log", "--format=%s"]),
        server.bare("default", &["log", "--format=%s"])
    );
    assert_eq!(machine.reloads(), 0, "no mail server is running yet");
}

#[test]
fn subcluster_defaults_to_the_one_in_cluster_boot() {
    let server = Server::start();
    let machine = Machine::new(&server);
    machine.write_etc("cluster.boot", "cluster_name=global\n");
    machine.bootstrap("");
    assert!(machine.ok("info").contains("Subcluster: global\n"));
}

#[test]
fn existing_files_become_local_changes() {
    let server = Server::start();
    let machine = Machine::new(&server);
    machine.write("own.conf", "own\n");
    machine.bootstrap("");
    assert_eq!(machine.ok("status"), "?    own.conf\n");
    assert_eq!(machine.read("own.conf"), "own\n");
}
