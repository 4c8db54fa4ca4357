//! `ecconfigd export-svn`, and the export that `takeover --undo` shares with it.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufWriter, IsTerminal, Write, stdout};

use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_base::{files, print};
use ecconfigd_git::protocol::Id;
use ecconfigd_replication::{Cut, stored_secret_keys};
use ecconfigd_repository::{BOOT, SubclusterName};
use ecconfigd_subversion::import::{self, SecretHandling, SvnExport};

use super::{audit, local_server};
use crate::daemon::args::{Args, SecretsAction};
use crate::daemon::failure::Failure;

/// The file in a repository that records the value of `--secrets`.
const ACTION_FILE: &str = "svn-export-secrets";

/// Writes a dump to standard output.
///
/// # Errors
/// If the subcluster or revision does not exist, it has secrets and `secrets` is `None`, or the dump cannot be written.
pub(super) fn run(
    args: &Args,
    name: &SubclusterName,
    after: Option<u64>,
    secrets: Option<SecretsAction>,
) -> Result<(), Failure> {
    let layout = &args.layout();
    if !layout.repositories().join(name.as_str()).exists() {
        return Err(Failure::usage(format!("subcluster \"{name}\" does not exist")));
    }
    if stdout().is_terminal() {
        return Err(Failure::usage(
            Message::new("cannot write a dump to a terminal")
                .hint("redirect it to a file, or pipe it to `svnadmin load`"),
        ));
    }
    let stable = stable_commit(&local_server::cut(args)?, name.as_str())?;
    let export = prepare(layout, name.as_str(), after, stable, secrets)?;
    if let Some(action) = secrets {
        ensure_same_action(layout, name, action)?;
    }
    report(layout, name.as_str(), &export, secrets);
    let mut output = BufWriter::new(stdout());
    export.write(&mut output)?;
    Ok(output.flush().map_err(import::Error::Io)?)
}

/// Records the action for the secrets of a subcluster, and rejects any other. A dump contains only changes, so it would
/// silently lack a file, or leave a plaintext behind. Only the administrator knows which dumps Subversion has loaded.
fn ensure_same_action(
    layout: &Layout,
    name: &SubclusterName,
    action: SecretsAction,
) -> Result<(), Failure> {
    let path = layout.repositories().join(name.as_str()).join(ACTION_FILE);
    let word = match action {
        SecretsAction::Decrypt => "decrypt",
        SecretsAction::Omit => "omit",
    };
    let recorded = files::if_present(fs::read_to_string(&path));
    let recorded = recorded
        .map_err(|error| Failure::system(format!("cannot read {}: {error}", path.display())))?;
    match recorded {
        Some(earlier) if earlier == word => Ok(()),
        Some(earlier) => Err(Failure::usage(
            Message::new(format!("cannot export subcluster {name} with `--secrets {word}`"))
                .detail(format!("earlier revisions were exported with `--secrets {earlier}`"))
                .hint(format!("to continue, add `--secrets {earlier}` instead"))
                .hint(format!(
                    "if Subversion has loaded none of those dumps, run `rm {}`",
                    path.display()
                )),
        )),
        None => files::replace_private(&path, word)
            .map_err(|error| Failure::cannot_write(&path, &error)),
    }
}

/// The last commit of a subcluster that Subversion may get. Its nodes all install the newest revision and never revert,
/// so that must be one whose rollout is complete. `None` if no server has run here, so that nothing was held back.
pub(super) fn stable_commit(cut: &Cut, name: &str) -> Result<Option<Id>, Failure> {
    if let Some(cause) = &cut.lost_log {
        return Err(Failure::data(
            Message::new("cannot determine which revisions are stable").detail(cause),
        ));
    }
    let Some(state) = &cut.state else { return Ok(None) };
    let stable = |subcluster: &str| state.overrides_of(subcluster).rollout?.stable();

    // Subversion has one `global` for all subclusters, so some would get it too early, or get half of a change.
    let releases = state.subcluster_names().filter_map(|subcluster| stable(subcluster));
    let globals: BTreeSet<u64> = releases.map(|release| release.global.revision).collect();
    if globals.len() > 1 {
        return Err(Failure::temporary(
            Message::new("cannot export while subclusters run different revisions of global")
                .note("complete or revert the changes that are rolling out, and try again")
                .hint("to list them, run `eccfg changes`"),
        ));
    }
    // A subcluster gets a stable release before it accepts its first commit.
    Ok(Some(stable(name).map_or_else(|| state.value_of(name, BOOT), |release| release.own.commit)))
}

/// Selects a subcluster's revisions after `after` and up to `stable`, and decrypts or omits secrets. Writes nothing.
pub(super) fn prepare(
    layout: &Layout,
    name: &str,
    after: Option<u64>,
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
    let prepared = SvnExport::prepare(&repository, after, stable.map(Into::into), handling);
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
    // A job may export every minute, and mostly finds nothing new.
    if secrets == Some(SecretsAction::Decrypt) && !export.revisions().is_empty() {
        audit::note(
            layout,
            format!("exported subcluster {name} to Subversion with decrypted secrets"),
        );
    }
}
