//! Tests rollouts with simulated nodes that always follow their assignment.

use std::time::{Duration, Instant, UNIX_EPOCH};

use ecconfigd_api::NodeReport;
use ecconfigd_git::protocol::Id;
use proptest::prelude::*;

use super::progress::{NodeProgress, Progress};
use super::wave_end::{Step, decide, end_wave};
use super::*;

pub(crate) const OLD: Target = target(1);
pub(crate) const NEW: Target = target(2);

const fn target(number: u8) -> Target {
    Target { commit: Id::from_bytes([number; 20]), revision: number as u64 }
}

fn all_at(target: Target) -> Rollouts {
    Rollouts::default().all_at(Some(target))
}

pub(crate) fn plan(waves: Vec<Wave>, at_once: u32, max_failed: u32) -> Plan {
    Plan {
        waves,
        bake: 0,
        max_failed,
        at_once,
        node_timeout: 90,
        reverts_on_failure: true,
        is_frozen: false,
    }
}

pub(crate) fn begun(plan: Plan) -> Rollouts {
    all_at(OLD).after(RolloutChange::Begin(NEW, plan, 0)).unwrap()
}

/// Runs the rollout until it stalls or ends. A node whose name contains `bad` fails. Returns the final state, and how
/// many nodes were assigned the revision at each step.
fn run(mut rollouts: Rollouts, names: &[String]) -> (Rollouts, Vec<usize>) {
    let mut assigned = Vec::new();
    for _ in 0..10_000 {
        let reached = |name: &&String| rollouts.target_for(name) == Some(NEW);
        assigned.push(names.iter().filter(reached).count());
        let Some(rollout) = rollouts.current() else { break };
        let nodes: Vec<NodeProgress> = names
            .iter()
            .map(|name| NodeProgress {
                name: name.clone(),
                progress: match (reached(&name), name.contains("bad")) {
                    (false, _) => Progress::Waiting,
                    (true, true) => Progress::Failed("line 1".into()),
                    (true, false) => Progress::Confirmed,
                },
            })
            .collect();
        let change = match decide(rollout, &nodes) {
            Step::Do(change) => change,
            Step::Watch => end_wave(rollout),
            Step::Wait => break,
        };
        rollouts = rollouts.after(change).unwrap();
    }
    (rollouts, assigned)
}

fn names(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("mta{number}")).collect()
}

#[test]
fn a_good_revision_reaches_all_nodes_wave_by_wave() {
    let waves = vec![Wave::Nodes(vec!["mta7".into()]), Wave::Share(10), Wave::Share(100)];
    let (rollouts, assigned) = run(begun(plan(waves, 1000, 0)), &names(50));
    assert_eq!(rollouts, Rollouts { serial: rollouts.serial, ..all_at(NEW) });
    let mut steps = assigned.clone();
    steps.dedup();
    assert!(steps.starts_with(&[0, 1]), "{steps:?}");
    let tenth = |name: &&String| name.as_str() == "mta7" || plan::bucket_of(name) <= u32::MAX / 10;
    assert!(steps.contains(&names(50).iter().filter(tenth).count()), "{steps:?}");
    assert_eq!(steps.last(), Some(&50));
}

#[test]
fn bad_revision_stops_after_its_first_wave_and_is_reverted() {
    let mut nodes = names(49);
    nodes.push("bad".into());
    let waves = vec![Wave::Nodes(vec!["bad".into(), "mta1".into()]), Wave::Share(100)];
    let (rollouts, assigned) = run(begun(plan(waves, 1000, 0)), &nodes);
    assert_eq!(assigned.iter().max(), Some(&2));
    assert!(rollouts.current().unwrap().is_stopped());
    assert!(nodes.iter().all(|name| rollouts.target_for(name) == Some(OLD)));
    assert_eq!(rollouts.withdrawn, [NEW.commit]);
    let again = rollouts.after(RolloutChange::Retry).unwrap();
    assert_eq!((again.withdrawn.len(), again.current().unwrap().attempt), (0, 1));
}

