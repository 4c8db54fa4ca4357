//! When the working copy's disk is full or read-only, the error has a hint, the files are unchanged, and a later pull
//! succeeds.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{Server, private_mounts};

/// Bootstraps on a small disk and waits; then makes the disk fail, pulls, repairs it, and pulls
/// again.
const SCRIPT: &str = r#"
root=$1 fingerprint=$2 server=$3 sabotage=$4 fix=$5
eccfg() { "$ECCFG" --root "$root" "$@" 2>&1; }
mkdir -p "$root" && mount -t tmpfs -o size=8m small "$root" || exit 99
cd "$root"
eccfg bootstrap -u admin --fingerprint "$fingerprint" "$server" >/dev/null
conf=$root/opt/msys/ecelerity/etc/conf
echo local >"$conf/local.conf"
echo ready
read -r _
(cd "$conf" && find . -type f -exec cksum {} + | sort) >"$root/../before"
eval "$sabotage"
eccfg pull -u admin
echo "code $?"
(cd "$conf" && find . -type f -exec cksum {} + | sort) | cmp - "$root/../before" && echo unchanged
eval "$fix"
eccfg pull -u admin >/dev/null && echo "now $(wc -c <"$conf/big.conf")"
eccfg status
find "$root" -name 'incoming-*' -o -name '.conf.*'
"#;

const BIG: usize = 3 << 20;
/// The new revision adds the file, or replaces it.
const BEFORE: [&[&str]; 2] = [&[], &["small\n"]];

#[test]
fn accepted_commit_is_reported_even_if_the_working_copy_cannot_record_it() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.write("default/notes.txt", "own\n");
    machine.write("global/notes.txt", "shared\n");
    let metadata = machine.git("", &["rev-parse", "--absolute-git-dir"]);
    let obstacle = format!("{}/index.new", metadata.trim());
    fs::create_dir(&obstacle).unwrap();

    let output = machine.run("commit --add-all --message Notes --format json");

    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(!output.status.success(), "{result}");
    assert_eq!((server.revision("default"), server.revision("global")), (2, 2));
    assert_eq!(result["changed"], true, "{result}");
    assert_eq!([&result["revision"], &result["global_revision"]], [2, 2]);

    fs::remove_dir(&obstacle).unwrap();
    machine.ok("pull");
    machine.assert_clean();
}

#[test]
fn disk_too_full_for_the_pack_is_reported() {
    for before in BEFORE {
        let Some(printed) = pull_on_a_bad_disk(
            before,
            "cat /dev/zero >filler 2>/dev/null; truncate -s -20000 filler",
            "rm filler",
        ) else {
            return;
        };
        assert!(
            printed.contains("No space left on device\nhint: free some disk space"),
            "{printed}"
        );
    }
}

#[test]
fn disk_too_full_for_the_new_tree_is_reported() {
    for before in BEFORE {
        let Some(printed) = pull_on_a_bad_disk(
            before,
            "cat /dev/zero >filler 2>/dev/null; truncate -s -1000000 filler",
            "rm filler",
        ) else {
            return;
        };
        assert!(
            printed.contains("big.conf: No space left on device\nhint: free some disk space"),
            "{printed}"
        );
    }
}

#[test]
fn read_only_disk_is_reported() {
    for before in BEFORE {
        // A plain remount repeats the option uid=, which a user namespace rejects.
        let sabotage = "mount -o remount,bind,ro \"$root\"";
        let fix = "mount -o remount,bind,rw \"$root\"";
        let Some(printed) = pull_on_a_bad_disk(before, sabotage, fix) else { return };
        let expected = "Read-only file system\nhint: remount the file system read-write";
        assert!(printed.contains(expected), "{printed}");
    }
}

/// The output of the pull; `None` if this machine does not allow private mounts.
fn pull_on_a_bad_disk(before: &[&str], sabotage: &str, fix: &str) -> Option<String> {
    let wrapper = private_mounts()?;
    let server = Server::start();
    for content in before {
        server.git().clone_of("default").push_file("big.conf", content);
    }
    let machine = Machine::new(&server);
    let mut child = Command::new(&wrapper[0])
        .args(&wrapper[1..])
        .args(["sh", "-c", SCRIPT, "sh"])
        .arg(&machine.root)
        .args([&machine.fingerprint, &machine.server, sabotage, fix])
        .env("ECCFG", ECCFG)
        .env("ECCFG_PASSWORD", &machine.password)
        .env("ECCFG_RELOAD", "true")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().as_deref(), Some("ready"));
    // The compressed pack fits on the disk, but the file does not.
    server.git().clone_of("default").push_file("big.conf", vec![b'#'; BIG]);
    writeln!(child.stdin.take().unwrap(), "continue").unwrap();
    let printed: Vec<String> = lines.collect();
    child.wait().unwrap();
    let after = ["code 6", "unchanged", &format!("now {BIG}"), "?    local.conf"];
    assert_eq!(printed[printed.len() - after.len()..], after, "{printed:#?}");
    Some(printed.join("\n"))
}
