//! Carries out the steps of a scenario, and the repairs that end every scenario.

use std::rc::Rc;

use ecconfigd_api::{RolloutAction, RolloutPhase, UpdateMethod};
use ecconfigd_fleet::rollout::{
    ChangeOptions, ChangePart, CommittedChange, PlanRequest, PlannerCommand, stop_to_retry,
    waiting_changes,
};
use ecconfigd_git::protocol::Id;

use super::oracle::AcceptedPush;
use super::scenario::{
    CommitSpec, Edit, GLOBAL, NodeStep, Pace, Policy, REPOSITORIES, SUBCLUSTERS, Scenario, Step,
};
use super::servers::{SimulatedLog, no_rollouts, settings};
use super::world::{Host, Pull, World, WorldEvent};
use super::{Millis, SECOND};

/// The bound of rule 13. The slowest plan has three waves, and updates 30 nodes on a timer one at a time.
const SETTLING_TIME: Millis = 4000 * SECOND;
/// Every node polls within this time, and finishes its update.
const POLL_TIME: Millis = 90 * SECOND;

impl World {
    pub fn play(&mut self, scenario: &Scenario) {
        for (delay, step) in &scenario.steps {
            self.pass(delay * SECOND);
            if self.oracle.violation.is_some() {
                return;
            }
            self.oracle.trace(|| format!("{step:?}"));
            self.take(*step);
            (0..self.hosts.len()).for_each(|index| self.check_verdict(index));
        }
    }

    /// Ends the faults, and checks that rollouts come to rest. Then checks that a repair reaches every node.
    pub fn finish(&mut self) {
        self.hosts.iter_mut().flatten().for_each(|host| host.node.faults.crash = None);
        self.pass(self.calm_at.saturating_sub(self.now) + 2 * SECOND);
        self.settle();
        if self.oracle.violation.is_some() {
            return;
        }
        self.oracle.trace(|| "the operators repair everything".to_owned());
        let policy = self.history.policy(self.servers.view.heads[GLOBAL]);
        let Policy { frozen, windows, .. } = Policy::NO_ROLLOUTS;
        self.set_policy(Some(Policy { frozen, windows, gates: None, ..policy }));
        for repository in 0..REPOSITORIES.len() {
            let head = self.history.repair(self.servers.view.heads[repository]);
            self.push(&[(repository, head)], Pace::Planned, ChangeOptions::default());
        }
        (0..self.hosts.len()).for_each(|index| self.take(Step::Node(index, NodeStep::Unhold)));
        // Nodes that still run a bad release can stop the repair once, and it is blocked if they are all unhealthy.
        for _ in 0..4 {
            self.wait_for_hosts();
            for repository in (0..REPOSITORIES.len()).rev() {
                let action = match self.phase(repository) {
                    RolloutPhase::Paused => RolloutAction::Resume,
                    RolloutPhase::Stopped => RolloutAction::Retry,
                    RolloutPhase::Blocked if repository != GLOBAL => RolloutAction::Promote,
                    _ => continue,
                };
                self.take(Step::Control { repository, action, is_outdated: false });
            }
            self.settle();
        }
        self.wait_for_hosts();
        self.pass(POLL_TIME);
        // The second pull finds the mail servers that had to be started after the first.
        for _ in 0..2 {
            for index in 0..self.hosts.len() {
                if self.specs[index].updates == UpdateMethod::Manual && self.is_idle(index) {
                    self.pull(index, Pull::Manual);
                }
            }
            self.wait_for_hosts();
            self.pass(POLL_TIME / 3);
        }
        for Host { node, .. } in self.hosts.iter().flatten() {
            self.oracle.on_end(&self.history, &self.servers.view, node);
        }
    }

