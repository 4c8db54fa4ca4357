//! Decides which revisions and secrets an undo exports to Subversion.

use std::collections::BTreeSet;

use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_base::print;
use ecconfigd_fleet::rollout::stable_global;
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_replication::{Cut, is_new_installation, lost_log, stored_secret_keys};
use ecconfigd_repository::BOOT;
use ecconfigd_subversion::import::{self, SecretHandling, SvnExport};

use crate::daemon::args::SecretsAction;
use crate::daemon::commands::audit;
use crate::daemon::failure::Failure;

/// The last commit of a subcluster that Subversion may get. Its nodes all install the newest revision and never revert,
/// so that must be one whose rollout is complete. `None` if no server has run here, so that nothing was held back.
pub(super) fn stable_commit(
    layout: &Layout,
    cut: Option<&Cut>,
    name: &str,
) -> Result<Option<Id>, Failure> {
    let Some(Cut { state, .. }) = cut else {
        if is_new_installation(layout) {
            return Ok(None);
        }
        let cause = lost_log(layout, "is missing or damaged");
        return Err(Failure::data(
            Message::new("cannot determine which revisions are stable").because(cause),
        ));
    };
    let rollout = |subcluster: &str| state.overrides_of(subcluster).rollout;

    // Subversion has one `global` for all subclusters, so some would get it too early, or get half of a change.
    let rollouts = state.subcluster_names().filter_map(|subcluster| rollout(subcluster));
    let globals: BTreeSet<Id> =
        rollouts.filter_map(|rollout| Some(stable_global([&*rollout])?.commit)).collect();
    if globals.len() > 1 {
        return Err(Failure::temporary(
            Message::new("cannot export while subclusters run different revisions of global")
                .note("complete or revert the changes that are rolling out, and try again")
                .hint("to list them, run `eccfg changes`"),
        ));
    }
    // A subcluster gets a stable release before it accepts its first commit.
    let stable = match name {
        GLOBAL => globals.first().copied(),
        _ => rollout(name).map(|rollout| rollout.stable.own.commit),
    };
    Ok(Some(stable.unwrap_or_else(|| state.value_of(name, BOOT))))
}

/// Selects a subcluster's new revisions up to `stable`, and decrypts or omits secrets. Writes nothing.
pub(super) fn prepare(
    layout: &Layout,
    name: &str,
    stable: Option<Id>,
    secrets: Option<SecretsAction>,
) -> Result<SvnExport, Failure> {
    let keys;
    let handling = match secrets {
        None => SecretHandling::Refuse,
        Some(SecretsAction::Omit) => SecretHandling::Omit,
        Some(SecretsAction::Decrypt) => {
            keys = stored_secret_keys(&layout.secret_keys(), name).map_err(Failure::system)?;
            SecretHandling::Decrypt(&keys)
        }
    };
    let repository = layout.repositories().join(name);
    let prepared = SvnExport::prepare(&repository, stable.map(Into::into), handling);
    prepared.map_err(|error| match error {
        import::Error::HasSecrets(_) => Failure::usage(
            Message::new(format!("cannot export subcluster {name}, because it has secrets"))
                .detail(error)
                .hint("to store them unencrypted in Subversion, add `--secrets decrypt`")
                .hint(
                    "to leave them out and copy them to those nodes yourself, add `--secrets \
                     omit`",
                ),
        ),
        import::Error::Undecryptable(_) => Failure::data(
            Message::new(format!("cannot export subcluster {name}"))
                .detail(error)
                .hint("to restore the key, see \"Keys for secrets\" in backup.md"),
        ),
        other => other.into(),
    })
}

/// Warns about the revisions and secrets that an export omits, and records one that decrypts secrets in the audit log.
pub(super) fn report(
    layout: &Layout,
    name: &str,
    export: &SvnExport,
    secrets: Option<SecretsAction>,
) {
    let (first, last) = export.unstable_revisions().into_inner();
    if first <= last {
        let revisions = if first == last {
            format!("revision {first}")
        } else {
            format!("revisions {first} to {last}")
        };
        print::warning(format_args!(
            "omitted {revisions} of subcluster {name}, whose rollout is not complete"
        ));
    }
    for path in export.omitted_secrets() {
        print::warning(format_args!("omitted the secret {path} of subcluster {name}"));
    }
    if secrets == Some(SecretsAction::Decrypt) && !export.revisions().is_empty() {
        audit::note(
            layout,
            format!("exported subcluster {name} to Subversion with decrypted secrets"),
        );
    }
}
