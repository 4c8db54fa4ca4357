//! Snapshots of the status in each state and of the history, and the decisions of `wait`.

use ecconfigd_api::{
    FailedNode, FailureStage, GateFigures, GateMetric, GateResult, GateVerdict, IncludedRevision,
    NodeFailure, NodeRevision, NodeSample, NodeState, NodeStatus, NumberedCommit, Release,
    RolloutOutcome, RolloutPhase, RolloutRecord, RolloutStatus, RolloutStop, RolloutWait,
    WaitReason, WaveRecord, WaveState, WaveStatus, WaveVerdict,
};

use super::status::{StatusContext, render};
use super::wait::{AwaitedChange, NodeTally};
use super::{gates, history, stop};
use crate::commands::nodes::WIDTH;

/// 2026-11-22 03:00:00 UTC.
const NOW: u64 = 1_795_316_400;

fn release(own: u64, global: u64) -> Release {
    let part = |revision: u64, kind: char| {
        let commit = git2::Oid::from_str(&format!("{kind}{revision:039}")).unwrap().into();
        NumberedCommit { commit, revision }
    };
    Release { own: part(own, 'a'), global: part(global, 'b') }
}

fn nodes(names: &str) -> NodeSample {
    let mut sample = NodeSample::default();
    names.split_whitespace().for_each(|name| sample.add(name));
    sample
}

fn included(subcluster: &str, revision: u64, subject: &str) -> IncludedRevision {
    IncludedRevision {
        change: ecconfigd_git::protocol::Id::from_bytes([revision as u8; 20]),
        subcluster: subcluster.into(),
        revision,
        author: "postmaster".into(),
        subject: subject.into(),
    }
}

fn waiting(reason: WaitReason) -> Option<RolloutWait> {
    Some(RolloutWait { reason, ..RolloutWait::default() })
}

/// Revision 14 of `default`, after revision 13.
fn status(state: RolloutPhase) -> RolloutStatus {
    RolloutStatus {
        subcluster: "default".into(),
        state,
        release: Some(release(14, 3)),
        revision: Some(14),
        stable: Some(release(13, 3)),
        completed: Some(13),
        includes: vec![included("default", 14, "Listen on port 587")],
        ..RolloutStatus::default()
    }
}

fn running() -> RolloutStatus {
    let wave = |name: &str, state| WaveStatus { name: name.into(), state, ..WaveStatus::default() };
    let wait =
        RolloutWait { reason: WaitReason::Updates, nodes: nodes("mta3"), until: Some(NOW + 170) };
    RolloutStatus {
        wave: Some(2),
        waves: Some(4),
        plan: vec![
            WaveStatus { healthy: nodes("mta1"), ..wave("canary", WaveState::Passed) },
            WaveStatus {
                updating: nodes("mta3"),
                healthy: nodes("mta7"),
                ..wave("25%", WaveState::Updating)
            },
            WaveStatus { pending: nodes("mta2 mta5 mta9"), ..wave("50%", WaveState::Pending) },
            WaveStatus {
                pending: nodes("mta4 mta6 mta8"),
                skipped: nodes("desk"),
                ..wave("100%", WaveState::Pending)
            },
        ],
        started: Some(NOW - 320),
        waiting: Some(wait),
        expected_end: Some(NOW + 900),
        ..status(RolloutPhase::Running)
    }
}

fn stopped() -> RolloutStatus {
    let failure = NodeFailure {
        stage: FailureStage::Reload,
        command: "ec_console /tmp/2025 config reload".into(),
        exit_status: Some(1),
        output: vec![
            "Reconfigure failed".into(),
            "cannot bind 10.0.4.17:587: Address already in use".into(),
        ],
        ..NodeFailure::default()
    };
    let stop = RolloutStop {
        has_nodes_ahead: false,
        change: ecconfigd_git::protocol::Id::from_hex(&b"3f2a91c0".repeat(5)).unwrap(),
        subcluster: "default".into(),
        release: release(14, 3),
        changes: 1,
        base: release(13, 3),
        time: NOW - 45,
        wave: Some(1),
        waves: Some(4),
        aborted_by: None,
        failed: 1,
        nodes: vec![FailedNode {
            node: "mta1".into(),
            reason: failure.reason(),
            failure: Some(failure.into()),
        }],
        gates: None,
    };
    RolloutStatus {
        wave: Some(1),
        waves: Some(4),
        stop: Some(stop),
        ..status(RolloutPhase::Stopped)
    }
}