#[test]
fn unconfirmed_revision_does_not_advance() {
    let waves = vec![Wave::Nodes(vec!["mta1".into()]), Wave::Share(100)];
    let rollouts = begun(plan(waves, 10, 0)).after(RolloutChange::Release(u32::MAX)).unwrap();
    let decided = |progress| {
        let of = |name: &str, progress| NodeProgress { name: name.into(), progress };
        let nodes = [of("mta1", progress), of("mta2", Progress::Waiting)];
        decide(rollouts.current().unwrap(), &nodes)
    };
    assert_eq!(decided(Progress::Waiting), Step::Wait);
    assert_eq!(decided(Progress::Unproven), Step::Wait);
    assert_eq!(decided(Progress::Offline), Step::Wait);
    assert_eq!(decided(Progress::Confirmed), Step::Watch);
    assert_eq!(decide(rollouts.current().unwrap(), &[]), Step::Do(RolloutChange::Promote));
}

#[test]
fn newer_rollout_starts_from_each_nodes_current_revision() {
    let waves = vec![Wave::Nodes(vec!["mta1".into()]), Wave::Share(100)];
    let first = begun(plan(waves.clone(), 10, 0)).after(RolloutChange::Release(u32::MAX)).unwrap();
    let newer = target(3);
    let targets =
        |rollouts: &Rollouts| ["mta1", "mta2"].map(|name| rollouts.target_for(name).unwrap());
    let both = first.after(RolloutChange::Begin(newer, plan(waves, 10, 0), 0)).unwrap();
    assert_eq!(targets(&both), [NEW, OLD]);
    let released = both.after(RolloutChange::Release(u32::MAX)).unwrap();
    assert_eq!(targets(&released), [newer, OLD]);
    let stopped = released.after(RolloutChange::Stop("why".into())).unwrap();
    assert_eq!(targets(&stopped), [NEW, OLD]);
    assert_eq!(targets(&released.after(RolloutChange::Promote).unwrap()), [newer, newer]);
}

#[test]
fn held_node_keeps_its_revision_until_released() {
    let held = begun(plan(vec![Wave::Share(100)], 10, 0));
    let held = held.after(RolloutChange::Hold("MTA1".into(), OLD)).unwrap();
    let promoted = held.after(RolloutChange::Promote).unwrap();
    let targets = ["mta1", "mta2"].map(|name| promoted.target_for(name).unwrap());
    assert_eq!(targets, [OLD, NEW]);
    let free = promoted.after(RolloutChange::Unhold("mta1".into())).unwrap();
    assert_eq!(free.target_for("mta1"), Some(NEW));
    assert_eq!(free.after(RolloutChange::Unhold("mta1".into())), None);
}

#[test]
fn a_wave_ends_when_a_mail_server_has_run_the_revision_for_the_bake_time() {
    let plan = Plan { bake: 60, ..plan(vec![Wave::Share(100)], 10, 0) };
    let rollouts = begun(plan).after(RolloutChange::Release(u32::MAX)).unwrap();
    #[expect(clippy::disallowed_methods, reason = "an Instant cannot be constructed otherwise")]
    let (mut watch, start) = (RolloutWatch::default(), Instant::now());
    let mut at = |seconds, query: &str| {
        let query = format!("node=mta1&commit={}&{query}", NEW.commit);
        let report = NodeReport::parse(Some(&query), &["west".into()]).unwrap().unwrap();
        let passed = Duration::from_secs(seconds);
        let now = (start + passed, (UNIX_EPOCH + passed).into());
        watch.next_change("west", rollouts.current().unwrap(), &[(&report, now.1)], now)
    };
    assert_eq!(at(0, "confirmed=yes"), None);
    assert_eq!(at(60, "confirmed=no"), None);
    assert_eq!(at(130, "reload=failed&unjudged=1"), None);
    assert_eq!(at(200, "confirmed=yes"), None, "the bake time starts again");
    assert_eq!(at(259, "confirmed=yes"), None);
    assert_eq!(at(260, "confirmed=yes"), Some(RolloutChange::Promote));
    assert!(matches!(at(261, "reload=failed"), Some(RolloutChange::Stop(_))));
}

proptest! {
    #[test]
    fn rollout_respects_the_concurrency_limit_and_completes(
        count in 1_usize..200, share in 1_u8..100, at_once in 1_u32..30,
    ) {
        let waves = vec![Wave::Share(share), Wave::Share(100)];
        let (rollouts, assigned) = run(begun(plan(waves, at_once, 0)), &names(count));
        prop_assert!(rollouts.current().is_none());
        let largest = assigned.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).max();
        prop_assert!(largest.unwrap_or_default() <= at_once as usize, "{assigned:?}");
    }
}
