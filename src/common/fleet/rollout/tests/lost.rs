//! Nodes that are ahead of the servers. [`Site::run`] explains the scripts.

use ecconfigd_api::{ReleaseId, RolloutAction};
use ecconfigd_git::protocol::Id;

use super::Site;
use super::site::commit_id;
use crate::rollout::{CommandError, PlannerCommand};

/// A commit that no repository has.
fn unknown(number: u8) -> Id {
    Id::from_bytes([0xf0 | number; 20])
}

fn lost_own(number: u8) -> ReleaseId {
    ReleaseId { own: unknown(number), global: commit_id("global", 1) }
}

/// Has a node of `west` report a release from another epoch.
fn report_ahead(site: &mut Site, index: usize, release: ReleaseId) {
    let mut node = site.observation(&site.west[index], "confirmed");
    (node.agent.checked_out, node.agent.loaded) = (release, Some(release));
    node.agent.handled.as_mut().unwrap().epoch ^= 1 << 40;
    site.nodes.record(node);
    site.step();
}

/// `h` for each node of `west` that is held, `l` for one that may leave a lost release, and otherwise `-`.
fn holds(site: &Site) -> String {
    let letter = |node: &String| match site.assignment(node) {
        assignment if assignment.is_held => 'h',
        assignment if !assignment.lost.is_empty() => 'l',
        _ => '-',
    };
    site.west.iter().map(letter).collect()
}

fn restored(release: ReleaseId) -> Site {
    let mut site = Site::with_defaults("", 3);
    report_ahead(&mut site, 0, release);
    report_ahead(&mut site, 1, release);
    site
}

/// Commits to `name` with a retry that brings back these lost commits.
fn bring_back(site: &mut Site, name: &str, file: &'static str, numbers: &[u8]) {
    site.push(name, file, "retry");
    site.newest_options().restores = numbers.iter().map(|number| unknown(*number)).collect();
    site.step();
}

fn allow_older(site: &mut Site) {
    let release = site.status("west").target(RolloutAction::Retry).unwrap().id();
    let command = PlannerCommand::Control {
        subcluster: "west".into(),
        action: RolloutAction::Retry,
        release,
        stop_time: None,
        accepts: false,
        allows_older: true,
        by: "admin".into(),
    };
    site.execute(&command).unwrap();
}

#[test]
fn nodes_keep_a_lost_release_until_a_person_discards_it() {
    let mut site = restored(lost_own(1));
    assert_eq!(holds(&site), "hh-");
    let stop = site.status("west").stop.unwrap();
    assert_eq!(
        Vec::from_iter(stop.nodes.iter().map(|node| &node.node)),
        [&site.west[0], &site.west[1]]
    );
    assert_eq!(site.control(RolloutAction::Retry), Err(CommandError::NodesAhead));
    // The second commit restores the files of revision 1.
    site.run("commit a now, = stopped 111, commit a, = stopped 333");
    assert_eq!(holds(&site), "hh-");

    allow_older(&mut site);
    site.run("= complete 333");
    assert_eq!(holds(&site), "ll-");
    // The decision covers a node that reports late.
    report_ahead(&mut site, 2, lost_own(1));
    site.run("= complete 333");
    assert_eq!(holds(&site), "lll");
}

#[test]
fn node_does_not_go_back_while_the_commit_that_brings_its_files_back_rolls_out() {
    let mut site = restored(lost_own(1));
    bring_back(&mut site, "west", "a", &[1]);
    site.run("= running updates 211");
    assert_eq!(holds(&site), "lh-");
    site.run("abort, = stopped 111");
    assert_eq!(holds(&site), "hh-");
    site.run("retry, 0 confirmed, = running updates 222");
    assert_eq!(holds(&site), "-l-");
}

#[test]
fn commit_ends_the_stop_only_once_every_node_has_its_files_back() {
    let mut site = restored(lost_own(1));
    report_ahead(&mut site, 2, lost_own(2));
    site.run("commit a retry, = stopped 111");
    bring_back(&mut site, "west", "b", &[1]);
    site.run("= stopped 111");
    assert_eq!(holds(&site), "hhh");
    bring_back(&mut site, "west", "c", &[2]);
    site.run("= running updates 411");
}

#[test]
fn node_that_reports_late_stops_the_rollout_unless_its_files_are_back() {
    for (late, is_stopped) in [(1, false), (3, true)] {
        let mut site = restored(lost_own(2));
        bring_back(&mut site, "west", "a", &[1, 2]);
        report_ahead(&mut site, 2, lost_own(late));
        assert_eq!(site.status("west").stop.is_some(), is_stopped);
        assert!(holds(&site).ends_with('h'));
    }
}

#[test]
fn commit_to_global_brings_its_lost_revision_back_for_every_subcluster() {
    let mut site = restored(ReleaseId { own: commit_id("west", 1), global: unknown(1) });
    bring_back(&mut site, "global", "a", &[1]);
    assert_eq!(site.status("west").stop, None);
}

#[test]
fn node_keeps_a_change_that_the_backup_has_as_pending() {
    let mut site = Site::with_defaults("", 2);
    site.run("commit a now, 01 baking");
    site.epoch += 1;
    site.run("wait 1, = stopped 11");
    assert_eq!(holds(&site), "hh");
    site.run("retry, = running updates 22");
    assert_eq!(holds(&site), "ll");
}

#[test]
fn node_from_another_subcluster_is_not_ahead() {
    let site = restored(ReleaseId { own: commit_id("east", 7), global: commit_id("global", 1) });
    assert_eq!((site.summary().as_str(), holds(&site).as_str()), ("complete 111", "---"));
}

#[test]
fn key_stops_a_subcluster_only_once() {
    let mut site = restored(lost_own(1));
    allow_older(&mut site);
    report_ahead(&mut site, 0, lost_own(2));
    site.run("= complete 111");
    report_ahead(&mut site, 2, lost_own(2));
    site.run("= stopped 111");
}