#[track_caller]
fn text(status: &RolloutStatus) -> String {
    let lines = render(
        status,
        &StatusContext { width: WIDTH, now: NOW, local: Some("default"), nodes: None },
    );
    // Commands are never wrapped, so that they can be copied.
    assert!(
        lines.iter().all(|line| line.chars().count() <= WIDTH || line.contains('`')),
        "{lines:#?}"
    );
    let text = lines.join("\n") + "\n";
    assert_eq!(
        text.contains("stopped"),
        status.state == RolloutPhase::Stopped,
        "scripts search for it: {text}"
    );
    text
}

#[test]
fn guide_shows_the_real_output() {
    let guide = include_str!("../../../../../docs/rollouts.md");
    let record = |own, outcome, ago: u64, seconds: u64, reason: Option<&str>| RolloutRecord {
        release: release(own, 3),
        base: release(own - 1, 3),
        is_direct: own == 16,
        started: NOW - ago,
        ended: NOW - ago + seconds,
        waves: Vec::new(),
        outcome,
        reason: reason.map(str::to_owned),
        stopped_in: None,
        gates: None,
    };
    let mut records = [
        record(16, RolloutOutcome::Complete, 0, 32, None),
        record(14, RolloutOutcome::Stopped, 50, 5, Some("mta1: reload failed: Reconfigure failed")),
        record(13, RolloutOutcome::Complete, 86_400, 1260, None),
    ];
    let wave =
        |name: &str, names| WaveRecord { name: name.into(), started: NOW, nodes: nodes(names) };
    records[1].waves = vec![wave("canary", "mta1")];
    records[2].waves = vec![wave("canary", "mta1"), wave("100%", "mta2 mta3 mta4")];
    for output in [text(&running()), text(&stopped()), history::table(&records).join("\n") + "\n"] {
        assert!(
            guide.contains(&format!("```text\n{output}```")),
            "docs/rollouts.md lacks:\n{output}"
        );
    }
}

/// A verdict on the first wave, in which only the deferrals can be worse.
fn verdict(verdict: GateVerdict, is_enforced: bool, deferred: u64) -> WaveVerdict {
    let result = |metric, verdict, [updated, others]: [u64; 2]| {
        let figures =
            |nodes, events, messages| GateFigures { nodes, events, messages, seconds: 120 };
        let updated = figures(2, updated, 1204);
        let others = figures(38, others, 22_310);
        let is_volume = matches!(metric, GateMetric::Received | GateMetric::Delivered);
        let events = if is_volume { 6020 } else { 60 };
        let baseline = GateFigures { seconds: 600, ..figures(2, events, 6020) };
        GateResult { metric, verdict, updated, others, baseline, is_estimate: false, reply: None }
    };
    let results = vec![
        result(GateMetric::Rejected, GateVerdict::Passed, [12, 245]),
        result(GateMetric::Deferred, verdict, [deferred, 469]),
        result(GateMetric::Failed, GateVerdict::Passed, [5, 89]),
        result(GateMetric::Received, GateVerdict::Passed, [1192, 22_065]),
        result(GateMetric::Delivered, GateVerdict::Passed, [1199 - deferred, 21_752]),
        result(GateMetric::Backlog, GateVerdict::Passed, [0, 0]),
        result(GateMetric::Unaccounted, GateVerdict::Passed, [0, 0]),
    ];
    WaveVerdict { wave: 1, verdict, is_enforced, nodes: nodes("mta1 mta2"), results }
}

fn stopped_by_gates(verdict: WaveVerdict) -> RolloutStatus {
    let mut status = RolloutStatus { gates: vec![verdict.clone()], ..stopped() };
    let stop = status.stop.as_mut().unwrap();
    (stop.failed, stop.nodes, stop.gates) = (0, Vec::new(), Some(verdict.into()));
    status
}

