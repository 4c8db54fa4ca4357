//! Authorizes and validates a push. Each ref is accepted or rejected separately, unless their pack has invalid objects.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;

use ecconfigd_api::{ErrorCode, Problem};
use ecconfigd_base::message::{Label, Message, ToMessage};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_policy::access::Actor;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_policy::roles::PushRights;
use ecconfigd_policy::{ChangeSource, ConfigChange, PolicyRejection, risks};
use ecconfigd_repository::{
    BOOT, Error, Quarantine, RUNNING, Subcluster, changed_between, ref_names,
};
use ecconfigd_settings::ActiveSettings;
use ecconfigd_state::{CANCELLED, is_proposal_name};
use git2::{ErrorClass, ObjectType, Oid, Repository};

use super::commit_rules;
use super::content::PushedContent;
use super::other_authors::OtherAuthorRevisions;
use super::{clear_text, fast_forward};
use crate::checks::{LiveChange, OtherHalf};
use crate::proposals::base_of;
use crate::{ClusterFacts, ConfigStore, Findings, active_settings};

/// Maximum number of changed paths that are listed for the log.
const MAX_PATHS: usize = 20;
/// Above this size, a repository takes no more tags and side branches, with which one token could fill the disk.
const MAX_REPOSITORY_BYTES: u64 = 2 << 30;

/// The account that is pushing.
#[derive(Clone, Copy, Debug)]
pub struct Pusher<'a> {
    /// The account name.
    pub account: &'a str,
    /// The credential that the account pushes with, which may be limited to subclusters.
    pub actor: Actor<'a>,
    /// Which refs the account may update.
    pub rights: PushRights<'a>,
    /// The reason given for deploying the change despite validation errors.
    pub force_invalid: Option<&'a str>,
    /// The codes of the risks that the author has acknowledged.
    pub allowed_risks: &'a BTreeSet<String>,
    /// For a change that is being scheduled, the commits of the scheduled changes that it may follow.
    pub scheduled: Option<&'a [Id]>,
    /// Where the commits come from.
    pub source: ChangeSource<'a>,
    /// The cluster to validate the change against, if there is one.
    pub cluster: Option<&'a dyn crate::ClusterFacts>,
}

/// The result of [`validate_push`].
#[derive(Debug, Default)]
pub struct PushValidation {
    /// One verdict per command, in order.
    pub verdicts: Vec<Verdict>,
    /// Diagnostics for the new files, if the live configuration changes.
    pub findings: Findings,
    /// The reason given, if validation errors were overridden.
    pub forced: Option<String>,
    /// The generation of the rules that were applied, if any were.
    pub rules: Option<u64>,
}

impl PushValidation {
    /// Whether any command is rejected.
    pub fn has_rejection(&self) -> bool {
        self.rejection().is_some()
    }

    /// Why the first rejected command is rejected.
    pub fn rejection(&self) -> Option<&Problem> {
        self.verdicts.iter().find_map(|verdict| match verdict {
            Verdict::Rejected(problem) => Some(problem),
            Verdict::Allowed { .. } => None,
        })
    }
}

/// The decision for one ref.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The update is accepted.
    Allowed {
        /// The first few changed paths, for `boot`, `running` and proposals.
        paths: Vec<String>,
        /// The number of changed paths that are not listed.
        more: usize,
        /// New revisions whose author is not the pushing account.
        other_authors: OtherAuthorRevisions,
    },
    /// The update is rejected. The reason is shown to the client.
    Rejected(Problem),
}

/// The updates of one repository. A change has one part, or that of a subcluster followed by that of `global`.
#[derive(Clone, Copy)]
pub struct PushPart<'a> {
    /// The subcluster to update.
    pub subcluster: &'a Subcluster,
    /// The new objects, if there are any.
    pub quarantine: Option<&'a Quarantine>,
    /// The updates. In a change with two parts, the first is that of `boot` or a proposal.
    pub commands: &'a [RefCommand],
    /// Who pushes them.
    pub pusher: Pusher<'a>,
}

