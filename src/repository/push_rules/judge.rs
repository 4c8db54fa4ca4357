//! Judges a push: each reference is allowed or refused by itself.

use std::collections::HashSet;
use std::sync::Arc;

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_policy::roles::PushRights;
use ecconfigd_policy::{ChangeSource, ConfigChange, PolicyRejection};
use ecconfigd_settings::ActiveSettings;
use git2::{ErrorClass, ObjectType, Oid, Repository};

use super::changed_paths::changed_between;
use super::commit_rules;
use super::content::PushedContent;
use super::fast_forward;
use super::others_revisions::OthersRevisions;
use crate::checks::LiveChange;
use crate::proposals::{APPROVALS, base_of, is_proposal_name};
use crate::refs::ref_names;
use crate::{BOOT, Error, Findings, Quarantine, RUNNING, Store, Subcluster, active_settings};

/// Maximum number of changed paths that are listed for the log.
const MAX_PATHS: usize = 20;

/// The account that pushes.
#[derive(Clone, Copy, Debug)]
pub struct Pusher<'a> {
    /// Its name.
    pub account: &'a str,
    /// What it may write.
    pub rights: PushRights<'a>,
    /// Why it wants the new files to go live, whatever the checks find in them.
    pub force_invalid: Option<&'a str>,
    /// Where its commits come from.
    pub source: ChangeSource<'a>,
}

/// The judgement on a push.
#[derive(Debug, Default)]
pub struct Judgement {
    /// On each reference.
    pub verdicts: Vec<Verdict>,
    /// What the checks have found in the new files, if the live configuration changes.
    pub findings: Findings,
    /// Why the new files go live although they have errors.
    pub forced: Option<String>,
}

/// The judgement on one reference.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The reference may change.
    Allowed {
        /// The first paths of files that the change affects, if it is one of `boot` or `running`.
        paths: Vec<String>,
        /// How many more files the change affects.
        more: usize,
        /// New revisions of the live configuration that name another author than the account.
        of_others: OthersRevisions,
    },
    /// The reference may not change. The reason is for the client.
    Refused(Problem),
}

/// Judges each command of a push by itself. Objects are looked up in the quarantine too.
/// `should_continue` tells whether the client still waits for the answer.
///
/// # Errors
/// [`Error::Cancelled`] if the client does not wait any more, others if the repository cannot be
/// read.
pub fn judge(
    store: &Store,
    subcluster: &Subcluster,
    quarantine: Option<&Quarantine>,
    commands: &[RefCommand],
    pusher: Pusher<'_>,
    should_continue: &dyn Fn() -> bool,
) -> Result<Judgement, Error> {
    let snapshot = subcluster.snapshot();
    let active =
        &if commands.iter().any(is_for_live) { active_settings(store)? } else { Arc::default() };
    let judge_all = |repository: &Repository| {
        let name = subcluster.name().as_str();
        let content =
            PushedContent { repository, snapshot: &snapshot, subcluster: name, should_continue };
        let checked = match pusher.rights {
            PushRights::All => content.check_together(commands),
            _ => HashSet::new(),
        };
        let judge = Judge { repository, subcluster, content, checked, pusher, active };
        let mut names = HashSet::new();
        let verdicts = commands.iter().map(|command| match names.insert(&command.name) {
            true => judge.judge(command),
            false => refused("it is named twice in one push"),
        });
        let mut judgement =
            Judgement { verdicts: verdicts.collect::<Result<_, _>>()?, ..Default::default() };
        judge.check_files(store, commands, &mut judgement)?;
        Ok(judgement)
    };
    match quarantine {
        Some(quarantine) => judge_all(&quarantine.repository(subcluster)?),
        None => subcluster.read(judge_all),
    }
}

/// Whether a command changes the live configuration, or proposes that.
fn is_for_live(command: &RefCommand) -> bool {
    !command.new.is_zero() && (command.name == BOOT || command.name.starts_with(PROPOSALS))
}

/// Whether libgit2 failed because an object is invalid.
fn is_unreadable(error: &git2::Error) -> bool {
    use ErrorClass::{Invalid, Object, Tag, Tree};
    matches!(error.class(), Invalid | Object | Tag | Tree)
}

struct Judge<'a> {
    repository: &'a Repository,
    subcluster: &'a Subcluster,
    content: PushedContent<'a>,
    /// The commits whose content has been found in order.
    checked: HashSet<Oid>,
    /// The defaults, if no command is for the live configuration.
    active: &'a ActiveSettings,
    pusher: Pusher<'a>,
}

fn refused(reason: impl Into<String>) -> Result<Verdict, Error> {
    Ok(Verdict::Refused(Problem::new(ErrorCode::Rejected, reason)))
}

