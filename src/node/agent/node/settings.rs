//! Reads the settings from a working copy's history. Uncommitted changes to the settings file have no effect.

use ecconfigd_api::AssignedSettings;
use ecconfigd_fleet::probe;
use ecconfigd_git::file_history;
use ecconfigd_settings::{
    ActiveSettings, MAX_SEARCHED_REVISIONS, MAX_SETTINGS_SIZE, SETTINGS_NAME, Settings,
};
use ecconfigd_worktree::{GLOBAL, WorkingCopy};
use git2::{Oid, Repository};

/// The settings in effect at a commit of `global`, selected as on the server. Falls back to the defaults if the history
/// is unreadable, which is safe because the server enforces the rules.
pub fn settings_at(global: &Repository, commit: Oid) -> Settings {
    let versions = file_history::versions(
        global,
        commit.into(),
        SETTINGS_NAME,
        MAX_SEARCHED_REVISIONS,
        MAX_SETTINGS_SIZE,
    );
    ActiveSettings::select(versions).unwrap_or_default().settings
}

/// The settings at these commits, one per checkout.
pub(super) fn settings_in(working_copy: &WorkingCopy, commits: &[Oid]) -> Settings {
    for (checkout, &commit) in working_copy.checkouts.iter().zip(commits) {
        if checkout.subcluster == GLOBAL {
            return settings_at(&checkout.repository, commit);
        }
    }
    Settings::default()
}

/// The settings at the checked-out commits.
pub(crate) fn checked_out_settings(working_copy: &WorkingCopy) -> Settings {
    let heads = working_copy.heads().unwrap_or_default().into_iter();
    settings_in(working_copy, &heads.map_while(|head| head).collect::<Vec<_>>())
}

/// The `nodes` stanza for the working copy's subcluster, for an assignment that has no settings.
pub fn node_settings(working_copy: &WorkingCopy) -> AssignedSettings {
    let settings = checked_out_settings(working_copy);
    let subcluster = &working_copy.own_checkout().subcluster;
    let nodes = settings.nodes.of(subcluster);
    AssignedSettings {
        confirm: nodes.confirm,
        restore_after: nodes.restore_delay(),
        probe: probe::rules_for(&settings, subcluster, false).map(Box::new),
        // Servers that send no settings have no gates.
        has_gates: false,
    }
}