/// Authorizes and validates each command of each part, using the quarantined objects. The files of one part are
/// validated with the new files of the other, and the current settings apply to both. `should_continue` returns false
/// once the client has disconnected.
///
/// # Errors
/// [`Error::Cancelled`] if the client disconnects, or another error if a repository cannot be read.
pub fn validate_push(
    store: &ConfigStore,
    parts: &[PushPart<'_>],
    should_continue: &dyn Fn() -> bool,
) -> Result<Vec<PushValidation>, Error> {
    let snapshots: Vec<_> = parts.iter().map(|part| part.subcluster.snapshot()).collect();
    let live_part = parts.iter().find(|part| part.commands.iter().any(targets_live_config));
    // Read before the settings. Otherwise a push that passed the old rules could carry the generation
    // of the new ones, and the log would accept it.
    let rules = live_part.and_then(|part| part.pusher.cluster).map(ClusterFacts::rules_generation);
    let active = if live_part.is_some() { active_settings(store)? } else { Arc::default() };

    with_repositories(parts, &[], &|repositories| {
        let mut validators = Vec::new();
        let mut validations = Vec::new();
        for ((part, &repository), snapshot) in parts.iter().zip(repositories).zip(&snapshots) {
            let PushPart { subcluster, quarantine, commands, pusher } = *part;
            let name = subcluster.name().as_str();
            let content = PushedContent {
                repository,
                snapshot,
                subcluster: name,
                tree_sizes: &store.tree_sizes,
                should_continue,
                check_blob: Box::new(move |file, bases| {
                    clear_text::check(store, part, repository, file, bases)
                }),
                passed: Default::default(),
            };
            // A pusher with fewer rights must be authorized for a ref before its history is walked.
            let checked = match pusher.rights {
                PushRights::All => content.check_batch(commands),
                _ => HashSet::new(),
            };
            let active = &*active;
            let validator =
                PushValidator { store, repository, subcluster, content, checked, pusher, active };
            let mut verdicts = validator.validate_commands(commands)?;
            if let Some(quarantine) = quarantine {
                validator.validate_pack(quarantine, &mut verdicts)?;
            }
            validations.push(PushValidation { verdicts, rules, ..Default::default() });
            validators.push(validator);
        }

        // The trees of a rejected part may be unsafe to read.
        if parts.len() > 1 && validations.iter().any(PushValidation::has_rejection) {
            return Ok(validations);
        }
        for (index, validation) in validations.iter_mut().enumerate() {
            let other_half = match (0..parts.len()).find(|other| *other != index) {
                Some(other) => Some(validators[other].as_other_half(&parts[other].commands[0])?),
                None => None,
            };
            validators[index].check_files(parts[index].commands, other_half, validation)?;
        }
        Ok(validations)
    })
}

/// Calls `work` with the repository of each part, after those that are `open` already.
/// It recurses because a subcluster lends its repository only to a closure.
fn with_repositories<T>(
    parts: &[PushPart<'_>],
    open: &[&Repository],
    work: &dyn Fn(&[&Repository]) -> Result<T, Error>,
) -> Result<T, Error> {
    let Some((part, others)) = parts.split_first() else { return work(open) };
    let next =
        |repository: &Repository| with_repositories(others, &[open, &[repository]].concat(), work);
    part.subcluster.read_with(part.quarantine, next)
}

/// Whether a command changes the live configuration or proposes a change to it.
pub fn targets_live_config(command: &RefCommand) -> bool {
    !command.new.is_zero() && (command.name == BOOT || command.name.starts_with(PROPOSALS))
}

/// Whether libgit2 failed because an object is invalid.
fn is_unreadable(error: &git2::Error) -> bool {
    use ErrorClass::{Invalid, Object, Tag, Tree};
    matches!(error.class(), Invalid | Object | Tag | Tree)
}

/// What to tell the client if its objects have caused this error. Returns any other error unchanged.
fn reason_for(error: Error) -> Result<String, Error> {
    match error {
        Error::Git(cause) if cause.code() == git2::ErrorCode::NotFound => {
            Ok("missing necessary objects".into())
        }
        // Compares text: libgit2 rejects such a tree while parsing it, and has no code for that.
        Error::Git(cause) if cause.message().contains("duplicate entries") => {
            Ok("tree has duplicate or unsorted entries".into())
        }
        // Existing objects are readable, so the corrupt object must be in the push.
        Error::Git(cause) if is_unreadable(&cause) => Ok("push contains a corrupt object".into()),
        Error::BadPack(reason) => Ok(reason),
        other => Err(other),
    }
}

struct PushValidator<'a> {
    store: &'a ConfigStore,
    repository: &'a Repository,
    subcluster: &'a Subcluster,
    content: PushedContent<'a>,
    /// Tips that have already passed the content checks.
    checked: HashSet<Oid>,
    /// The default settings, unless a command targets the live configuration.
    active: &'a ActiveSettings,
    pusher: Pusher<'a>,
}

fn reject(reason: impl ToMessage) -> Result<Verdict, Error> {
    Ok(Verdict::Rejected(Problem::new(ErrorCode::Rejected, reason)))
}

impl PushValidator<'_> {
    fn validate_commands(&self, commands: &[RefCommand]) -> Result<Vec<Verdict>, Error> {
        let mut names = HashSet::new();
        let verdicts = commands.iter().map(|command| {
            if names.insert(&command.name) {
                self.validate_command(command)
            } else {
                reject("duplicate ref in push")
            }
        });
        verdicts.collect()
    }

    /// Rejects the allowed commands too if their pack must not be stored, as git's `receive.fsckObjects` does.
    fn validate_pack(
        &self,
        quarantine: &Quarantine,
        verdicts: &mut [Verdict],
    ) -> Result<(), Error> {
        let is_allowed = |verdict: &Verdict| matches!(verdict, Verdict::Allowed { .. });
        // Without an allowed command, the pack is discarded.
        if !verdicts.iter().any(is_allowed) {
            return Ok(());
        }
        if let Err(error) = self.content.check_rest_of_pack(self.subcluster, quarantine) {
            let reason = format!("another part of this push is invalid ({})", reason_for(error)?);
            for verdict in verdicts.iter_mut().filter(|verdict| is_allowed(verdict)) {
                *verdict = reject(&reason)?;
            }
        }
        Ok(())
    }

    fn as_other_half(&self, command: &RefCommand) -> Result<OtherHalf<'_>, Error> {
        let Self { subcluster, repository, .. } = *self;
        Ok(OtherHalf {
            subcluster,
            repository,
            old: self.files_before(command)?.into(),
            new: command.new,
        })
    }

    fn validate_command(&self, command: &RefCommand) -> Result<Verdict, Error> {
        let name = command.name.as_str();
        if !ref_names::is_allowed(name) {
            return reject("only branches and tags can be pushed");
        }
        if !ref_names::is_valid(name) {
            return reject("invalid ref name");
        }

        let subcluster = self.subcluster.name().as_str();
        if let Err(rejection) = self.pusher.actor.check_change(subcluster) {
            return Ok(Verdict::Rejected(rejection.into()));
        }
        if let Err(rejection) = self.pusher.rights.check_ref(name) {
            return reject(rejection);
        }

        if name.starts_with(CANCELLED) && !command.new.is_zero() {
            return reject("cancelled/ is reserved for the server");
        }
        if command.new.is_zero() {
            if ref_names::is_protected(name) {
                return reject("protected branch cannot be deleted");
            }
            let other_authors = OtherAuthorRevisions::default();
            return Ok(Verdict::Allowed { paths: Vec::new(), more: 0, other_authors });
        }

        // Checked after deletions, so that an existing ref with such a name can still be deleted.
        if ref_names::is_ambiguous(name) {
            return reject("reserved or ambiguous ref name");
        }
        if name.strip_prefix(PROPOSALS).is_some_and(|name| !is_proposal_name(name)) {
            return reject(Message::new("invalid proposal name").hint(
                "use at most 100 letters, digits, '.', '-' and '_', starting with a letter or \
                 digit",
            ));
        }
        // git cannot have both `proposals` and `proposals/NAME`, so this branch would block them all.
        if [CANCELLED, PROPOSALS].iter().any(|prefix| prefix.strip_suffix('/') == Some(name)) {
            return reject("branch name is reserved for proposals");
        }
        if !ref_names::is_protected(name) && self.subcluster.pack_bytes()? > MAX_REPOSITORY_BYTES {
            return reject(
                Message::new("the repository exceeds 2 GiB, so only boot and running accept pushes")
                    .hint("delete large branches and tags, then see \"A repository is too large\" in troubleshooting.md"),
            );
        }

        self.validate_objects(command).or_else(|error| reject(reason_for(error)?))
    }

    fn validate_objects(&self, command: &RefCommand) -> Result<Verdict, Error> {
        let target = self.repository.find_object(command.new.into(), None)?;
        self.content.check_tags(target.as_tag().cloned())?;
        if command.name.starts_with("refs/heads/") && target.kind() != Some(ObjectType::Commit) {
            return reject("a branch must point to a commit");
        }
        let tip = match target.peel_to_commit() {
            Ok(commit) => commit.id(),
            Err(_) => return reject("a tag must point to a commit"),
        };
        if let Some(reason) = fast_forward::check(self.repository, command, tip)? {
            return Ok(Verdict::Rejected(Problem::new(ErrorCode::Stale, reason)));
        }

        // Before the diff, which must not expand trees that exceed the size limits.
        if !self.checked.contains(&tip) {
            self.content.check(&command.name, tip)?;
        }
        let mut paths = if targets_live_config(command) || command.name == RUNNING {
            changed_between(self.repository, self.before(command)?, tip)?
        } else {
            Vec::new()
        };
        if targets_live_config(command) {
            self.content.check_live(tip, &paths)?;
            if let Some(rejection) = self.check_rules(command, &paths)? {
                return Ok(Verdict::Rejected(rejection.into()));
            }
        }
        // Before the list is truncated, or a forbidden path could hide behind allowed ones.
        if let Err(rejection) = self.pusher.rights.check_paths(&paths) {
            return reject(rejection);
        }

        let more = paths.len().saturating_sub(MAX_PATHS);
        paths.truncate(MAX_PATHS);
        let other_authors = if command.name == BOOT {
            OtherAuthorRevisions::find(
                self.repository,
                self.subcluster,
                self.pusher,
                command.old.into(),
                tip,
            )?
        } else {
            OtherAuthorRevisions::default()
        };
        Ok(Verdict::Allowed { paths, more, other_authors })
    }

    /// Validates the new configuration files, and rejects the ref if they have errors or unacknowledged risks.
    fn check_files(
        &self,
        commands: &[RefCommand],
        other_half: Option<OtherHalf<'_>>,
        validation: &mut PushValidation,
    ) -> Result<(), Error> {
        let decisions = commands.iter().zip(&mut validation.verdicts);
        let live = decisions.filter(|(command, verdict)| {
            targets_live_config(command) && matches!(verdict, Verdict::Allowed { .. })
        });
        // Validating one ref is enough, because each proposal is validated when it is approved.
        let Some((command, verdict)) = live.max_by_key(|(command, _)| command.name == BOOT) else {
            return Ok(());
        };

        let Self { store, repository, subcluster, .. } = *self;
        let settings = &self.active.settings;
        let old = self.files_before(command)?.into();
        let change = LiveChange {
            store,
            settings,
            subcluster,
            repository,
            old,
            new: command.new,
            other_half,
            is_scheduled: self.pusher.scheduled.is_some(),
            actor: self.pusher.actor,
            cluster: self.pusher.cluster,
        };
        let mut findings = change.findings()?;
        if !findings.is_fatal
            && let Some(cluster) = self.pusher.cluster
        {
            findings.add(change.check_writers(cluster)?);
        }
        // No warning for `global`, because this change may be the fix.
        if let Some(problem) = &self.active.problem
            && subcluster.name().as_str() != GLOBAL
        {
            findings.add_remark(Label::Warning.line(problem));
        }

        if findings.has_errors {
            match self.pusher.force_invalid {
                Some(reason) if !findings.is_fatal => validation.forced = Some(reason.to_owned()),
                _ => {
                    let problem = Problem::new(ErrorCode::InvalidConfiguration, &findings.summary);
                    *verdict = Verdict::Rejected(problem);
                }
            }
        }
        let Pusher { allowed_risks, source, .. } = self.pusher;
        // After other commits, a scheduled change will no longer restore the same files.
        let is_exempt = findings.is_exempt && self.pusher.scheduled.is_none();
        if matches!(verdict, Verdict::Allowed { .. })
            && !is_exempt
            && let Err(problem) = risks::check(&findings.risks, allowed_risks, source)
        {
            *verdict = Verdict::Rejected(problem);
        }
        validation.findings = findings;
        Ok(())
    }

    /// The commit to diff against, for an update of `boot`, `running` or a proposal.
    fn before(&self, command: &RefCommand) -> Result<Oid, Error> {
        if command.name.starts_with(PROPOSALS) {
            base_of(self.subcluster, self.repository, self.content.snapshot, command.new.into())
        } else {
            Ok(command.old.into())
        }
    }

    /// The commit whose files the change will replace. A scheduled change that follows another one is compared with that,
    /// or it would be cancelled at its time for a risk that its author was never shown.
    fn files_before(&self, command: &RefCommand) -> Result<Oid, Error> {
        let base = self.before(command)?;
        let Some(scheduled) = self.pusher.scheduled else { return Ok(base) };
        let mut commit = self.repository.find_commit(command.new.into())?;
        while commit.id() != base && commit.parent_count() > 0 {
            commit = commit.parent(0)?;
            if scheduled.contains(&commit.id().into()) {
                return Ok(commit.id());
            }
        }
        Ok(base)
    }

    /// Authorizes an update of `boot` or a proposal against the settings.
    fn check_rules(
        &self,
        command: &RefCommand,
        paths: &[String],
    ) -> Result<Option<PolicyRejection>, Error> {
        let Pusher { account, source, .. } = self.pusher;
        let subcluster = self.subcluster.name().as_str();
        let is_proposal = command.name != BOOT;
        let administrators =
            &self.pusher.cluster.map(ClusterFacts::settings_administrators).unwrap_or_default();
        let change = ConfigChange {
            subcluster,
            account,
            source,
            is_proposal,
            commit: command.new,
            administrators,
        };
        let head = self.content.snapshot.head.map_or(Id::ZERO, |head| head.commit);
        // The old value of a proposal's branch is not live, so its commits are authorized again.
        let live = if is_proposal { head } else { command.old };
        commit_rules::check(self.repository, self.active, &change, live.into(), paths)
    }
}