#[test]
fn guide_shows_the_real_verdicts_of_gates() {
    let guide = include_str!("../../../../../docs/mail-checks.md");
    let mut baking = running();
    baking.plan[1].state = WaveState::Baking;
    let open = WaveVerdict { wave: 2, ..verdict(GateVerdict::Inconclusive, true, 77) };
    baking.gates = vec![verdict(GateVerdict::Passed, true, 25), open];
    let failed = |is_enforced| {
        let mut failed = verdict(GateVerdict::Failed, is_enforced, 258);
        failed.results[1].reply = Some("451 4.7.1 Try again later".to_owned());
        failed
    };
    let record = |own, outcome, reason, gates| RolloutRecord {
        release: release(own, 3),
        base: release(own - 1, 3),
        is_direct: false,
        started: NOW - (14 - own) * 86_400,
        ended: NOW - (14 - own) * 86_400 + 120,
        waves: Vec::new(),
        outcome,
        reason,
        stopped_in: None,
        gates: Some(gates),
    };
    let records = [
        record(14, RolloutOutcome::Stopped, Some(failed(true).reason()), failed(true)),
        record(13, RolloutOutcome::Complete, None, failed(false)),
        record(12, RolloutOutcome::Complete, None, verdict(GateVerdict::Passed, false, 25)),
    ];
    let stopped = text(&stopped_by_gates(failed(true)));
    assert_eq!(stopped.matches("21.4 %").count(), 1, "{stopped}");
    let outputs = [
        text(&baking).split("\n\n").nth(2).unwrap().to_owned(),
        stopped.split("\n\n").next().unwrap().to_owned(),
        history::table(&records).join("\n"),
    ];
    for output in outputs {
        assert!(guide.contains(&format!("```text\n{output}\n```")), "the guide lacks:\n{output}");
    }
}

#[test]
fn inconclusive_gates_show_only_the_undecided_figures() {
    let status = stopped_by_gates(verdict(GateVerdict::Inconclusive, true, 77));
    assert_eq!(
        super::status::cause(&status),
        [
            "  gates remained inconclusive on mta1, mta2",
            "    deferred: 6.4 % on 2 updated nodes, 2.1 % on 38 others",
            "    (1,204 and 22,310 messages)"
        ]
    );
}

#[test]
fn failure_of_gates_that_only_report_stays_visible() {
    let complete =
        |verdict| RolloutStatus { gates: vec![verdict], ..status(RolloutPhase::Complete) };
    let failed = complete(verdict(GateVerdict::Failed, false, 258));
    assert!(text(&failed).contains("Gates in wave 1: failed (report only)\n  deferred: 21.4 %"));
    assert!(text(&complete(verdict(GateVerdict::Passed, true, 25))).contains("\nGates: passed\n"));
    let global = RolloutStatus { subclusters: vec![failed], ..status(RolloutPhase::Running) };
    assert!(text(&global).contains("Gates in wave 1 of default: failed"));
    let warning = gates::warning(&global).unwrap();
    assert!(warning.starts_with("gates failed in wave 1 (report only)\ndeferred: 21.4 %"));
    assert_eq!(gates::warning(&complete(verdict(GateVerdict::Inconclusive, false, 77))), None);
}

#[test]
fn inconclusive_gates_offer_an_abort_and_warn_once_the_change_is_out() {
    let mut undecided = verdict(GateVerdict::Inconclusive, true, 77);
    undecided.results.iter_mut().for_each(|result| result.updated = GateFigures::default());
    let with =
        |state| RolloutStatus { wave: Some(1), gates: vec![undecided.clone()], ..status(state) };
    let paused = text(&with(RolloutPhase::Paused));
    assert!(paused.matches("no counters").count() == 1 && paused.contains("rollout abort"));
    assert_eq!(gates::warning(&with(RolloutPhase::Running)), None);
    assert_eq!(
        gates::warning(&with(RolloutPhase::Complete)).unwrap(),
        "gates remained inconclusive in wave 1\nno counters from the updated nodes"
    );
}

#[test]
fn settled_states_take_one_line() {
    let settled = |state| RolloutStatus {
        stable: Some(release(14, 3)),
        includes: Vec::new(),
        ..status(state)
    };
    let nodes = Some(NodeTally { running: 12, ..NodeTally::default() });
    let lines = render(
        &settled(RolloutPhase::Complete),
        &StatusContext {
            nodes,
            ..StatusContext { now: 0, local: None, nodes: None, width: WIDTH }
        },
    );
    assert_eq!(lines, ["Rollout of revision 14 is complete (12 of 12 nodes)."]);
}

#[test]
fn stable_release_that_has_failed_is_not_called_complete() {
    let tally = NodeTally { running: 1, failed: nodes("mta1 mta2"), ..NodeTally::default() };
    let context = StatusContext { now: 0, local: None, nodes: Some(tally), width: WIDTH };
    let lines = render(&status(RolloutPhase::Complete), &context);
    assert_eq!(lines[0], "Revision 14 is assigned to all nodes, but has failed on 2 of 3.");
}

