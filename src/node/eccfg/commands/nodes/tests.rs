//! Snapshots of the node table and of the details of one node.

use ecconfigd_api::{
    FailureStage, NodeFailure, NodeHealth, NodeRevision, NodeState, NodeStatus, SubclusterRevision,
};

use super::details::details;
use super::table::{WIDTH, node_table};

fn revision(number: u64, newest: u64) -> NodeRevision {
    NodeRevision {
        revision: Some(number),
        loaded: Some(number),
        newest: Some(newest),
        is_behind: number < newest,
        author: Some("postmaster".into()),
        since: Some(1000),
        ..NodeRevision::default()
    }
}

fn node(name: &str) -> NodeStatus {
    NodeStatus {
        node: name.into(),
        from: Some([10, 0, 4, 17].into()),
        subcluster: "default".into(),
        state: NodeState::Ok,
        own: revision(14, 14),
        global: revision(3, 3),
        seen: 1597,
        age: 3,
        has_mail_server: true,
        is_manager: false,
        health: NodeHealth::Healthy,
        health_checked: Some(1588),
        version: "1.0.0".into(),
        ..NodeStatus::default()
    }
}

fn failed_node(name: &str) -> NodeStatus {
    let failure = NodeFailure {
        stage: FailureStage::Health,
        revisions: vec![SubclusterRevision { subcluster: "default".into(), revision: 14 }],
        command: "ECCFG_HEALTH".into(),
        exit_status: Some(1),
        output: vec![
            "cannot bind 10.0.4.17:587: Address already in use".into(),
            "giving up".into(),
        ],
        ..NodeFailure::default()
    };
    NodeStatus {
        state: NodeState::Failed,
        own: revision(13, 14),
        error: Some(failure.reason()),
        failure: Some(Box::new(failure)),
        ..node(name)
    }
}

fn table(rows: &[NodeStatus]) -> Vec<String> {
    node_table(&Vec::from_iter(rows), rows, WIDTH)
}

#[test]
fn failed_node_is_told_from_one_whose_mail_server_is_down() {
    let down = NodeStatus { health: NodeHealth::Unhealthy, ..failed_node("mta2") };
    let mut lines = table(&[failed_node("mta1"), down]);
    lines.retain(|line| line.contains("not healthy"));
    assert_eq!(lines, ["mta2: the mail server is not healthy"]);
}

#[test]
fn table_has_one_row_per_node_then_problems_then_totals() {
    let edited = NodeStatus {
        state: NodeState::Drift,
        uncommitted: Some("default/common.conf".into()),
        ..node("mta3")
    };
    let rows = [node("mta1"), failed_node("mta2"), edited, node("mta4")];
    let expected = "\
NODE  SUBCLUSTER  REVISION  GLOBAL  SEEN     STATE
mta1  default     14        3       3 s ago  ok
mta2  default     13 of 14  3       3 s ago  failed
mta3  default     14        3       3 s ago  drift
mta4  default     14        3       3 s ago  ok

mta2: revision 14 failed its health check
  cannot bind 10.0.4.17:587: Address already in use
mta3: uncommitted changes: default/common.conf

4 nodes: 1 failed, 1 drift, 2 ok";
    assert_eq!(table(&rows).join("\n"), expected);
}

#[test]
fn details_show_the_failed_command_and_its_output() {
    let rows = [failed_node("mta2")];
    let expected = "\
Node:         mta2
State:        failed
Health:       healthy, checked 12 s ago
Subcluster:   default
Revision:     13 by postmaster, installed 10 min ago (latest is 14)
Global:       3 by postmaster, installed 10 min ago
Loaded:       revision 13 with global revision 3
Last seen:    3 s ago from 10.0.4.17
Version:      1.0.0
Error:        revision 14 failed its health check
Command:      ECCFG_HEALTH
Result:       exited with status 1
Output:
  cannot bind 10.0.4.17:587: Address already in use
  giving up";
    assert_eq!(details(&rows[0]).join("\n"), expected);
}

#[test]
fn report_without_failure_fields_shows_its_error_text() {
    let rows = [NodeStatus { failure: None, ..failed_node("mta2") }];
    let error = "health check failed: cannot bind 10.0.4.17:587: Address already in use";
    let expected = "mta2: health check failed\n  cannot bind 10.0.4.17:587: Address already in use";
    assert!(table(&rows).join("\n").contains(expected), "{:?}", table(&rows));
    assert!(details(&rows[0]).last().unwrap().contains(error));
}

#[test]
fn table_fits_80_columns_with_long_names_and_many_failures() {
    let long_names = |number| {
        let mut row = failed_node(&format!("{}{number:02}", "outbound-relay.".repeat(8)));
        row.subcluster = "transactional-".repeat(4);
        row
    };
    let lines = table(&(0..30).map(long_names).collect::<Vec<_>>());
    assert!(lines.iter().all(|line| line.chars().count() <= WIDTH), "{lines:#?}");
    assert!(lines[30].starts_with("outbound") && lines[30].contains("relay.29  "), "{lines:#?}");
    assert_eq!(lines[lines.len() - 3..], ["(and 20 more nodes)", "", "30 nodes: 30 failed"]);
}