impl Judge<'_> {
    fn judge(&self, command: &RefCommand) -> Result<Verdict, Error> {
        let name = command.name.as_str();
        if !ref_names::is_allowed(name) {
            return refused("only branches and tags are kept here");
        }
        if !ref_names::is_valid(name) {
            return refused("no branch or tag can have this name");
        }
        if let Err(rejection) = self.pusher.rights.check_reference(name) {
            return refused(rejection.to_string());
        }
        if name.starts_with(APPROVALS) {
            return refused("only the server writes below approvals/: use eccfg approve");
        }
        if command.new.is_zero() {
            return match ref_names::is_protected(name) {
                true => refused("this branch cannot be deleted"),
                false => Ok(Verdict::Allowed {
                    paths: Vec::new(),
                    more: 0,
                    of_others: OthersRevisions::default(),
                }),
            };
        }
        // After the check of deletions: an older reference with such a name can still be deleted.
        if ref_names::is_misleading(name) {
            return refused("git would take this name for another thing, or another thing for it");
        }
        if name.strip_prefix(PROPOSALS).is_some_and(|name| !is_proposal_name(name)) {
            return refused("the name of a proposal is one word of letters, digits, dots, - and _");
        }
        if [APPROVALS, PROPOSALS].iter().any(|kept| kept.strip_suffix('/') == Some(name)) {
            return refused("a branch of this name would be in the way of proposals");
        }
        match self.judge_objects(command) {
            Err(Error::Git(e)) if e.code() == git2::ErrorCode::NotFound => {
                refused("the push is incomplete: objects are missing")
            }
            // Compares text: libgit2 rejects such a tree while parsing it, and has no code for that.
            Err(Error::Git(e)) if e.message().contains("duplicate entries") => {
                refused("an entry of a directory is out of order or there twice")
            }
            // The objects of the repository can be read, so the damaged one came with the push.
            Err(Error::Git(e)) if is_unreadable(&e) => refused("the push holds a damaged object"),
            Err(Error::BadPack(reason)) => refused(reason),
            other => other,
        }
    }

    fn judge_objects(&self, command: &RefCommand) -> Result<Verdict, Error> {
        let target = self.repository.find_object(command.new.into(), None)?;
        self.content.check_tags(target.as_tag().cloned())?;
        if command.name.starts_with("refs/heads/") && target.kind() != Some(ObjectType::Commit) {
            return refused("a branch must point to a commit");
        }
        let tip = match target.peel_to_commit() {
            Ok(commit) => commit.id(),
            Err(_) => return refused("a tag must lead to a commit"),
        };
        if let Some(reason) = fast_forward::check(self.repository, command, tip)? {
            return Ok(Verdict::Refused(Problem::new(ErrorCode::Stale, reason)));
        }
        if !self.checked.contains(&tip) {
            self.content.check(tip)?;
        }
        let mut paths = match is_for_live(command) || command.name == RUNNING {
            true => changed_between(self.repository, self.before(command)?, tip)?,
            false => Vec::new(),
        };
        if is_for_live(command) {
            self.content.check_live(tip, &paths)?;
            if let Some(rejection) = self.check_rules(command, &paths)? {
                return Ok(Verdict::Refused(rejection.into()));
            }
        }
        if let Err(rejection) = self.pusher.rights.check_paths(&paths) {
            return refused(rejection.to_string());
        }
        let more = paths.len().saturating_sub(MAX_PATHS);
        paths.truncate(MAX_PATHS);
        let of_others = match command.name == BOOT {
            true => OthersRevisions::find(
                self.repository,
                self.subcluster,
                self.pusher.account,
                (command.old.into(), tip),
            )?,
            false => OthersRevisions::default(),
        };
        Ok(Verdict::Allowed { paths, more, of_others })
    }

    /// Refuses new files for the live configuration that the mail server would not understand.
    fn check_files(
        &self,
        store: &Store,
        commands: &[RefCommand],
        judgement: &mut Judgement,
    ) -> Result<(), Error> {
        let judged = commands.iter().zip(&mut judgement.verdicts);
        let live = judged.filter(|(command, verdict)| {
            is_for_live(command) && matches!(verdict, Verdict::Allowed { .. })
        });
        // One is enough: each proposal is checked when it is approved.
        let Some((command, verdict)) = live.max_by_key(|(command, _)| command.name == BOOT) else {
            return Ok(());
        };
        let Self { repository, subcluster, .. } = *self;
        let (settings, old) = (&self.active.settings, self.before(command)?.into());
        let change = LiveChange { store, settings, subcluster, repository, old, new: command.new };
        let mut findings = change.check_settings()?.unwrap_or_else(|| {
            // A fault of the other checks must not keep a change from going live that may be urgent.
            change.check().unwrap_or_else(|error| Findings::unchecked(subcluster, &error))
        });
        // A change of `global` may be the repair.
        if let Some(problem) =
            self.active.problem.as_ref().filter(|_| subcluster.name().as_str() != GLOBAL)
        {
            findings.text.push_str(&format!("warning: {problem}\n"));
        }
        match self.pusher.force_invalid.filter(|_| !findings.is_fatal) {
            Some(reason) if findings.has_errors => judgement.forced = Some(reason.to_owned()),
            None if findings.has_errors => {
                *verdict = Verdict::Refused(Problem::new(
                    ErrorCode::InvalidConfiguration,
                    &findings.summary,
                ));
            }
            _ => {}
        }
        judgement.findings = findings;
        Ok(())
    }

    /// The commit whose files are compared with those of a command for `boot`, `running` or a proposal.
    fn before(&self, command: &RefCommand) -> Result<Oid, Error> {
        match command.name.starts_with(PROPOSALS) {
            true => {
                base_of(self.subcluster, self.repository, self.content.snapshot, command.new.into())
            }
            false => Ok(command.old.into()),
        }
    }

    /// Why the settings refuse a command for `boot` or a proposal, if they do.
    fn check_rules(
        &self,
        command: &RefCommand,
        paths: &[String],
    ) -> Result<Option<PolicyRejection>, Error> {
        let Pusher { account, source, .. } = self.pusher;
        let (subcluster, is_proposal) = (self.subcluster.name().as_str(), command.name != BOOT);
        let change = ConfigChange { subcluster, account, source, is_proposal, commit: command.new };
        let head = self.content.snapshot.head.map_or(Id::ZERO, |head| head.commit);
        let live = if is_proposal { head } else { command.old };
        commit_rules::check(self.repository, self.active, &change, live.into(), paths)
    }
}