    pub fn take(&mut self, step: Step) {
        match step {
            Step::Commit(commit) => self.commit(commit),
            Step::Settings(policy) => self.set_policy(Some(policy)),
            Step::InvalidSettings => self.set_policy(None),
            Step::Freeze(repository, is_frozen) => {
                let mut policy = self.history.policy(self.servers.view.heads[GLOBAL]);
                policy.frozen[repository] = is_frozen;
                self.set_policy(Some(policy));
            }
            Step::Control { repository, action, is_outdated } => {
                let view = if is_outdated { &self.outdated } else { &self.servers.view };
                let release = view.status(&self.history, repository).target(action).unwrap();
                let subcluster = REPOSITORIES[repository].to_owned();
                let by = "admin".to_owned();
                self.execute(&PlannerCommand::Control {
                    subcluster,
                    action,
                    release,
                    stop_time: None,
                    by,
                });
            }
            Step::Node(index, step) => self.take_on_node(index, step),
            Step::Election(seconds) => self.depose(seconds),
            Step::CutOff { site, seconds, is_leader } => {
                if is_leader {
                    self.depose(2);
                }
                let view = self.servers.view_at(site).clone();
                let until = self.fault_end(seconds);
                let before =
                    self.servers.sites[site].cut_off.as_ref().map_or(0, |(_, until)| *until);
                self.servers.sites[site].cut_off = Some((view, until.max(before)));
                self.schedule(until, WorldEvent::Reconnect(site));
                for Host { node, .. } in self.hosts.iter().flatten() {
                    // A node that has just moved away is still known only there.
                    let is_known_at =
                        |site: usize| self.servers.sites[site].reports.contains_key(&node.index);
                    if node.spec.site == site || is_known_at(site) && !is_known_at(node.spec.site) {
                        self.oracle.on_trouble(node.index, until);
                    }
                }
            }
            Step::FailWrites(seconds) => self.writes_fail_until = self.fault_end(seconds),
            Step::Backup if self.plan() => {
                self.backup = ((*self.servers.view).clone(), self.oracle.ledger.clone())
            }
            Step::Backup => {}
            Step::Restore { keeps_rollouts } => self.restore(keeps_rollouts),
        }
    }

    /// The phase that the leader shows.
    pub fn phase(&mut self, repository: usize) -> RolloutPhase {
        let name = REPOSITORIES[repository];
        let status = self
            .servers
            .with_planner(&self.history, self.now, |planner, input| planner.status(input, name));
        status.map_or(RolloutPhase::Unknown, |status| status.state)
    }

    fn take_on_node(&mut self, index: usize, step: NodeStep) {
        let spec = self.specs[index];
        let is_idle = self.is_idle(index);
        let until = match step {
            NodeStep::Conflict(seconds)
            | NodeStep::PowerOff(seconds)
            | NodeStep::Sicken(seconds)
            | NodeStep::Disconnect(seconds)
            | NodeStep::FillDisk(seconds)
            | NodeStep::Draft(seconds)
            | NodeStep::LoseReports(seconds)
            | NodeStep::DelayReports(seconds) => self.fault_end(seconds),
            _ => self.now,
        };
        let Some(Host { node, .. }) = &mut self.hosts[index] else {
            if step == NodeStep::Join && !spec.is_present {
                self.specs[index].is_present = true;
                self.join(index);
                let cut_off = self.servers.sites[spec.site].cut_off.as_ref();
                self.oracle.on_trouble(index, cut_off.map_or(self.now, |(_, until)| *until));
            }
            return;
        };
        match step {
            NodeStep::Hold => {
                let subcluster = REPOSITORIES[spec.subcluster].to_owned();
                let node = node.name.to_uppercase();
                self.execute(&PlannerCommand::Hold {
                    subcluster,
                    node,
                    by: "admin".into(),
                    reason: None,
                    expires_in: None,
                });
            }
            NodeStep::Unhold if self.servers.view.state(spec.subcluster).is_held(&node.name) => {
                self.execute(&PlannerCommand::Unhold { node: spec.name(index) });
            }
            NodeStep::Remove => {
                let Some(leader) = &mut self.servers.leader else { return };
                leader.nodes.remove(&node.name);
                self.servers.sites.iter_mut().for_each(|site| _ = site.reports.remove(&index));
                self.hosts[index] = None;
                self.oracle.on_removal(index);
                self.count_keys();
                self.plan_soon();
            }
            NodeStep::PullNow if is_idle => self.pull(index, Pull::Now),
            NodeStep::PullRetry if is_idle => self.pull(index, Pull::Retry),
            NodeStep::PowerOff(seconds) => self.power_off(index, seconds * SECOND),
            NodeStep::Crash(skipped) => node.faults.crash = Some(skipped),
            NodeStep::Sicken(_) => node.faults.sick = until,
            NodeStep::Conflict(_) => node.faults.conflict = until,
            NodeStep::FillDisk(_) => node.faults.full_disk = until,
            NodeStep::Draft(_) => node.faults.draft = until,
            NodeStep::Disconnect(_) => {
                node.faults.disconnected = until;
                self.oracle.on_trouble(index, until);
            }
            NodeStep::LoseReports(_) => {
                node.faults.lost_reports = until;
                self.oracle.on_trouble(index, until);
            }
            NodeStep::DelayReports(seconds) => {
                node.faults.late_reports = until;
                self.oracle.on_trouble(index, until + seconds * SECOND / 8);
            }
            NodeStep::MoveToSite(site) => {
                node.spec.site = site;
                if let Some((_, until)) = self.servers.sites[site].cut_off {
                    self.oracle.on_trouble(index, until);
                }
                self.end_long_polls();
            }
            NodeStep::Join | NodeStep::Unhold | NodeStep::PullNow | NodeStep::PullRetry => {}
        }
    }

