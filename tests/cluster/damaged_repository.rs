//! A member's damaged repository is repaired from the other members.

use std::fs;
use std::io::{Seek, SeekFrom, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use nix::sys::signal::Signal;

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, succeeds};

type Damage = fn(&Path);

const DAMAGE: &[(&str, Damage)] = &[
    ("boot is empty", |repository| fs::write(repository.join("refs/heads/boot"), "").unwrap()),
    ("boot has a wrong digit", |repository| {
        let boot = repository.join("refs/heads/boot");
        let id = fs::read_to_string(&boot).unwrap();
        let digit = if &id[5..6] == "0" { "1" } else { "0" };
        fs::write(&boot, [&id[..5], digit, &id[6..]].concat()).unwrap();
    }),
    ("boot is missing", |repository| fs::remove_file(repository.join("refs/heads/boot")).unwrap()),
    ("boot is zeros", |repository| {
        fs::write(repository.join("refs/heads/boot"), [0; 41]).unwrap();
    }),
    ("packed-refs is garbage", |repository| {
        let text = "# pack-refs with: peeled\ngarbage\n";
        fs::write(repository.join("packed-refs"), text).unwrap();
    }),
    ("the header of packed-refs has a flipped bit", |repository| {
        let text = "# pac+-refs with: peeled fully-peeled sorted \n";
        fs::write(repository.join("packed-refs"), text).unwrap();
    }),
    ("HEAD is missing", |repository| fs::remove_file(repository.join("HEAD")).unwrap()),
    ("HEAD is empty", |repository| fs::write(repository.join("HEAD"), "").unwrap()),
    ("config is missing", |repository| fs::remove_file(repository.join("config")).unwrap()),
    ("config is zeros", |repository| fs::write(repository.join("config"), [0; 99]).unwrap()),
    ("refs is missing", |repository| remove(&repository.join("refs"))),
    ("the overrides are garbage", |repository| {
        fs::write(repository.join("ecconfigd-orders.json"), "{").unwrap();
    }),
    ("the intent record is garbage", |repository| {
        fs::write(repository.join("ecconfigd-entry.json"), "{").unwrap();
    }),
    ("a pack is missing", |repository| fs::remove_file(newest(repository, "pack")).unwrap()),
    ("an index is missing", |repository| fs::remove_file(newest(repository, "idx")).unwrap()),
    ("a pack has a flipped bit", |repository| flip(&newest(repository, "pack"))),
    ("an index has a flipped bit", |repository| flip(&newest(repository, "idx"))),
    ("the objects in a pack have an invalid type", |repository| {
        let pack = newest(repository, "pack");
        let mut content = fs::read(&pack).unwrap();
        // libgit2 checks the header and the trailer when it opens the pack.
        let trailer = content.len() - 20;
        content[12..trailer].fill(0);
        write(&pack, &content);
    }),
    ("a pack is truncated", |repository| {
        let pack = newest(repository, "pack");
        let content = fs::read(&pack).unwrap();
        write(&pack, &content[..content.len() / 2]);
    }),
    ("the packs are missing", |repository| {
        remove(&repository.join("objects/pack"));
    }),
    ("the objects are missing", |repository| {
        remove(&repository.join("objects"));
    }),
    ("the repository is missing", |repository| remove(repository)),
];

fn repository(machines: &Machines, number: usize) -> PathBuf {
    machines.all[number].root().join("var/ecconfigd/repo/default")
}

fn newest(repository: &Path, extension: &str) -> PathBuf {
    let files = fs::read_dir(repository.join("objects/pack")).unwrap();
    let files = files.map(|entry| entry.unwrap().path());
    let files = files.filter(|path| path.extension().is_some_and(|found| found == extension));
    files.max_by_key(|path| fs::metadata(path).and_then(|data| data.modified()).ok()).unwrap()
}

fn flip(file: &Path) {
    let mut content = fs::read(file).unwrap();
    let middle = content.len() / 2;
    content[middle] ^= 4;
    write(file, &content);
}

/// Removes a directory atomically, because a running server may be writing to it.
fn remove(dir: &Path) {
    let renamed = dir.with_added_extension("away");
    fs::rename(dir, &renamed).unwrap();
    fs::remove_dir_all(renamed).unwrap();
}

/// Replaces the file instead of modifying it, because it may have other hard links.
fn write(file: &Path, content: &[u8]) {
    fs::remove_file(file).unwrap();
    fs::write(file, content).unwrap();
}

