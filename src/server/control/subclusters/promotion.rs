//! Applies a change of another subcluster. This only computes the files, which the caller then previews or commits.

use std::collections::BTreeSet;

use ecconfigd_api::{ChangeSelector, SubclusterRevision, stopped_source};
use ecconfigd_base::message::Message;
use ecconfigd_changes::prepare;
use ecconfigd_changes::prepare::{MergedRevision, PickedSecrets};
use ecconfigd_git::protocol::Id;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Action;
use ecconfigd_repository::Subcluster;

use super::Administrator;
use crate::error::Error;
use crate::push::select;
use crate::rollouts::local_status;
use crate::{App, included, secrets};

/// What the result of a cherry-pick or a copy is needed for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PickPurpose {
    /// Nothing is written: no key is created, no audit record is added, and new secrets stay as they are.
    Preview,
    /// New secrets are encrypted for the target.
    Commit,
}

/// Fails if a stop holds back this revision, because the stop would not apply to a copy of its files. Blocks.
pub(crate) fn require_not_stopped(app: &App, name: &str, revision: u64) -> Result<(), Error> {
    if app.log.state().has_safe_defaults() && local_status(app, name).holds_back(revision) {
        return Err(Error::Rejected(stopped_source(name, revision)));
    }
    Ok(())
}

/// Applies the change that has this revision of `source` to `target`. Its half in `global` needs no copy. Blocks.
///
/// # Errors
/// If a subcluster or the revision does not exist, only one of them is `global`, or the caller may not read the files
/// or the changed secrets.
pub(crate) fn cherry_pick(
    administrator: &Administrator,
    source: &SubclusterRevision,
    paths: &[String],
    target: &str,
    purpose: PickPurpose,
) -> Result<MergedRevision, Error> {
    let revision = source.revision;
    let source = source.subcluster.as_str();
    if (source == GLOBAL) != (target == GLOBAL) {
        let text = "cannot cherry-pick between global and another subcluster";
        return Err(Error::BadRequest(text.into()));
    }
    let Administrator { app, caller, .. } = administrator;
    for name in [source, target] {
        app.authorize(caller.actor(), Action::ReadFiles(name))?;
    }
    let selection = select(app, caller, source, &ChangeSelector::Revision(revision))?;
    require_not_stopped(app, source, revision)?;
    // Whoever names files has asked for a part of the change.
    for other in selection.parts.iter().filter(|part| part.subcluster != source && paths.is_empty())
    {
        let name = &other.subcluster;
        if !other
            .revisions()
            .all(|number| included::contains(app, name, other.newest.commit, number))
        {
            let message = Message::new(format!(
                "cannot cherry-pick: the change also has a half in {name}, which has been undone"
            ))
            .hint(format!("first undo that undo; to find it, run `eccfg log --subcluster {name}`"));
            return Err(Error::Rejected(message));
        }
    }
    let own = selection.parts.iter().find(|part| part.subcluster == source);
    let change = own.and_then(|part| part.spans.first().copied());
    let change = change.expect("the selection has the revision that was named");
    let source = app.store.get(source)?;
    let target = app.store.get(target)?;
    let secrets = CallerSecrets { administrator, source: &source, target: &target, purpose };
    prepare::cherry_pick(&source, &target, change, paths, &secrets)
}

/// The secrets of a source and a target, as far as the caller may read them.
struct CallerSecrets<'a> {
    administrator: &'a Administrator,
    source: &'a Subcluster,
    target: &'a Subcluster,
    purpose: PickPurpose,
}

impl PickedSecrets for CallerSecrets<'_> {
    type Error = Error;

    fn same(&self, sides: [(&Subcluster, Id); 2]) -> Result<BTreeSet<String>, Error> {
        secrets::same(self.administrator, sides)
    }

    fn reencrypt(&self, commit: Id, names: &[String]) -> Result<Option<Vec<String>>, Error> {
        if self.purpose == PickPurpose::Preview {
            return Ok(None);
        }
        secrets::reencrypt(self.administrator, self.source, self.target, commit, names).map(Some)
    }
}
