//! The task that runs the planner while this server is the leader.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, sleep, sleep_until};

use super::requests::{PlannerJob, PlannerRequest, PlannerResponse, RETRY_INTERVAL};
use super::step::{LeaderState, PendingRequests};
use super::view::stored_state;
use crate::app::App;
use crate::blocking_work;
use crate::changes::ChangeListener;
use crate::limits::MAX_PLANNER_REQUESTS;

/// How often deadlines are checked during a rollout, and how often the leader confirms that it has a quorum.
const TICK: Duration = Duration::from_secs(1);
/// If the leader had no quorum or did not run for this long, its deadlines start over.
const MAX_INTERRUPTION: Duration = Duration::from_secs(10);
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs the planner whenever this server is the leader, and declines requests otherwise.
pub(crate) async fn drive(app: Arc<App>) {
    let mut jobs = app.planner.jobs.lock().await;
    loop {
        let term = app.planner.leader.term();
        let work = async {
            if term.is_some_and(|term| term.is_local) {
                lead(&app, &mut jobs).await
            } else {
                // Dropping a job declines it.
                while jobs.recv().await.is_some() {}
            }
        };
        tokio::select! {
            () = work => {}
            () = app.planner.leader.term_changed(term) => {}
        }
    }
}

/// Plans after each commit, command and changed report. Returns if the cluster's time is stepped.
async fn lead(app: &Arc<App>, queue: &mut Receiver<PlannerJob>) {
    let mut leader = LeaderState::new(app);
    let mut changes = ChangeListener::for_assignments(app, &[]);
    let mut confirmed: Option<Instant> = None;
    // When the next step is due, if no event comes first.
    let mut due = Some(Instant::now());
    loop {
        let mut jobs = Vec::new();
        let mut is_due = tokio::select! {
            biased;
            () = changes.changed() => {
                // Subscribe before reading, so that no change is missed in between.
                changes = ChangeListener::for_assignments(app, &[]);
                true
            }
            _ = queue.recv_many(&mut jobs, MAX_PLANNER_REQUESTS) => false,
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => true,
        };
        // Failures that have already arrived come before the commit that woke this task.
        jobs.extend(std::iter::from_fn(|| queue.try_recv().ok()).take(MAX_PLANNER_REQUESTS));
        // `drive` then starts over, with a new state that follows the stepped clock.
        if leader.has_clock_stepped(app) {
            return;
        }
        is_due |= jobs.iter().any(|job| has_later_assignment(app, &job.request));
        let (requests, has_news) = sort_jobs(&mut leader, jobs);
        // Without a next step, no rollout is in progress, so no other report can change anything.
        if let Some(due) = due {
            is_due |= has_news || due <= Instant::now();
        }
        if requests.is_empty() && !is_due {
            continue;
        }

        // A request must see every acknowledged commit, and a new leader everything that its predecessor decided.
        if !requests.is_empty() || confirmed.is_none_or(|time| time.elapsed() >= TICK) {
            if !app.planner.leader.confirm(CONFIRM_TIMEOUT).await {
                // Declined before the delay, so that their senders can look for another leader.
                drop(requests);
                sleep(RETRY_INTERVAL).await;
                due = Some(Instant::now());
                continue;
            }
            // Nodes may have been unable to report meanwhile, which must not count as their failure.
            let last_confirmed = confirmed.replace(Instant::now());
            if last_confirmed.is_some_and(|last| last.elapsed() > MAX_INTERRUPTION) {
                leader.restart_deadlines();
            }
        }

        let worker = app.clone();
        let needs_tick;
        (needs_tick, leader) =
            blocking_work::run(move || (leader.plan(&worker, requests), leader)).await;
        due = needs_tick.then(|| Instant::now() + TICK);
    }
}

/// Whether a request has the report of a node that may be ahead of the stored state.
fn has_later_assignment(app: &App, request: &PlannerRequest) -> bool {
    let PlannerRequest::Reports(batch) = request else { return false };
    batch.observations.iter().any(|(_, node)| {
        let known = node.agent.handled.zip(stored_state(app, &node.subcluster));
        known.is_some_and(|(seen, state)| {
            node.has_key && (seen.epoch != state.epoch.number() || state.is_older_than(&seen))
        })
    })
}

/// Records the reports among the jobs. Returns the other jobs, and whether a report may affect a rollout.
fn sort_jobs(leader: &mut LeaderState, jobs: Vec<PlannerJob>) -> (PendingRequests, bool) {
    let mut requests = PendingRequests::default();
    let mut has_news = false;
    // A request whose sender has given up must not take effect much later.
    for job in jobs.into_iter().filter(|job| !job.respond.is_closed()) {
        let PlannerJob { member, request, arrived, respond } = job;
        match request {
            PlannerRequest::Reports(batch) => {
                if let Some(is_changed) = leader.record(&member, batch, arrived) {
                    has_news |= is_changed;
                    let _ = respond.send(PlannerResponse::Done);
                }
            }
            PlannerRequest::Command(command) => requests.commands.push((*command, respond)),
            PlannerRequest::Status(name) => {
                requests.statuses.entry(name).or_default().push(respond)
            }
        }
    }
    (requests, has_news)
}
