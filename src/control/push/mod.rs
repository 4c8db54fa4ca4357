//! Handles a push: receives it into a quarantine, validates it, proposes it to the log, and reports the result.

mod commit;
mod joint;
mod log;
mod notice;
mod options;
mod report;

use std::collections::{BTreeSet, HashSet};
use std::io::BufRead;

use ecconfigd_accounts::Role;
use ecconfigd_api::{AuditAction, ErrorCode, Problem};
use ecconfigd_base::metrics::METRICS;
use ecconfigd_base::secret_path;
use ecconfigd_base::time::utc;
use ecconfigd_changes as changes;
use ecconfigd_changes::{
    OtherAuthorRevisions, PreparedChange, PushValidation, Pusher, Verdict, proposals, validate_push,
};
use ecconfigd_git::protocol::{PushRequest, RefCommand, Reporting, report};
use ecconfigd_policy::ChangeSource;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_policy::roles::PushRights;
use ecconfigd_policy::running::RunningCharge;
use ecconfigd_replication::Submission;
use ecconfigd_repository as repository;
use ecconfigd_repository::{
    Applied, BOOT, InlinePack, PackLimits, Quarantine, RUNNING, ReceiveOptions, RefUpdate,
    Subcluster,
};
use ecconfigd_state::{
    AuditEvent, ChangeOptions, Operation, Origin, RefTransaction, SubclusterChange,
};

pub use self::commit::{AcceptedCommit, DraftCommit};
pub use self::joint::JointPush;
pub(crate) use self::notice::BootMove;
pub use self::notice::RolloutNotice;
pub use self::options::PushOptions;
pub use self::report::PushResponse;
use self::report::{CommandOutcome, hint_lines, other_authors, result};
use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;
use crate::{rollouts, scheduled, secrets};

/// Maximum number of references updated together in a non-atomic push. Each needs an open file.
const MAX_BATCH: usize = 64;

/// A push to a subcluster.
pub struct Push<'a> {
    /// The receiving server.
    pub app: &'a App,
    /// The subcluster whose references are updated.
    pub subcluster: &'a Subcluster,
    /// The caller to authorize and to log.
    pub caller: &'a Caller,
}

/// The parts of a push other than its reference updates.
#[derive(Clone, Copy)]
struct Pushed<'a> {
    quarantine: Option<&'a Quarantine>,
    other_authors: Option<&'a OtherAuthorRevisions>,
    forced: Option<&'a str>,
    rules: Option<u64>,
    /// Whether a file that is named like a secret may have changed.
    may_change_secrets: bool,
    options: &'a PushOptions,
    /// The other subcluster of a joint push.
    joint_with: Option<&'a str>,
}

impl<'a> Pushed<'a> {
    fn new(
        quarantine: Option<&'a Quarantine>,
        validation: &'a PushValidation,
        options: &'a PushOptions,
    ) -> Self {
        let (other_authors, forced) =
            (other_authors(&validation.verdicts), validation.forced.as_deref());
        let may_change_secrets = validation.verdicts.iter().any(|verdict| match verdict {
            Verdict::Allowed { paths, more, .. } => {
                *more > 0 || paths.iter().any(|path| path.ends_with(secret_path::SUFFIX))
            }
            Verdict::Rejected(_) => false,
        });
        Self {
            quarantine,
            other_authors,
            forced,
            rules: validation.rules,
            may_change_secrets,
            options,
            joint_with: None,
        }
    }
}

fn count_refusals(validation: &PushValidation) {
    for verdict in &validation.verdicts {
        match verdict {
            Verdict::Rejected(problem) if problem.code == ErrorCode::InvalidConfiguration => {
                METRICS.refusals.count("invalid")
            }
            Verdict::Rejected(_) => METRICS.refusals.count("policy"),
            Verdict::Allowed { .. } => {}
        }
    }
}

