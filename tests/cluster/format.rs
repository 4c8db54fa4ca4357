//! The cluster's format. tests/history/upgrade runs two builds together.

use std::fs;
use std::process::Command;

use ecconfigd_base::state_format::NEWEST_FORMAT;
use serde_json::{Value, json};

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, succeeds};
use crate::member_client::MemberClient;

/// The format that an upgraded server adds.
const NEXT_FORMAT: u32 = NEWEST_FORMAT + 1;

fn format_on_disk(machines: &Machines, number: usize) -> u32 {
    let file = machines.all[number].root().join("var/ecconfigd/format");
    fs::read_to_string(file).unwrap().trim().parse().unwrap()
}

#[test]
fn format_waits_for_a_read_replica_and_is_copied_to_directories_and_backups() {
    let mut machines = Machines::standalone(2);
    machines.list(&[0, 1]);
    // A new log takes its format from the directory.
    machines.stop(0);
    let state = machines.all[0].root().join("var/ecconfigd");
    fs::remove_dir_all(state.join("cluster")).unwrap();
    succeeds(machines.ecconfigd(0, &["recover", "--force-new-cluster"]));
    machines.start_upgraded_with_format_held(0);

    succeeds(machines.try_join(1));
    machines.stop(1);
    // A server that an upgraded version has created falls back to the cluster's format.
    fs::write(machines.all[1].root().join("var/ecconfigd/format"), NEXT_FORMAT.to_string())
        .unwrap();
    machines.start_upgraded(1, &["--read-replica"]);
    machines.catch_up(1);
    assert_eq!(format_on_disk(&machines, 1), NEWEST_FORMAT);

    machines.kill(1);
    machines.kill(0);
    machines.start_upgraded(0, &[]);
    machines.all[0].running().wait_for_log("not every member is ready for a newer cluster format");
    let backup = machines.all[0].root().join("backup.tar");
    let backup = backup.to_str().unwrap();
    succeeds(machines.ecconfigd(0, &["backup", backup]));
    let header =
        Command::new("tar").args(["-xOf", backup, "ecconfigd-backup/format.json"]).output();
    let header: Value = serde_json::from_str(&succeeds(header.unwrap())).unwrap();
    assert_eq!(header["format"], NEWEST_FORMAT);

    let raised = format!("the cluster format is now {NEXT_FORMAT}");
    machines.start_upgraded(1, &["--read-replica"]);
    for number in 0..2 {
        machines.all[number].running().wait_for_log(&raised);
        assert_eq!(format_on_disk(&machines, number), NEXT_FORMAT);
    }
    assert_eq!(machines.curl(0, "/members").send().json()["format"], NEXT_FORMAT);
    assert_later_snapshot_is_rejected(&machines);

    // A restore returns to the backup's format, which a standalone server raises by itself.
    machines.kill(1);
    machines.kill(0);
    fs::remove_dir_all(&state).unwrap();
    succeeds(machines.ecconfigd(0, &["restore", "--force-new-cluster", backup]));
    assert_eq!(format_on_disk(&machines, 0), NEWEST_FORMAT);
    machines.start_upgraded(0, &[]);
    eventually("the format is raised", || format_on_disk(&machines, 0) == NEXT_FORMAT);
}

fn assert_later_snapshot_is_rejected(machines: &Machines) {
    let replica = machines.all[1].running();
    let mut leader =
        MemberClient::connect(machines.all[0].root(), replica.address, &replica.root).unwrap();
    let snapshot = json!({ "manifest": { "format": NEXT_FORMAT + 1 } });
    let (_, reason) = leader.request("/v1/snapshot", &snapshot.to_string()).unwrap();
    assert!(reason.contains("needs a newer ecconfigd"), "{reason}");
    replica.wait_for_log("upgrade this server");
}