#[track_caller]
fn wait_for_content(machines: &Machines, number: usize, content: &str, what: &str) {
    eventually(what, || {
        let reply = machines.curl(number, "/config/default/boot/some.conf").send();
        // The member may be briefly unavailable, but must never return another error.
        assert!(reply.status == 503 || reply.status == 200, "{what}: {reply:?}");
        reply.status == 200 && reply.text() == content
    });
}

#[test]
fn repository_damaged_while_the_member_is_down_is_repaired_at_startup() {
    let mut machines = Machines::cluster(2);
    succeeds(machines.push(0, "default", "some.conf", "x\n"));
    machines.read(1, "default/boot/some.conf");
    for (what, damage) in DAMAGE {
        machines.stop(1);
        damage(&repository(&machines, 1));
        machines.start(1);
        wait_for_content(&machines, 1, "x\n", what);
        eventually(what, || !is_damaged(&machines, 1));
    }
    machines.assert_same("default");
}

/// Whether `git fsck` finds errors in the member's repository.
fn is_damaged(machines: &Machines, number: usize) -> bool {
    let mut git = std::process::Command::new("git");
    git.args(["-c", "safe.directory=*", "-C"]).arg(repository(machines, number));
    let checked = git.args(["fsck", "--full", "--strict", "--no-dangling"]).output().unwrap();
    !checked.status.success()
}

#[test]
fn change_is_applied_to_a_repository_damaged_at_runtime() {
    let machines = Machines::cluster(3);
    succeeds(machines.push(0, "default", "some.conf", "first\n"));
    let follower = machines.follower();
    let other = machines.leader();
    for (number, (what, damage)) in DAMAGE.iter().enumerate() {
        machines.read(follower, "default/boot/some.conf");
        damage(&repository(&machines, follower));
        let content = format!("{number}\n");
        succeeds(machines.push(other, "default", "some.conf", &content));
        eventually(what, || {
            let path = "/config/default/boot/some.conf?consistent";
            machines.curl(follower, path).send().text() == content
        });
        // A reload finds damage that did not block the change.
        let member = machines.all[follower].running();
        let reloaded = "reloaded the certificate and the repositories";
        let before = member.log().matches(reloaded).count();
        member.signal(Signal::SIGHUP);
        member.wait_for_log_times(reloaded, before + 1);
        eventually(what, || !is_damaged(&machines, follower));
    }
    machines.assert_same("default");
}

#[test]
fn reload_repairs_a_corrupt_pack_and_logs_it() {
    let machines = Machines::cluster(2);
    succeeds(machines.push(0, "default", "some.conf", "x\n"));
    machines.read(1, "default/boot/some.conf");
    flip(&newest(&repository(&machines, 1), "pack"));
    let member = machines.all[1].running();
    member.signal(Signal::SIGHUP);
    member.wait_for_log("and has been repaired");
    assert!(member.log().contains("was damaged (objects/pack/pack-"), "{}", member.log());
    assert!(repository(&machines, 1).join("ecconfigd-damaged").is_dir());
    wait_for_content(&machines, 1, "x\n", "the repository is repaired");
    machines.assert_same("default");
}

/// A client's read is the first to hit the damage.
#[test]
fn corrupt_file_is_never_served_and_is_repaired() {
    let machines = Machines::cluster(2);
    // Incompressible enough that the middle of the pack is inside this file.
    let letters: Vec<u8> =
        (0..300_000).map(|_| b'a' + (getrandom::u32().unwrap() % 26) as u8).collect();
    let content = String::from_utf8(letters).unwrap();
    succeeds(machines.push(0, "default", "big.conf", &content));
    assert_eq!(machines.read(0, "default/boot/big.conf"), content);
    let commit = machines.all[0].running().bare("default", &["rev-parse", "boot"]);
    let path = format!("/config/default/boot/big.conf?r={}", commit.trim());
    machines.curl(1, "/subclusters?consistent").send();
    // Corrupt the pack in place, like real bit rot.
    let pack = newest(&repository(&machines, 1), "pack");
    let middle = fs::metadata(&pack).unwrap().len() / 2;
    fs::set_permissions(&pack, fs::Permissions::from_mode(0o600)).unwrap();
    let mut file = fs::File::options().write(true).open(&pack).unwrap();
    file.seek(SeekFrom::Start(middle)).unwrap();
    file.write_all(&[0; 16]).unwrap();
    let reply = machines.curl(1, &path).send();
    assert_eq!(reply.status, 503, "{:?}", reply.headers);
    assert!(reply.header("retry-after").is_some(), "{:?}", reply.headers);
    machines.all[1].running().wait_for_log("and has been repaired");
    eventually("the file is served again", || {
        let reply = machines.curl(1, &path).send();
        assert!(reply.status == 503 || reply.text() == content);
        reply.status == 200
    });
    machines.assert_same("default");
}