#[test]
fn complete_rollout_names_what_is_unverified() {
    let status = RolloutStatus {
        needs_restart: nodes("mta1 mta2"),
        includes: Vec::new(),
        ..status(RolloutPhase::Complete)
    };
    assert_eq!(
        text(&status),
        "\
Rollout of revision 14 is complete.

Unverified:   the changes that need a restart. Restart the mail server on mta1,
              mta2
"
    );
}

#[test]
fn paused_rollout_with_a_queued_release() {
    let status = RolloutStatus {
        wave: Some(1),
        waves: Some(2),
        reason: Some("paused by admin".into()),
        waiting: waiting(WaitReason::Resume),
        queued: Some(release(14, 4)),
        includes: vec![
            included("default", 14, "Listen on port 587"),
            included("global", 4, "Add a relay"),
        ],
        ..status(RolloutPhase::Paused)
    };
    assert_eq!(
        text(&status),
        "\
Rollout of revision 14 is paused in wave 1 of 2.
  paused by admin

Waiting for:  an administrator to resume the rollout
Stable:       revision 13 with global revision 3
Queued:       revision 14 with global revision 4
Includes:     r14 | postmaster | Listen on port 587
              global r4 (queued) | postmaster | Add a relay

To continue, run `eccfg rollout resume --subcluster default`.
"
    );
}

#[test]
fn frozen_and_blocked_rollouts_say_why() {
    let frozen =
        RolloutStatus { waiting: waiting(WaitReason::Freeze), ..status(RolloutPhase::Frozen) };
    assert!(
        text(&frozen)
            .starts_with("Rollout of revision 14 is frozen.\n\nWaiting for:  the freeze to end\n")
    );
    let blocked = RolloutStatus {
        wave: Some(1),
        waves: Some(2),
        reason: Some("every mail server is held".into()),
        waiting: Some(RolloutWait {
            reason: WaitReason::MailServer,
            nodes: nodes("mta1"),
            ..RolloutWait::default()
        }),
        ..status(RolloutPhase::Blocked)
    };
    assert_eq!(
        text(&blocked),
        "\
Rollout of revision 14 is blocked in wave 1 of 2.
  every mail server is held

Waiting for:  a mail server to confirm the release (mta1)
Stable:       revision 13 with global revision 3
Includes:     r14 | postmaster | Listen on port 587

To see why no node counts, run `eccfg nodes`.
To stop it, run `eccfg rollout abort --subcluster default`.
To send it to all nodes, run `eccfg rollout promote --subcluster default`.
"
    );
}

#[test]
fn global_combines_the_subclusters() {
    let global = |revision| Release { own: release(0, revision).global, ..release(0, revision) };
    let part = |name: &str| RolloutStatus {
        subcluster: name.into(),
        release: Some(release(14, 4)),
        is_direct: name == "east",
        ..status(RolloutPhase::Running)
    };
    let plan = vec![WaveStatus {
        name: "100%".into(),
        state: WaveState::Baking,
        healthy: nodes("w1"),
        ..WaveStatus::default()
    }];
    let west = RolloutStatus {
        wave: Some(1),
        waves: Some(1),
        plan,
        waiting: waiting(WaitReason::Bake),
        ..part("west")
    };
    let status = RolloutStatus {
        subcluster: "global".into(),
        release: Some(global(4)),
        stable: Some(global(3)),
        includes: Vec::new(),
        plan: Vec::new(),
        subclusters: vec![part("east"), west.clone()],
        ..west
    };
    assert_eq!(
        text(&status),
        "\
Rollout of global revision 4 is in wave 1 of 1.

SUBCLUSTER  REVISION  GLOBAL  WAVE    STATE
east        14        4       -       running
west        14        4       1 of 1  running

Subcluster west:
WAVE    STATE   NODES
1 100%  baking  1 healthy: w1

Waiting for:  the bake time to end
Stable:       global revision 3
"
    );
    assert!(
        text(&part("east"))
            .starts_with("Rollout of revision 14 with global revision 4 is going to all")
    );
}

