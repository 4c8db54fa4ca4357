//! Obstacles to an update: mounted volumes and immutable files.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use ecconfigd_base::skip::skip_test;

use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{Server, private_mounts, succeeds, text};

/// Pushes a revision that changes two files, which forces a full swap.
fn push_two_files(server: &Server, content: &str) {
    let clone = server.git().clone_of("default");
    clone.write("one.conf", content);
    clone.push_file("two.conf", content);
}

#[test]
fn volume_mounted_in_the_working_copy_is_preserved() {
    let Some(wrapper) = private_mounts() else { return };
    let server = Server::start();
    let machine = Machine::of(&server);
    let volume = machine.root.join("a volume");
    fs::create_dir(&volume).unwrap();
    fs::write(volume.join("dkim.key"), "secret\n").unwrap();
    fs::write(machine.root.join("file"), "secret\n").unwrap();
    push_two_files(&server, "new\n");
    let directory = "mkdir -p \"$1/my keys\" && mount --bind \"$2/a volume\" \"$1/my keys\"";
    let file = "touch \"$1/key\" && mount --bind \"$2/file\" \"$1/key\"";
    for (mount, name) in [(directory, "conf/my keys"), (file, "conf/key")] {
        let script = format!("{mount} || exit 99; exec \"$3\" --root \"$2\" pull -u admin");
        let output = Command::new(&wrapper[0])
            .args(&wrapper[1..])
            .args(["sh", "-c", &script, "sh"])
            .args([machine.conf.as_path(), &machine.root, ECCFG.as_ref()])
            .env("ECCFG_PASSWORD", &machine.password)
            .output()
            .unwrap();
        let printed = text(&output);
        assert_eq!(output.status.code(), Some(1), "{printed}");
        assert!(printed.contains(&format!("{name} is a mount point")), "{printed}");
        assert!(printed.contains("replace the mount point with a symbolic link"), "{printed}");
        assert!(!machine.has("one.conf"));
    }
    assert_eq!(fs::read_to_string(volume.join("dkim.key")).unwrap(), "secret\n");
    machine.ok("pull");
}

/// Makes a file immutable until this is dropped.
struct Immutable(PathBuf);

impl Immutable {
    /// `None` if immutable files are not supported here.
    fn new(path: &Path) -> Option<Self> {
        let changed = Command::new("chattr").arg("+i").arg(path).output();
        if !changed.is_ok_and(|output| output.status.success()) {
            skip_test("immutable files are not supported");
            return None;
        }
        Some(Self(path.to_owned()))
    }
}

impl Drop for Immutable {
    fn drop(&mut self) {
        let _ = Command::new("chattr").args(["-R", "-i"]).arg(&self.0).output();
    }
}

#[test]
fn immutable_file_blocks_neither_the_reload_nor_later_updates() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("local/here.conf", "local\n");
    let Some(immutable) = Immutable::new(&machine.conf.join("local/here.conf")) else { return };
    let leftovers = Immutable(machine.etc(".eccfg/conf/remains"));
    push_two_files(&server, "1\n");
    let printed = machine.warns("pull");
    assert!(
        printed.contains("remains/1/local/here.conf: ") && printed.contains("lsattr"),
        "{printed}"
    );
    assert_eq!(machine.reloads(), 1);
    for content in ["2\n", "3\n"] {
        push_two_files(&server, content);
        machine.ok("pull");
        assert_eq!(machine.read("two.conf"), content);
    }
    assert_eq!(machine.read("local/here.conf"), "local\n");
    assert_eq!(machine.reloads(), 3);
    machine.assert_no_leftovers();
    let kept = Command::new("find").arg(&leftovers.0).args(["-type", "f"]).output().unwrap();
    assert_eq!(succeeds(kept).lines().count(), 1, "all other files were removed");
    drop((immutable, leftovers));
    push_two_files(&server, "4\n");
    machine.ok("pull");
    assert!(
        fs::read_dir(machine.etc(".eccfg/conf"))
            .unwrap()
            .all(|entry| { entry.unwrap().file_name() != "remains" })
    );
}