    fn is_idle(&self, index: usize) -> bool {
        self.hosts[index].as_ref().is_some_and(|host| host.node.is_idle())
    }

    fn fault_end(&mut self, seconds: u64) -> Millis {
        let end = self.now + seconds * SECOND;
        self.calm_at = self.calm_at.max(end);
        end
    }

    fn depose(&mut self, seconds: u64) {
        self.servers.leader = None;
        self.oracle.on_leader_loss();
        self.elects_at = self.fault_end(seconds);
        self.schedule(self.elects_at, WorldEvent::Elect);
    }

    /// Members that are cut off keep serving the previous epoch.
    fn restore(&mut self, keeps_rollouts: bool) {
        let (mut backup, ledger) = self.backup.clone();
        backup.epoch = self.servers.view.epoch + 1;
        if !keeps_rollouts {
            backup.states = no_rollouts();
        }
        self.servers.append(&self.history, |view| *view = backup);
        self.oracle.on_restore(&self.history, &self.servers.view, keeps_rollouts.then_some(ledger));
        self.depose(2);
        self.count_keys();
        self.end_long_polls();
    }

    fn execute(&mut self, command: &PlannerCommand) -> bool {
        if !self.plan() {
            return false;
        }
        let result = self.servers.with_planner(&self.history, self.now, |planner, input| {
            planner.execute(input, command)
        });
        let result = result.unwrap();
        self.oracle.on_response(&self.history, &self.servers.view, command, result.as_ref().err());
        let is_stored = result.is_ok_and(|step| self.store(step, Some(command)));
        self.count_keys();
        self.plan();
        is_stored
    }

    fn set_policy(&mut self, policy: Option<Policy>) {
        let head = self.history.set_policy(self.servers.view.heads[GLOBAL], policy);
        self.push(&[(GLOBAL, head)], Pace::Planned, ChangeOptions::default());
    }

    fn commit(&mut self, commit: CommitSpec) {
        let mut options = self.options_for(commit);
        let Some(parts) = self.create_commits(commit, &mut options) else { return };
        if commit.is_lost || !self.push(&parts, commit.pace, options) {
            return;
        }
        if let Some(Host { node, .. }) = commit.node.and_then(|index| self.hosts[index].as_mut())
            && node.is_idle()
            && [GLOBAL, node.spec.subcluster].contains(&commit.repository)
        {
            let mut current = node.current;
            for (repository, commit) in parts {
                let half =
                    if repository == GLOBAL { &mut current.global } else { &mut current.own };
                // `eccfg commit` would have refused, so the commit came from another working copy.
                let Some(recorded) = self.history.record_on_node(*half, commit) else { return };
                *half = recorded;
            }
            node.current = current;
            self.oracle.on_local_commit(node, &self.servers.view);
        }
    }

    /// What the author asks for, given what the servers show.
    fn options_for(&self, commit: CommitSpec) -> ChangeOptions {
        let view = &self.servers.view;
        let plan = commit.pace.plan().map(|(waves, bake)| PlanRequest {
            waves: waves.iter().map(|wave| (*wave).to_owned()).collect(),
            bake: Some(bake),
        });
        let log = SimulatedLog { history: &self.history, changes: &view.changes };
        let newest_waiting = || {
            let waiting = waiting_changes(&view.states, &log, REPOSITORIES[commit.repository]);
            waiting.last().map(CommittedChange::id)
        };
        let stop = stop_to_retry(&view.states, REPOSITORIES[commit.repository]);
        ChangeOptions {
            now: commit.pace == Pace::Now,
            plan,
            includes: commit.includes_waiting.then(newest_waiting).flatten(),
            retries: stop.filter(|_| commit.retries),
            reverts: Vec::new(),
        }
    }

