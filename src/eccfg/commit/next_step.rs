//! Reports how a new revision will reach the other nodes.

use ecconfigd_api::{RolloutPhase, RolloutStatus};
use ecconfigd_client as client;
use ecconfigd_client::{Remote, percent_encode};
use ecconfigd_momentum::IncludeTarget;
use ecconfigd_settings::{SETTINGS_NAME, Settings};
use ecconfigd_worktree::GLOBAL;

use crate::connection::best_effort::with_timeout;
use crate::session::Session;

/// How a revision will reach the other nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NextStep {
    NextPull,
    Waves,
    Frozen,
    /// The revision is already committed, so a slow or failed request only makes the message less specific.
    Unknown,
}

/// Prints what happens next to these revisions, each given as a subcluster and a number. Returns whether it reported
/// waves or a freeze.
pub fn print_next_steps(
    session: &Session,
    mut remote: Remote,
    revisions: Vec<(String, u64)>,
    has_custom_waves: bool,
) -> bool {
    if session.output.is_quiet || revisions.is_empty() {
        return false;
    }
    let steps: Option<Vec<(NextStep, String)>> = with_timeout(move || {
        let step = |(subcluster, revision): (String, u64)| {
            let step = next_step(&mut remote, &subcluster, revision, has_custom_waves);
            step.map(|step| (step, subcluster))
        };
        revisions.into_iter().map(step).collect()
    });
    let steps = steps.unwrap_or_else(|| vec![(NextStep::Unknown, String::new())]);
    let mut lines: Vec<String> =
        steps.iter().map(|(step, subcluster)| describe(session, *step, subcluster)).collect();
    lines.dedup();
    lines.iter().for_each(|line| session.output.info(line));
    steps.iter().any(|(step, _)| matches!(step, NextStep::Waves | NextStep::Frozen))
}

/// Like [`print_next_steps`] for one revision, but prints nothing if all nodes get it on their next pull.
pub fn print_delay(
    session: &Session,
    mut remote: Remote,
    subcluster: &str,
    revision: u64,
    has_custom_waves: bool,
) {
    if session.output.is_quiet {
        return;
    }
    let name = subcluster.to_owned();
    let step = with_timeout(move || next_step(&mut remote, &name, revision, has_custom_waves));
    let step = step.unwrap_or(NextStep::Unknown);
    if step != NextStep::NextPull {
        session.output.info(describe(session, step, subcluster));
    }
}

fn describe(session: &Session, step: NextStep, subcluster: &str) -> String {
    match step {
        NextStep::NextPull => {
            "Other nodes will apply the change on their next pull (see `eccfg nodes`).".to_owned()
        }
        NextStep::Waves => {
            let is_own = subcluster != GLOBAL
                && session.subcluster_or_own(None).is_ok_and(|own| own == subcluster);
            let option = if is_own { String::new() } else { format!(" --subcluster {subcluster}") };
            format!("The change will roll out in waves. To follow it, run `eccfg rollout{option}`.")
        }
        NextStep::Frozen => format!(
            "Rollouts of {subcluster} are frozen. Other nodes will get the change when the freeze is lifted."
        ),
        NextStep::Unknown => "To see which nodes have the change, run `eccfg nodes`.".to_owned(),
    }
}

fn next_step(
    remote: &mut Remote,
    subcluster: &str,
    revision: u64,
    has_custom_waves: bool,
) -> Result<NextStep, client::Error> {
    // The settings alone are not enough: a commit that changes them is not subject to its own waves or freeze.
    let status: RolloutStatus =
        remote.get(&format!("/subclusters/{}/rollout", percent_encode(subcluster)))?;
    if status.completed >= Some(revision) {
        return Ok(NextStep::NextPull);
    }
    if status.revision != Some(revision) || status.state != RolloutPhase::Running {
        return Ok(NextStep::Unknown);
    }
    if status.wave.is_some() {
        return Ok(NextStep::Waves);
    }
    // The rollout has not started, and the settings determine whether it will.
    let Some(settings) = latest_settings(remote)? else { return Ok(NextStep::Unknown) };
    let rollout = settings.rollout.of(subcluster);
    Ok(if rollout.is_frozen {
        NextStep::Frozen
    } else if has_custom_waves || !rollout.waves.is_empty() {
        NextStep::Waves
    } else {
        NextStep::NextPull
    })
}

/// The settings on the server, or `None` if they are invalid. The checked-out copy may be out of date, especially
/// during a freeze.
fn latest_settings(remote: &mut Remote) -> Result<Option<Settings>, client::Error> {
    Ok(match remote.read_path(&format!("{GLOBAL}/boot/{SETTINGS_NAME}"), None)? {
        Some(IncludeTarget::File(content)) => Settings::parse(&content).ok(),
        Some(_) => None,
        None => Some(Settings::default()),
    })
}
