//! The one way in which a change reaches the log, whether it comes from git, eccfg, the API, the console, an approval
//! or the scheduler.

use std::collections::{BTreeSet, HashSet};

use ecconfigd_api::AuditAction;
use ecconfigd_base::message::{Label, Message};
use ecconfigd_base::metrics::METRICS;
use ecconfigd_base::secret_path;
use ecconfigd_changes as changes;
use ecconfigd_changes::proposals::base_of;
use ecconfigd_changes::{PushPart, PushValidation, Pusher, Verdict, validate_push};
use ecconfigd_git::protocol::{Id, RefCommand};
use ecconfigd_policy::ChangeSource;
use ecconfigd_policy::approval::ChangeProposal;
use ecconfigd_policy::roles::PushRights;
use ecconfigd_policy::running::RunningCharge;
use ecconfigd_replication::Submission;
use ecconfigd_repository as repository;
use ecconfigd_repository::{Applied, Author, BOOT, Quarantine, RUNNING, Subcluster};
use ecconfigd_state::{
    AuditEvent, ChangeOptions, Operation, Origin, RefTransaction, SubclusterChange, TransitionStep,
    WaitingChange,
};

use super::report::other_authors;
use super::{Push, PushOptions, count_refusals, waiting};
use crate::rollouts::{AssumedChange, AssumedPart, ReleasesBefore, RolloutNotice};
use crate::{App, Caller, Error, rollouts, secrets};

/// The updates of one repository.
#[derive(Clone, Copy)]
pub(crate) struct PartUpdates<'a> {
    pub subcluster: &'a Subcluster,
    /// The new objects, if there are any.
    pub quarantine: Option<&'a Quarantine>,
    pub commands: &'a [RefCommand],
}

/// Updates that are applied together or not at all.
pub(crate) struct NewChange<'a> {
    pub app: &'a App,
    /// Whom the rules are applied to.
    pub caller: &'a Caller,
    /// One part, or that of a subcluster followed by that of `global`.
    pub parts: Vec<PartUpdates<'a>>,
    pub options: &'a PushOptions,
    pub origin: ChangeOrigin<'a>,
    /// The sender, the credentials that the change relies on, and its audit events.
    pub submission: Submission,
}

/// Where the commits of a change come from.
#[derive(Clone, Copy)]
pub(crate) enum ChangeOrigin<'a> {
    /// The caller has sent them, or their files.
    Push,
    /// The server has created them from files that it has.
    Server,
    /// They are those of a change that has waited.
    Waiting {
        record: &'a WaitingChange,
        /// The approvals of each part.
        approved: &'a [ChangeProposal],
    },
}

/// The result of [`NewChange::submit`].
pub(crate) struct AcceptedChange {
    /// One result for each part.
    pub applied: Vec<Applied>,
    /// A message for each waiting change that can no longer be committed because of this one.
    pub blocked: Vec<Message>,
    pub notice: RolloutNotice,
}

impl AcceptedChange {
    /// The lines for a terminal.
    pub(crate) fn warnings(&self) -> String {
        warning_lines(&self.blocked)
    }
}

/// A change as the log gets it.
struct LogEntry {
    operations: Vec<SubclusterChange>,
    submission: Submission,
}

impl<'a> NewChange<'a> {
    /// What the caller has sent.
    pub(crate) fn pushed(
        push: &Push<'a>,
        parts: Vec<PartUpdates<'a>>,
        options: &'a PushOptions,
    ) -> Self {
        let Push { app, caller, .. } = *push;
        let submission = caller.submission();
        Self { app, caller, parts, options, origin: ChangeOrigin::Push, submission }
    }