    /// The new commit in each repository. `None` if there is nothing to revert, or the revert has a conflict.
    fn create_commits(
        &mut self,
        commit: CommitSpec,
        options: &mut ChangeOptions,
    ) -> Option<Vec<(usize, Id)>> {
        let heads = self.servers.view.heads;
        let Edit::Revert(count) = commit.edit else {
            let global = commit.global.map(|edit| (GLOBAL, edit));
            let edits = [(commit.repository, commit.edit)].into_iter().chain(global);
            let create = |(repository, edit): (usize, Edit)| {
                (repository, self.history.edit(heads[repository], edit))
            };
            return Some(edits.map(create).collect());
        };
        let changes = self.servers.view.changes.clone();
        let changes_files = |part: &ChangePart| {
            part.subcluster == REPOSITORIES[commit.repository]
                && self.history.tree(part.parent) != self.history.tree(part.commit)
        };
        let reverted = changes
            .iter()
            .rev()
            .filter(|change| change.parts.iter().any(changes_files))
            .nth(count - 1)?;
        options.reverts.extend(reverted.parts.iter().map(|part| part.commit));
        // The author was shown the changes that wait in another subcluster than that of this one.
        options
            .includes
            .take_if(|_| reverted.parts[0].subcluster != REPOSITORIES[commit.repository]);
        let revert = |part: &ChangePart| {
            let repository = REPOSITORIES.iter().position(|name| *name == part.subcluster)?;
            Some((repository, self.history.revert(heads[repository], part.parent, part.commit)?))
        };
        reverted.parts.iter().map(revert).collect()
    }

    /// Returns whether the commits have been accepted. They can reach the planner together with the next ones.
    fn push(&mut self, parts: &[(usize, Id)], pace: Pace, options: ChangeOptions) -> bool {
        let is_planned = self.servers.view.state(GLOBAL).stable().is_some();
        if self.servers.leader.is_none() || !is_planned && !self.execute(&PlannerCommand::Plan) {
            return false;
        }
        self.outdated = self.servers.view.clone();
        let history = &self.history;
        let before = self.servers.view.heads;
        let part = |&(repository, commit): &(usize, Id)| ChangePart {
            subcluster: REPOSITORIES[repository].to_owned(),
            parent: before[repository],
            commit,
        };
        let change = CommittedChange {
            number: self.servers.view.index + 1,
            parts: parts.iter().map(part).collect(),
            options: options.clone(),
        };
        self.servers.append(history, |view| {
            Rc::make_mut(&mut view.changes).push(change);
            parts.iter().for_each(|(repository, commit)| view.heads[*repository] = *commit);
            if history.get(view.heads[GLOBAL]).policy != history.get(before[GLOBAL]).policy {
                view.settings = settings(history, &view.heads);
            }
        });
        self.oracle.on_push(
            history,
            &self.servers.view,
            AcceptedPush { before, after: self.servers.view.heads, pace, options },
        );
        self.end_long_polls();
        self.plan_soon();
        true
    }

    /// Waits until the hosts that a release has killed are back, and have given up on it.
    fn wait_for_hosts(&mut self) {
        let deadline = self.now + SETTLING_TIME;
        while self.now < deadline
            && self.hosts.iter().flatten().any(|host| !host.node.is_up || host.node.is_dead())
        {
            self.pass(20 * SECOND);
        }
    }

    /// Waits until no rollout can advance without an operator.
    fn settle(&mut self) {
        let deadline = self.now + SETTLING_TIME;
        self.plan();
        while self.oracle.violation.is_none()
            && let Some(subcluster) =
                SUBCLUSTERS.into_iter().find(|index| self.oracle.is_advancing(*index))
        {
            if self.now > deadline {
                self.oracle.on_stall(subcluster);
            }
            self.pass(10 * SECOND);
        }
    }
}