impl Push<'_> {
    /// Processes the push and returns the report for the client. Blocks.
    ///
    /// If the pack is accepted, `used_quarantine` is set to the emptied quarantine for the caller to remove. A rejected
    /// push's quarantine is removed here. The push is canceled when `is_wanted` returns false, unless it has already
    /// been proposed. `on_waiting` is called when a small push has nothing left to do but wait for the log.
    ///
    /// # Errors
    /// If the request is malformed or the client has disconnected. Problems with the push itself are in the report.
    pub fn run(
        &self,
        input: impl BufRead,
        is_wanted: &dyn Fn() -> bool,
        on_waiting: impl FnOnce(),
        used_quarantine: &mut Option<Quarantine>,
    ) -> Result<PushResponse, Error> {
        let (request, pack) = PushRequest::parse(input)?;
        if request.commands.is_empty() {
            return Ok(PushResponse::default());
        }
        if let Err(error) = request.check_count() {
            return Ok(self.unpack_failed(&request, error.into()));
        }
        if let Err(error) = self.subcluster.check_not_in_conflict() {
            return Ok(self.reject(&request, error.into()));
        }
        let options = PushOptions::read(&request.options)
            .and_then(|options| options.check_commands(&request.commands).map(|()| options));
        let options = match options {
            Ok(options) => options,
            Err(message) => return Ok(self.reject(&request, Error::BadRequest(message))),
        };
        let receive_options =
            ReceiveOptions { limits: self.pack_limits(), should_continue: is_wanted };
        let quarantine = match request.has_pack() {
            false => None,
            true => match Quarantine::receive(self.subcluster, pack, &receive_options) {
                Ok(quarantine) => Some(quarantine),
                Err(repository::Error::Cancelled) => return Err(Error::ClientDisconnected),
                Err(error) => return Ok(self.unpack_failed(&request, error.into())),
            },
        };
        if let Some(quarantine) = quarantine.iter().find(|q| !InlinePack::can_inline(q)) {
            quarantine.start_sync();
        }
        let keyed = self.nodes_with_keys();
        let force_invalid = options.force_invalid.as_deref();
        let pusher = Pusher { force_invalid, ..self.pusher(&keyed) };
        let mut validation =
            match self.validate_push(quarantine.as_ref(), &request.commands, pusher, is_wanted) {
                // The settings are in another repository. Use the report, because git would hide an HTTP error.
                Err(error @ repository::Error::Unreadable { .. }) => {
                    return Ok(self.reject(&request, error.into()));
                }
                validation => validation?,
            };
        validation.findings.text.push_str(&options.unknown.concat());
        if request.commands.len() == 1 && quarantine.iter().all(InlinePack::can_inline) {
            on_waiting();
        }
        let outcomes = self.decide(&request, &validation, quarantine.as_ref(), &options);
        if outcomes.iter().any(Result::is_ok) {
            *used_quarantine = quarantine;
        }
        Ok(self.report_of(&request, &validation, outcomes))
    }

    /// Rejects all commands without reading the pack.
    fn reject(&self, request: &PushRequest, error: Error) -> PushResponse {
        let reject = |_: &RefCommand| Verdict::Rejected(error.problem());
        let verdicts = request.commands.iter().map(reject).collect();
        let validation = PushValidation { verdicts, ..PushValidation::default() };
        self.report_of(
            request,
            &validation,
            self.decide(request, &validation, None, &PushOptions::default()),
        )
    }

    fn validate_push(
        &self,
        quarantine: Option<&Quarantine>,
        commands: &[RefCommand],
        pusher: Pusher<'_>,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<PushValidation, repository::Error> {
        let validation = validate_push(
            &self.app.store,
            self.subcluster,
            quarantine,
            commands,
            pusher,
            is_wanted,
        )?;
        count_refusals(&validation);
        Ok(validation)
    }

    /// Returns a report of why the push could not be received. git treats an HTTP error here as a broken connection and
    /// prints "Everything up-to-date". Blocks.
    ///
    /// # Errors
    /// `failure`, if the client did not request a report.
    pub fn fail(&self, input: impl BufRead, failure: Error) -> Result<PushResponse, Error> {
        match PushRequest::parse(input) {
            Ok((request, _)) if request.reporting == Reporting::Status => {
                Ok(self.unpack_failed(&request, failure))
            }
            _ => Err(failure),
        }
    }

    /// The sorted names of the nodes that have keys, whose files the shared node password may not write. Empty for
    /// administrators, who may write all files, and for nodes with keys, which may only write their own.
    fn nodes_with_keys(&self) -> Vec<String> {
        if self.caller.is_administrator() || self.caller.node.is_some() {
            return Vec::new();
        }
        let state = self.app.log.state();
        let mut nodes: Vec<String> =
            state.node_keys.valid().map(|(_, key)| key.node.clone()).collect();
        nodes.sort_unstable();
        nodes
    }

    fn pusher<'a>(&'a self, keyed: &'a [String]) -> Pusher<'a> {
        let node = self.caller.node.as_ref().map(|node| node.name.as_str());
        let rights = PushRights::of(self.caller.role(), node, keyed);
        Pusher {
            account: &self.caller.account.name,
            actor: self.caller.actor(),
            rights,
            force_invalid: None,
            source: ChangeSource::Push,
            cluster: Some(self.app),
        }
    }

    fn pack_limits(&self) -> PackLimits {
        match self.caller.role() {
            Role::Administrator => PackLimits::ADMINISTRATOR,
            Role::Service | Role::Reader => PackLimits::NODE,
        }
    }

    fn unpack_failed(&self, request: &PushRequest, error: Error) -> PushResponse {
        self.log_failure(&error);
        let results: Vec<_> = request
            .commands
            .iter()
            .map(|command| result(command, Some("unpacker error".into())))
            .collect();
        let problem = error.problem();
        let bytes = report(request, Err(&problem.detail), &results, &hint_lines([&problem]));
        PushResponse { bytes, ..PushResponse::default() }
    }

    fn decide(
        &self,
        request: &PushRequest,
        validation: &PushValidation,
        quarantine: Option<&Quarantine>,
        options: &PushOptions,
    ) -> Vec<CommandOutcome> {
        let verdicts = &validation.verdicts;
        let validated = request.commands.iter().zip(verdicts);
        let allowed = validated.filter(|(_, verdict)| matches!(verdict, Verdict::Allowed { .. }));
        let allowed: Vec<RefCommand> = allowed.map(|(command, _)| command.clone()).collect();
        let pushed = Pushed::new(quarantine, validation, options);
        let changed = match request.atomic {
            false => self.change_each(&allowed, pushed),
            true if allowed.len() < verdicts.len() => {
                vec![Err(Problem::atomic_failure()); allowed.len()]
            }
            true => vec![self.outcome(self.propose(&allowed, pushed)); allowed.len()],
        };
        let outcomes = self.outcomes(request, verdicts, changed);
        self.log_findings(&request.commands, validation, &outcomes);
        outcomes
    }

    /// Updates independent references in batches of one log entry each. If a single reference causes a batch to fail,
    /// the batch is bisected.
    fn change_each(&self, commands: &[RefCommand], pushed: Pushed<'_>) -> Vec<CommandOutcome> {
        use repository::Error::{BadRef, Locked, Stale};
        let halves = || {
            let (first, second) = commands.split_at(commands.len() / 2);
            [self.change_each(first, pushed), self.change_each(second, pushed)].concat()
        };
        match commands.len() {
            0 => Vec::new(),
            1..=MAX_BATCH => {
                match self.propose(commands, pushed) {
                    Err(
                        Error::Repository(Stale { .. } | BadRef(_) | Locked(_)) | Error::Secret(_),
                    ) if commands.len() > 1 => halves(),
                    result => vec![self.outcome(result); commands.len()],
                }
            }
            _ => halves(),
        }
    }

    /// Logs and returns the outcome of each command. `changed` has the outcomes of the allowed commands.
    fn outcomes(
        &self,
        request: &PushRequest,
        verdicts: &[Verdict],
        changed: Vec<CommandOutcome>,
    ) -> Vec<CommandOutcome> {
        let (validated, mut changed) = (request.commands.iter().zip(verdicts), changed.into_iter());
        validated
            .map(|(command, verdict)| {
                let outcome = match verdict {
                    Verdict::Allowed { .. } => {
                        changed.next().expect("each allowed command has an outcome")
                    }
                    Verdict::Rejected(reason) => Err(reason.clone()),
                };
                self.log(command, verdict, &outcome);
                outcome
            })
            .collect()
    }

    /// Updates the references of all commands atomically.
    fn propose(&self, commands: &[RefCommand], pushed: Pushed<'_>) -> Result<Applied, Error> {
        let entry = self.entry(commands, pushed)?;
        let mut submission = self.submission(pushed);
        submission.options = self.change_options(commands, pushed)?.map(Box::new);
        submission.intent.extend(self.describe_options(commands, pushed.options));
        let charge = self.charge_running(commands, pushed.quarantine)?;
        let result =
            self.app.log.propose(submission, &entry, pushed.quarantine).map_err(Error::from);
        // The log keeps the pack of a rejected change, so only an outage, which no sender can cause, is free.
        if let Some(charge) = charge
            && matches!(
                result,
                Err(Error::Unavailable(_) | Error::Repository(repository::Error::DiskFull))
            )
        {
            self.app.running_budget.lock().refund(charge);
        }
        let applied = result?;
        self.warn_renumbered(applied.renumbered);
        Ok(applied)
    }

    /// Applies the limits of `running` to a push or to saved files. Administrators are exempt, so that they can always
    /// clean up.
    fn charge_running(
        &self,
        commands: &[RefCommand],
        quarantine: Option<&Quarantine>,
    ) -> Result<Option<RunningCharge>, Error> {
        let command = commands.iter().find(|command| command.name == RUNNING);
        let Some(command) = command.filter(|_| !self.caller.is_administrator()) else {
            return Ok(None);
        };
        let change = changes::measure_running(self.subcluster, quarantine, command)?;
        let sender = self.caller.node.as_ref().map(|node| node.name.as_str());
        let keyed: HashSet<String> =
            self.app.log.state().node_keys.valid().map(|(_, key)| key.node.clone()).collect();
        let has_key = |node: &str| keyed.contains(node);
        let subcluster = self.subcluster.name().as_str();
        let now = self.app.now();
        let mut budget = self.app.running_budget.lock();
        Ok(Some(budget.charge(subcluster, &change, sender, has_key, now)?))
    }

    /// Checks the rollout options of a push that moves `boot`, and returns them as they are recorded.
    fn change_options(
        &self,
        commands: &[RefCommand],
        pushed: Pushed<'_>,
    ) -> Result<Option<ChangeOptions>, Error> {
        if commands.iter().all(|command| command.name != BOOT) {
            return Ok(None);
        }
        let name = self.subcluster.name().as_str();
        // Nobody can be asked when a scheduled change is due. The planner then keeps the waves of the other changes.
        if pushed.options.now && pushed.options.deploys.is_none() {
            rollouts::included_change(self.app, name, pushed.options)?;
        }
        let subclusters: Vec<&str> = [name].into_iter().chain(pushed.joint_with).collect();
        rollouts::change_options(self.app, self.caller, &subclusters, pushed.options).map(Some)
    }

    fn submission(&self, pushed: Pushed<'_>) -> Submission {
        let mut submission =
            pushed.options.submission.clone().unwrap_or_else(|| self.caller.submission());
        // The validation applies all rules again, and may come minutes after the login.
        submission.authority.rules = pushed.rules.or(submission.authority.rules);
        submission
    }

    /// The audit events for a schedule, and for any override of the rollout settings.
    fn describe_options(&self, commands: &[RefCommand], options: &PushOptions) -> Vec<AuditEvent> {
        let name = self.subcluster.name().as_str();
        let mut events = Vec::new();
        let mut add = |action, what| events.push(AuditEvent::in_subcluster(action, name, what));
        let moves_boot = commands.iter().any(|command| command.name == BOOT);
        if moves_boot && options.plan.is_some() {
            add(AuditAction::Rollout, format!("set custom waves for a revision of {name}"));
        }
        if moves_boot && options.now {
            add(AuditAction::Rollout, format!("skipped the waves for a revision of {name}"));
        }
        if let Some((at, command)) = options.at.zip(commands.first()) {
            let change = command.name.trim_start_matches(PROPOSALS);
            add(
                AuditAction::Schedule,
                format!(
                    "scheduled change {change} to {name} for {} (commit {})",
                    utc(at),
                    command.new
                ),
            );
        }
        events
    }

    /// Converts a result to the outcome for the client.
    fn outcome(&self, result: Result<Applied, Error>) -> CommandOutcome {
        match result {
            Ok(applied) => Ok(applied),
            Err(Error::Repository(repository::Error::Stale { .. })) => {
                METRICS.refusals.count("stale");
                Err(Problem::fetch_first())
            }
            Err(error) => {
                self.log_failure(&error);
                Err(error.problem())
            }
        }
    }

    /// Checks the secrets that the commands add, and returns the recipients that they need.
    fn check_secrets(
        &self,
        commands: &[RefCommand],
        pushed: Pushed<'_>,
    ) -> Result<BTreeSet<String>, Error> {
        if !commands.iter().any(changes::secrets::may_add_secrets) {
            return Ok(BTreeSet::new());
        }
        let has_keys =
            !self.app.log.state().secret_keys.of(self.subcluster.name().as_str()).is_empty();
        let check = || {
            let mut needed = BTreeSet::new();
            if has_keys || pushed.may_change_secrets {
                needed =
                    secrets::check_push(self.app, self.subcluster, pushed.quarantine, commands)?;
            }
            secrets::check_copies(
                self,
                pushed.options.proposer.as_ref(),
                pushed.quarantine,
                commands,
            )?;
            Ok(needed)
        };
        let checked = check();
        if let Err(Error::Secret(_)) = checked {
            METRICS.refusals.count("invalid");
        }
        checked
    }

    /// Whether a program proposes a commit whose signature cannot have been meant for another branch or subcluster.
    fn is_first_seen(
        &self,
        command: &RefCommand,
        quarantine: Option<&Quarantine>,
    ) -> Result<bool, Error> {
        let is_program = self.caller.token.as_ref().is_some_and(|token| !token.limits().is_login);
        if !is_program || !command.name.starts_with(PROPOSALS) || command.new.is_zero() {
            return Ok(false);
        }
        Ok(!changes::is_signed_payload_stored(
            &self.app.store,
            self.subcluster,
            quarantine,
            command.new,
        )?)
    }

    /// Builds the log entry for authorized commands. Secrets are checked here, so that no kind of change can skip that
    /// and nothing is decrypted for a rejected one.
    fn entry(
        &self,
        commands: &[RefCommand],
        pushed: Pushed<'_>,
    ) -> Result<SubclusterChange, Error> {
        let update = |command: &RefCommand| RefUpdate {
            name: command.name.clone(),
            old: command.old,
            new: command.new,
        };
        let moves_boot = commands.iter().any(|command| command.name == BOOT);
        let other_authors = pushed.other_authors.filter(|_| moves_boot);
        let Pushed { quarantine, joint_with, .. } = pushed;
        let submitter = self.caller.as_parent();
        let schedule = match pushed.options.at {
            Some(at) => Some(scheduled::admit(self, commands, quarantine, at, pushed.options)?),
            None => pushed.options.deploys.clone(),
        };
        let (schedule, mut records) = (schedule.as_ref(), Vec::new());
        for command in commands {
            records.extend(proposals::records(
                self.subcluster,
                quarantine,
                command,
                &submitter,
                self.is_first_seen(command, quarantine)?,
                joint_with,
                schedule,
            )?);
        }
        let change = RefTransaction {
            updates: commands.iter().chain(&records).map(update).collect(),
            pack: pushed.quarantine.and_then(Quarantine::pack).map(str::to_owned),
            origin: other_authors.map(|revisions| Origin::Pushed(revisions.commits.clone())),
            forced: pushed.forced.filter(|_| moves_boot).map(str::to_owned),
            overrides: None,
            secret_keys: self.check_secrets(commands, pushed)?,
        };
        Ok(SubclusterChange {
            subcluster: self.subcluster.name().to_string(),
            change: Operation::Move(change),
            author: self.caller.submitter(),
        })
    }

    /// Commits a change that the server has prepared. It is validated and logged like a push. Blocks.
    ///
    /// # Errors
    /// If the change is rejected or cannot be committed.
    pub fn commit(&self, prepared: &PreparedChange, submission: Submission) -> Result<(), Error> {
        let PreparedChange { change, quarantine } = prepared;
        let command = |RefUpdate { name, old, new }| RefCommand { old, new, name };
        let commands: Vec<RefCommand> = change.updates.iter().cloned().map(command).collect();
        self.commit_commands(
            &commands,
            Some(quarantine),
            ChangeSource::Server,
            &PushOptions { submission: Some(submission), ..PushOptions::default() },
        )
        .map(drop)
    }

    /// Like [`Self::commit`], for arbitrary commands, which are applied atomically. Blocks.
    ///
    /// # Errors
    /// If a command is rejected or the change cannot be committed.
    pub fn commit_commands(
        &self,
        commands: &[RefCommand],
        quarantine: Option<&Quarantine>,
        source: ChangeSource<'_>,
        options: &PushOptions,
    ) -> Result<Applied, Error> {
        let force_invalid = options.force_invalid.as_deref();
        // Access to each node's files was authorized when the server received them.
        let pusher = Pusher { source, force_invalid, ..self.pusher(&[]) };
        let validation = self.validate_push(quarantine, commands, pusher, &|| true)?;
        self.commit_validated(commands, quarantine, &validation, options)
    }

    /// Applies all commands, or none if `validation` rejects one.
    fn commit_validated(
        &self,
        commands: &[RefCommand],
        quarantine: Option<&Quarantine>,
        validation: &PushValidation,
        options: &PushOptions,
    ) -> Result<Applied, Error> {
        for verdict in &validation.verdicts {
            if let Verdict::Rejected(reason) = verdict {
                return Err(reason.clone().into());
            }
        }
        let applied = self.propose(commands, Pushed::new(quarantine, validation, options))?;
        for (command, verdict) in commands.iter().zip(&validation.verdicts) {
            self.log(command, verdict, &Ok(applied));
        }
        self.log_findings(commands, validation, &vec![Ok(applied); commands.len()]);
        Ok(applied)
    }
}
