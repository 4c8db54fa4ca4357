//! Reports how a new revision will reach the other nodes.

use ecconfigd_api::{RolloutPhase, RolloutStatus};
use ecconfigd_client as client;
use ecconfigd_client::{Remote, percent_encode};
use ecconfigd_momentum::IncludeTarget;
use ecconfigd_settings::{SETTINGS_NAME, Settings};
use ecconfigd_worktree::GLOBAL;

use crate::cli::args::DeployOptions;
use crate::connection::best_effort::with_timeout;
use crate::output::Output;

const NEXT_PULL: &str = "Other nodes will apply the change on their next pull (see `eccfg nodes`).";
const UNKNOWN: &str = "To see which nodes have the change, run `eccfg nodes`.";

/// Prints what happens next to these revisions, each given as a subcluster and a number. They are already committed,
/// so a slow or failed request only makes the message less specific.
pub fn print_next_steps(
    output: Output,
    mut remote: Remote,
    options: &DeployOptions,
    revisions: Vec<(String, u64)>,
) {
    if output.is_quiet || revisions.is_empty() {
        return;
    }
    let has_custom_waves = options.waves.is_some();
    let steps: Option<Vec<String>> = with_timeout(move || {
        let step = |(subcluster, revision): (String, u64)| {
            next_step(&mut remote, &subcluster, revision, has_custom_waves)
        };
        revisions.into_iter().map(step).collect()
    });
    let mut steps = steps.unwrap_or_else(|| vec![UNKNOWN.to_owned()]);
    steps.dedup();
    steps.iter().for_each(|step| output.info(step));
}

fn next_step(
    remote: &mut Remote,
    subcluster: &str,
    revision: u64,
    has_custom_waves: bool,
) -> Result<String, client::Error> {
    // The settings alone are not enough: a commit that changes them is not subject to its own waves or freeze.
    let status: RolloutStatus =
        remote.get(&format!("/subclusters/{}/rollout", percent_encode(subcluster)))?;
    if status.completed >= Some(revision) {
        return Ok(NEXT_PULL.to_owned());
    }
    if status.revision != Some(revision) || status.state != RolloutPhase::Running {
        return Ok(UNKNOWN.to_owned());
    }
    let option = if subcluster == GLOBAL { " --subcluster global" } else { "" };
    let in_waves =
        format!("The change will roll out in waves. To follow it, run `eccfg rollout{option}`.");
    if status.wave.is_some() {
        return Ok(in_waves);
    }
    // The rollout has not started, and the settings determine whether it will.
    let Some(settings) = latest_settings(remote)? else { return Ok(UNKNOWN.to_owned()) };
    let rollout = settings.rollout.of(subcluster);
    Ok(if rollout.is_frozen {
        format!(
            "Rollouts of {subcluster} are frozen. Other nodes will get the change when the freeze is lifted."
        )
    } else if has_custom_waves || !rollout.waves.is_empty() {
        in_waves
    } else {
        NEXT_PULL.to_owned()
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
