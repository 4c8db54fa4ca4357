//! Backups of a server that has lost data, which the previous backup may still have.

use std::fs;
use std::path::Path;

use crate::fixture::{Server, fails, succeeds, text};

#[test]
fn each_new_loss_is_reported_and_keeps_the_previous_backup() {
    let mut server = Server::start();
    assert_eq!(server.curl("/subclusters/east").method("PUT").status, 201);
    assert!(server.curl("/subclusters/east").method("DELETE").status < 300);
    server.stop();
    let archive = server.root.join("backup.tar").display().to_string();
    succeeds(server.ecconfigd(&["backup", &archive], ""));

    let losses = [
        ("removed", "the repository of deleted subcluster east is missing"),
        ("audit", "is damaged or was edited"),
    ];
    for (number, (dir, message)) in (1..).zip(losses) {
        let previous = fs::read(&archive).unwrap();
        fs::remove_dir_all(server.state(dir)).unwrap();
        fs::create_dir_all(server.state("audit")).unwrap();
        let printed = fails(server.ecconfigd(&["verify"], ""));
        assert!(printed.contains(message), "{printed}");
        for _night in 0..2 {
            let output = server.ecconfigd(&["backup", &archive], "");
            assert!(output.status.success() && text(&output).contains(message), "{output:?}");
        }
        assert!(
            fs::read(format!("{archive}.before-damage-{number}")).unwrap() == previous,
            "{dir}"
        );
        assert!(!Path::new(&format!("{archive}.before-damage-{}", number + 1)).exists(), "{dir}");
    }
}