#[test]
fn many_nodes_fit_the_width_and_hostile_text_is_sanitized() {
    let mut status = running();
    let names: Vec<String> = (0..500).map(|number| format!("mta{number}.example.com")).collect();
    status.plan[3].pending = nodes(&names.join(" "));
    status.plan[0].name = "\x1b[2J".repeat(30);
    status.includes[0].subject = "a\nb\u{202e} ".repeat(50);
    let printed = text(&status);
    assert!(printed.contains("480") && !printed.contains(['\x1b', '\u{202e}']), "{printed}");
    let mut status = stopped();
    let node = &mut status.stop.as_mut().unwrap().nodes[0];
    node.failure.as_mut().unwrap().output[0] = "\x1b[2J\nTo fix it".into();
    assert!(!text(&status).contains('\x1b') && text(&status).matches("\nTo fix it").count() == 1);
}

#[test]
fn undo_command_covers_exactly_the_stopped_change() {
    let by_stop = "`eccfg undo`";
    for (own, global, changes, expected) in [
        (14, 3, 1, "`eccfg undo 14`"),
        (16, 3, 3, by_stop),
        (14, 4, 1, "`eccfg undo 14`"),
        (13, 4, 1, "`eccfg undo --global 4`"),
        (13, 5, 1, "`eccfg undo --global`"),
        (14, 4, 2, by_stop),
        (15, 4, 2, by_stop),
    ] {
        let mut status = stopped();
        let stop = status.stop.as_mut().unwrap();
        stop.release = release(own, global);
        stop.changes = changes;
        assert_eq!(
            stop::undo_command(&status, Some("default")).unwrap(),
            format!("run {expected}")
        );
    }
    assert_eq!(
        stop::undo_command(&stopped(), Some("west")).unwrap(),
        "run `eccfg undo --subcluster default 14`"
    );
}

fn change(revision: u64, global: Option<u64>) -> AwaitedChange {
    AwaitedChange { subcluster: "default".into(), revision, global }
}

#[test]
fn wait_covers_both_halves_and_ignores_a_status_that_predates_the_change() {
    let status = RolloutStatus { queued: Some(release(15, 4)), ..stopped() };
    for (change, is_stable, is_held_back) in [
        (change(12, None), true, false),
        (change(13, Some(3)), true, false),
        (change(13, Some(4)), false, true),
        (change(14, None), false, true),
        (change(15, Some(3)), false, true),
        (change(16, None), false, false),
    ] {
        let decision = (change.is_stable(&status), change.is_held_back(&status));
        assert_eq!(decision, (is_stable, is_held_back), "{} {:?}", change.revision, change.global);
    }
}

#[test]
fn node_runs_a_change_only_with_both_halves() {
    let node = |name: &str, [own, global]: [u64; 2], status: NodeStatus| NodeStatus {
        node: name.into(),
        subcluster: "default".into(),
        own: NodeRevision { revision: Some(own), assigned: Some(15), ..status.own },
        global: NodeRevision { revision: Some(global), assigned: Some(4), ..status.global },
        ..status
    };
    let ok = || NodeStatus { state: NodeState::Ok, running: true, ..NodeStatus::default() };
    let rejected = |revision| NodeStatus {
        state: NodeState::Failed,
        own: NodeRevision { rejected: Some(revision), ..NodeRevision::default() },
        ..ok()
    };
    let rows = [
        node("both", [15, 4], ok()),
        node("half", [15, 3], ok()),
        node("unconfirmed", [15, 4], NodeStatus { running: false, ..ok() }),
        node("failed", [13, 3], NodeStatus { update_failed: true, ..rejected(15) }),
        node("failed-earlier", [13, 3], rejected(14)),
        node("blocked", [13, 3], NodeStatus { update_failed: true, ..rejected(12) }),
        node("fix-untried", [13, 3], NodeStatus { update_failed: false, ..rejected(15) }),
        node("hook", [15, 4], NodeStatus { state: NodeState::Failed, running: false, ..ok() }),
        node("held", [13, 3], NodeStatus { held: true, ..ok() }),
        node("offline", [13, 3], NodeStatus { state: NodeState::Offline, ..ok() }),
    ];
    let tally = NodeTally::of(&rows, &change(14, Some(4)));
    let late = nodes("failed-earlier fix-untried half unconfirmed");
    assert_eq!((tally.running, tally.late), (1, late));
    let others = ["blocked failed hook", "held", "offline"].map(nodes);
    assert_eq!([tally.failed, tally.held, tally.offline], others);
}