    /// Applies the rules and checks the files. Returns one result for each part. Blocks.
    pub(crate) fn validate(
        &self,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<Vec<PushValidation>, repository::Error> {
        let caller = self.caller;
        let keyed = self.nodes_with_keys();
        let scheduled = self.options.at.map(|_| self.scheduled_commits());
        let node = caller.node().map(|node| node.name.as_str());
        let mut parts = Vec::new();
        for (index, &PartUpdates { subcluster, quarantine, commands }) in
            self.parts.iter().enumerate()
        {
            let pusher = Pusher {
                account: &caller.account().name,
                actor: caller.actor(),
                rights: PushRights::of(caller.role(), node, &keyed),
                force_invalid: self.options.force_invalid.as_deref(),
                allowed_risks: &self.options.recorded.allowed_risks,
                scheduled: scheduled.as_deref(),
                source: match self.origin {
                    ChangeOrigin::Push => ChangeSource::Push,
                    ChangeOrigin::Server => ChangeSource::Server,
                    ChangeOrigin::Waiting { approved, .. } => {
                        ChangeSource::Approved(&approved[index])
                    }
                },
                cluster: Some(self.app),
            };
            parts.push(PushPart { subcluster, quarantine, commands, pusher });
        }
        validate_push(&self.app.store, &parts, is_wanted)
    }

    /// Validates, submits and logs a change that gets no git report. Blocks.
    pub(crate) fn commit(&self) -> Result<AcceptedChange, Error> {
        self.commit_validated(&self.validate(&|| true)?)
    }

    /// Like [`Self::commit`], with the results of [`Self::validate`].
    pub(crate) fn commit_validated(
        &self,
        validations: &[PushValidation],
    ) -> Result<AcceptedChange, Error> {
        validations.iter().for_each(count_refusals);
        if let Some(problem) = validations.iter().find_map(PushValidation::rejection) {
            return Err(problem.clone().into());
        }
        let accepted = self.submit(validations)?;
        for ((part, validation), &applied) in
            self.parts.iter().zip(validations).zip(&accepted.applied)
        {
            let push = self.push_to(part);
            for (command, verdict) in part.commands.iter().zip(&validation.verdicts) {
                push.log(command, verdict, &Ok(applied));
            }
            push.log_findings(part.commands, validation, &vec![Ok(applied); part.commands.len()]);
        }
        Ok(accepted)
    }

    /// Updates the references of all parts in one log entry. `validations` must allow every command. Blocks.
    pub(super) fn submit(&self, validations: &[PushValidation]) -> Result<AcceptedChange, Error> {
        // Kept to tell the waiting changes that this one blocks from those that were blocked already.
        let before = self.app.log.state();
        let LogEntry { mut operations, submission } = self.entry(validations)?;

        let mut completed = Vec::new();
        for (part, operation) in self.parts.iter().zip(&mut operations) {
            completed.push(changes::prepare::make_replicable(
                &before,
                part.subcluster,
                &mut operation.change,
                part.quarantine,
                &self.app.spool_dir,
            )?);
        }
        let parts = self.parts.iter().zip(&completed);
        let quarantines: Vec<_> =
            parts.map(|(part, completed)| completed.as_ref().or(part.quarantine)).collect();

        // After the checks, so that a change that fails them costs nothing, and before the log, so that
        // concurrent pushes cannot all spend the same budget.
        let charge = self.charge_running(&quarantines)?;
        let widest =
            self.parts.iter().rfind(|part| part.boot().is_some()).map(|part| part.subcluster);
        let releases =
            widest.map(|widest| (widest, ReleasesBefore::read(self.app, self.caller, widest)));
        let packed: Vec<_> = operations.iter().zip(quarantines).collect();
        let result = self.app.log.propose_all(submission, &packed).map_err(Error::from);
        // The log keeps the pack of a rejected change, so only an outage, which no sender can cause, is free.
        if let Some(charge) = charge
            && matches!(
                result,
                Err(Error::Unavailable(_) | Error::Repository(repository::Error::DiskFull))
            )
        {
            self.app.running_budget.lock().refund(charge);
        }

        let mut applied = result?;
        // A resubmitted entry succeeds even if its results cannot be looked up.
        applied.resize_with(self.parts.len(), Default::default);
        let notice = match (releases, self.parts[0].boot()) {
            (Some((widest, releases)), Some(boot)) => {
                releases.forecast(self.app, self.caller, widest, boot.new)
            }
            // The change is stored, so a failure only omits the notice.
            _ if self.options.at.is_some() => self.forecast(false).unwrap_or_default(),
            _ => RolloutNotice::default(),
        };
        Ok(AcceptedChange { applied, blocked: waiting::newly_blocked(self, Some(&before)), notice })
    }

    /// Like [`Self::submit`], but changes nothing. `has_foreign_secrets` is whether the commits have secrets that a real
    /// run would encrypt anew. Blocks.
    pub(super) fn dry_run(
        &self,
        validations: &[PushValidation],
        has_foreign_secrets: bool,
    ) -> Result<AcceptedChange, Error> {
        match self.entry(validations) {
            Err(Error::Secret(_)) if has_foreign_secrets => {}
            entry => drop(entry?),
        }
        let blocked = waiting::newly_blocked(self, None);
        Ok(AcceptedChange { applied: Vec::new(), blocked, notice: self.forecast(true)? })
    }

    /// The forecast for a change whose first command updates `boot` or creates a proposal.
    fn forecast(&self, is_quarantined: bool) -> Result<RolloutNotice, Error> {
        let mut parts = Vec::new();
        for &PartUpdates { subcluster, quarantine, commands } in &self.parts {
            let quarantine = quarantine.filter(|_| is_quarantined);
            let commit = commands[0].new;
            let base = subcluster.read_with(quarantine, |repository| {
                base_of(subcluster, repository, &subcluster.snapshot(), commit.into())
            })?;
            parts.push(AssumedPart { subcluster, quarantine, base: base.into(), commit });
        }
        let options = self.options.recorded.clone();
        AssumedChange { parts, options, at: self.options.at }.forecast(self.app, self.caller)
    }

    /// Makes the checks that follow the validation, and changes nothing. Secrets are checked here, so that no kind of
    /// change can skip that and nothing is decrypted for a rejected one.
    fn entry(&self, validations: &[PushValidation]) -> Result<LogEntry, Error> {
        let mut submission = self.submission.clone();
        // For each part, the updates of `proposals/` and `cancelled/`. They share the entry with the
        // transitions, so that a record and its branch cannot disagree.
        let mut branches = vec![Vec::new(); self.parts.len()];
        let options = self.recorded_options(validations);
        match self.origin {
            ChangeOrigin::Waiting { record, .. } => {
                let step = TransitionStep::Commit;
                for (part, branches) in self.parts.iter().zip(&mut branches) {
                    *branches = record.branch_updates(&self.app.log.state(), part.name(), &step);
                }
                submission.transitions.push(record.transition(step));
            }
            ChangeOrigin::Push | ChangeOrigin::Server => {
                waiting::add_transitions(self, &options, &mut submission, &mut branches)?;
                // The validation applies all rules again, and may come minutes after the login.
                let rules = validations.first().and_then(|validation| validation.rules);
                submission.authority.rules = rules.or(submission.authority.rules);
            }
        }
        self.add_options(options, &mut submission)?;

        let mut operations = Vec::new();
        for ((part, validation), branches) in self.parts.iter().zip(validations).zip(branches) {
            // The validation covers the whole push, of which this may be a batch without `boot`.
            let moves_boot = part.boot().is_some();
            let other_authors = other_authors(&validation.verdicts).filter(|_| moves_boot);
            let transaction = RefTransaction {
                updates: part.commands.iter().cloned().chain(branches).collect(),
                pack: part.quarantine.and_then(Quarantine::pack).map(str::to_owned),
                origin: other_authors.map(|revisions| self.origin_of(revisions.commits.clone())),
                forced: validation.forced.clone().filter(|_| moves_boot),
                secret_keys: self
                    .check_secrets(part, validation)
                    .inspect_err(count_invalid_secret)?,
                ..RefTransaction::default()
            };
            operations.push(SubclusterChange {
                subcluster: part.name().to_owned(),
                change: Operation::Move(transaction),
                author: self.caller.submitter(),
            });
        }
        Ok(LogEntry { operations, submission })
    }

    /// Whom the history names, besides the author, for these new revisions.
    fn origin_of(&self, commits: Vec<Id>) -> Origin {
        match self.origin {
            ChangeOrigin::Waiting { record, approved: [first, ..] }
                if !first.approved_by.is_empty() =>
            {
                let pusher = record.change.author.clone();
                Origin::Approved { commits, pusher, approved_by: first.approved_by.clone() }
            }
            _ => Origin::Pushed(commits),
        }
    }

    pub(super) fn push_to(&self, part: &PartUpdates<'a>) -> Push<'a> {
        Push { app: self.app, subcluster: part.subcluster, caller: self.caller }
    }

    /// The value of [`Pusher::scheduled`].
    fn scheduled_commits(&self) -> Vec<Id> {
        let state = self.app.log.state();
        let mut commits = Vec::new();
        for part in &self.parts {
            let records = state.changes.with_part_in(part.name()).into_iter();
            let scheduled =
                records.filter(|record| record.is_open() && record.conditions.at.is_some());
            commits.extend(
                scheduled.filter_map(|record| Some(record.change.part(part.name())?.commit)),
            );
        }
        commits
    }

    /// The sorted names of the nodes that have keys, whose files the shared node password may not write. Empty for
    /// administrators, who may write all files, for nodes with keys, which may only write their own, and for saved
    /// files, which were authorized when the server received them.
    fn nodes_with_keys(&self) -> Vec<String> {
        let is_pushed = matches!(self.origin, ChangeOrigin::Push);
        if !is_pushed || self.caller.is_administrator() || self.caller.node().is_some() {
            return Vec::new();
        }
        let state = self.app.log.state();
        let mut nodes: Vec<String> =
            state.node_keys.valid().map(|(_, key)| key.node.clone()).collect();
        nodes.sort_unstable();
        nodes
    }

    /// The author's options, with an acknowledgment of only those risks that the change has now. One that appears while
    /// the change waits is one that its author has not seen.
    fn recorded_options(&self, validations: &[PushValidation]) -> ChangeOptions {
        let mut options = self.options.recorded.clone();
        let allowed = std::mem::take(&mut options.allowed_risks);
        options.expects_worse_mail = false;
        for PushValidation { findings, .. } in validations {
            let by_option = findings.risks.iter().filter(|code| allowed.contains(code.name()));
            options.allowed_risks.extend(by_option.clone().map(ToString::to_string));
            options.expects_worse_mail |=
                by_option.chain(&findings.acknowledged).any(|code| code.worsens_mail());
        }
        options
    }

    /// Checks what the author asks of the rollout, and records it with the change.
    fn add_options(
        &self,
        options: ChangeOptions,
        submission: &mut Submission,
    ) -> Result<(), Error> {
        let deployed = self.parts.iter().filter(|part| part.boot().is_some());
        let subclusters: Vec<&str> = deployed.map(PartUpdates::name).collect();
        if subclusters.is_empty() {
            return Ok(());
        }
        rollouts::prepare_for_change(self.app, self.caller, &subclusters, &options)?;

        for subcluster in subclusters {
            submission.intent.extend(describe_options(&options, subcluster));
        }
        submission.options = Some(options.into());
        Ok(())
    }

    /// Applies the limits of `running` to a push or to saved files. Administrators are exempt, so that they can always
    /// clean up.
    fn charge_running(
        &self,
        quarantines: &[Option<&Quarantine>],
    ) -> Result<Option<RunningCharge>, Error> {
        let [part] = &self.parts[..] else { return Ok(None) };
        let Some(command) = part.commands.iter().find(|command| command.name == RUNNING) else {
            return Ok(None);
        };
        if self.caller.is_administrator() {
            return Ok(None);
        }

        // Measuring reads the repository, so it must not hold the lock that all nodes share.
        let change = changes::measure_running(part.subcluster, quarantines[0], command)?;
        let sender = self.caller.node().map(|node| node.name.as_str());
        let keyed: HashSet<String> =
            self.app.log.state().node_keys.valid().map(|(_, key)| key.node.clone()).collect();
        let has_key = |node: &str| keyed.contains(node);
        let now = self.app.now();
        let mut budget = self.app.running_budget.lock();
        Ok(Some(budget.charge(part.name(), &change, sender, has_key, now)?))
    }

    /// Checks the secrets that the commands add, and returns the recipients that they need.
    fn check_secrets(
        &self,
        part: &PartUpdates<'a>,
        validation: &PushValidation,
    ) -> Result<BTreeSet<String>, Error> {
        let PartUpdates { subcluster, quarantine, commands } = *part;
        if !commands.iter().any(changes::targets_live_config) {
            return Ok(BTreeSet::new());
        }
        let has_keys = !self.app.log.state().secret_keys.of(part.name()).is_empty();
        let proposer = match self.origin {
            ChangeOrigin::Waiting { record, .. } => Some(&record.change.credential),
            ChangeOrigin::Push | ChangeOrigin::Server => None,
        };

        let mut needed = BTreeSet::new();
        // With a key, any file can collide with the plaintext of a secret. Without one, only a file that
        // is named like a secret can be rejected.
        if has_keys || validation.verdicts.iter().any(may_change_secrets) {
            needed = secrets::check_push(self.app, subcluster, quarantine, commands)?;
        }
        // Even without a key, because a link that is added now could lead to a later secret.
        secrets::check_copies(&self.push_to(part), proposer, quarantine, commands)?;
        Ok(needed)
    }
}

impl PartUpdates<'_> {
    pub(super) fn name(&self) -> &str {
        self.subcluster.name().as_str()
    }

    pub(super) fn boot(&self) -> Option<&RefCommand> {
        self.commands.iter().find(|command| command.name == BOOT)
    }
}

/// Approves, cancels or expires a waiting change. No rule applies, because this brings no commit and deploys none.
/// Blocks.
pub(crate) fn submit_step(
    app: &App,
    record: &WaitingChange,
    step: TransitionStep,
    mut submission: Submission,
) -> Result<(), Error> {
    let sender = &submission.authority;
    let author = Author { who: sender.who.clone(), from: sender.from.clone(), when: app.now() };
    let mut operations = Vec::new();
    let state = app.log.state();
    for part in &record.change.parts {
        let updates = record.branch_updates(&state, &part.subcluster, &step);
        let incarnation = state.incarnation(&part.subcluster);
        operations.push(SubclusterChange {
            subcluster: part.subcluster.clone(),
            change: Operation::Move(RefTransaction {
                updates,
                incarnation,
                ..RefTransaction::default()
            }),
            author: author.clone(),
        });
    }
    submission.transitions.push(record.transition(step));
    let unpacked: Vec<_> = operations.iter().map(|operation| (operation, None)).collect();
    app.log.propose_all(submission, &unpacked)?;
    Ok(())
}

/// The audit events for any override of the rollout settings.
fn describe_options(options: &ChangeOptions, subcluster: &str) -> Vec<AuditEvent> {
    let actions = [
        options.now.then_some("skipped the waves"),
        options.retry.then_some("retried the rollout"),
    ];
    let event = |action| {
        let what = format!("{action} for a revision of {subcluster}");
        AuditEvent::in_subcluster(AuditAction::Rollout, subcluster, what)
    };
    actions.into_iter().flatten().map(event).collect()
}

pub(super) fn warning_lines(messages: &[Message]) -> String {
    messages.iter().map(|message| message.render(Label::Warning, false) + "\n").collect()
}

fn count_invalid_secret(error: &Error) {
    if matches!(error, Error::Secret(_)) {
        METRICS.refusals.count("invalid");
    }
}

/// Whether a file that is named like a secret may have changed.
fn may_change_secrets(verdict: &Verdict) -> bool {
    match verdict {
        Verdict::Allowed { paths, more, .. } => {
            *more > 0 || paths.iter().any(|path| path.ends_with(secret_path::SUFFIX))
        }
        Verdict::Rejected(_) => false,
    }
}
