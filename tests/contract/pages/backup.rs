//! Runs the commands in docs/backup.md verbatim, against a server with its own root.

use std::process::Command;

use crate::fixture::{BINARY, scratch_dir, succeeds};

const PAGE: &str = include_str!("../../../docs/backup.md");

/// Stand-ins for systemctl and the installed program.
const PRELUDE: &str = r#"
set -euo pipefail
ecconfigd() { "$BINARY" --root "$ROOT" "$@"; }
systemctl() {
    case $1 in
        stop) kill "$pid" && wait "$pid" ;;
        start | enable)
            : > "$LOG"
            "$BINARY" --root "$ROOT" --debug --listen 127.0.0.1:0 2> "$LOG" &
            pid=$!
            grep --quiet --max-count=1 ' started: ' <(tail --pid="$pid" --follow "$LOG")
            ;;
    esac
}

trap 'kill "$pid"' EXIT
systemctl start ecconfigd
"#;

#[test]
fn documented_backup_commands_work() {
    // The system tests run the rest, which needs several hosts.
    let (page, _) = PAGE.split_once("## Restore a whole cluster").unwrap();
    let blocks = page.split("```sh\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    let blocks: Vec<&str> = blocks.collect();
    assert!(blocks.len() >= 4, "too few command blocks on the page");
    let dir = scratch_dir();
    let root = dir.path().join("root");
    let home = dir.path().to_str().unwrap();
    let state = root.join("var/ecconfigd");
    let commands = blocks
        .concat()
        .replace("/root/", &format!("{home}/"))
        .replace("-C /root", &format!("-C {home}"));
    let commands = commands.replace("/var/ecconfigd", state.to_str().unwrap());
    let output = Command::new("timeout")
        .args(["60", "bash", "-c", &format!("{PRELUDE}{commands}\necconfigd verify")])
        .env("BINARY", BINARY)
        .env("ROOT", &root)
        .env("LOG", dir.path().join("log"))
        .env_remove("EXTRA_ARGS")
        .output()
        .unwrap();
    let printed = succeeds(output);
    assert_eq!(printed.matches("default          revision 1,").count(), 4, "{printed}");
    assert!(printed.contains("ecelerity.conf"), "{printed}");
}
