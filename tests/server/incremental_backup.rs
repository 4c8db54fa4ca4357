//! `ecconfigd backup --since`

use std::fs;

use crate::fixture::{Random, Server, ecconfigd, fails, succeeds};

#[test]
fn incremental_chain_restores_everything_and_requires_every_base() {
    let server = Server::start();
    let run = |root: &str, line: &str| {
        ecconfigd()
            .current_dir(&server.root)
            .args(["--root", root])
            .args(line.split(' '))
            .output()
            .unwrap()
    };
    let (clone, mut random) = (server.git().clone_of("default"), Random::from(1));
    for (numbers, backup) in
        [(100_000, "full"), (1, "--since full second"), (1, "--since second third")]
    {
        let content: String = (0..numbers).map(|_| random.fraction().to_string()).collect();
        clone.push_file("numbers", content);
        succeeds(run(".", &format!("backup {backup}")));
    }
    let size = |name| fs::metadata(server.root.join(name)).unwrap().len();
    assert!(size("third") * 10 < size("full"));
    assert!(fails(run("new", "restore --base full third")).contains("--base FILE"));
    assert!(
        succeeds(run("new", "restore --base second --base full third"))
            .contains(&clone.rev("boot")[..7])
    );
    succeeds(run("new", "verify"));
    assert!(fails(run(".", "backup --since full full")).contains("choose a different file name"));
    let mut full = fs::read(server.root.join("full")).unwrap();
    full[size("full") as usize / 2] ^= 1;
    fs::write(server.root.join("full"), full).unwrap();
    assert!(fails(run(".", "backup --since full fourth")).contains("corrupt"));
}
