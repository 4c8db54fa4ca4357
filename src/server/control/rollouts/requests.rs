//! Requests to the leader's planner, from this member or from another.

use std::time::Duration;

use ecconfigd_api::{Problem, RolloutStatus};
use ecconfigd_fleet::rollout::{CommandError, PlannerCommand, TrafficSeries};
use ecconfigd_replication::{LeaderCallError, LeaderChannel, LeaderTerm, Log, Submission};
use ecconfigd_state::RequestId;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use crate::limits::{MAX_PLANNER_REQUESTS, MAX_UNSTORED_SERIES};
use crate::node_reports::ReportBatch;

/// How long a command waits for a leader to be elected.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the leader may take to commit a command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(25);
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum PlannerRequest {
    Reports(ReportBatch),
    Command(Box<CommandRequest>),
    /// The status of this subcluster.
    Status(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum PlannerResponse {
    /// The reports are recorded, or the command is committed.
    Done,
    Status(Box<RolloutStatus>),
    Rejected(CommandError),
    /// The command's result could not be stored.
    Failed(Box<Problem>),
    /// Nothing was done: the server is not a leader with a quorum, is busy, or needs all of the member's reports.
    Declined,
}

/// A command for the planner, with everything that its log entry needs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct CommandRequest {
    pub(super) id: RequestId,
    pub(super) submission: Submission,
    pub(super) command: PlannerCommand,
}

/// A request that waits for the planner.
pub(super) struct PlannerJob {
    /// The key of the member that sent it.
    pub(super) member: String,
    pub(super) request: PlannerRequest,
    pub(super) arrived: Instant,
    pub(super) respond: oneshot::Sender<PlannerResponse>,
}

/// The way to the planner, on whichever member it runs.
pub(crate) struct PlannerLink {
    pub(super) leader: LeaderChannel,
    queue: mpsc::Sender<PlannerJob>,
    /// Locked by this member's driver for as long as it runs.
    pub(super) jobs: Mutex<mpsc::Receiver<PlannerJob>>,
    /// Takes the time series that the planner's steps produce.
    pub(super) series: mpsc::Sender<TrafficSeries>,
    /// Locked by the task that stores them for as long as it runs.
    pub(super) unstored_series: Mutex<mpsc::Receiver<TrafficSeries>>,
}

impl PlannerLink {
    /// Starts accepting the requests of other members.
    pub(crate) fn new(log: &Log) -> Self {
        let leader = LeaderChannel::new(log);
        let (queue, jobs) = mpsc::channel(MAX_PLANNER_REQUESTS);
        let shared = queue.clone();
        leader.serve(Box::new(move |member, request| {
            let queue = shared.clone();
            Box::pin(async move {
                let request = serde_json::from_value(request).ok()?;
                serde_json::to_vec(&enqueue(&queue, member, request).await).ok()
            })
        }));
        let (series, unstored) = mpsc::channel(MAX_UNSTORED_SERIES);
        Self { leader, queue, jobs: jobs.into(), series, unstored_series: unstored.into() }
    }

    /// Sends a request once.
    pub(super) async fn send(
        &self,
        term: LeaderTerm,
        request: PlannerRequest,
        limit: Duration,
    ) -> Result<PlannerResponse, LeaderCallError> {
        if term.is_local {
            let response = enqueue(&self.queue, self.leader.own_key().to_owned(), request);
            return timeout(limit, response).await.map_err(|_| LeaderCallError::NoResponse);
        }
        let response = self.leader.call(term, &request, limit).await?;
        serde_json::from_slice(&response).map_err(|_| LeaderCallError::NoResponse)
    }

    /// Sends a command, and repeats it while the leader changes. Its ID keeps it from being executed twice.
    pub(super) async fn command(
        &self,
        command: CommandRequest,
    ) -> Result<PlannerResponse, LeaderCallError> {
        let started = Instant::now();
        let mut error = LeaderCallError::NotHandled;
        while started.elapsed() < LEADER_TIMEOUT {
            let request = PlannerRequest::Command(command.clone().into());
            let response = match self.leader.term() {
                Some(term) => self.send(term, request, COMMAND_TIMEOUT).await,
                None => Err(LeaderCallError::NotHandled),
            };
            match response {
                Ok(PlannerResponse::Declined) | Err(LeaderCallError::NotHandled) => {}
                Err(LeaderCallError::NoResponse) => error = LeaderCallError::NoResponse,
                Ok(PlannerResponse::Done) => return response,
                // A failure may not be in the log, so an earlier attempt can still be committed.
                _ if error == LeaderCallError::NoResponse => break,
                response => return response,
            }
            sleep(RETRY_INTERVAL).await;
        }
        Err(error)
    }
}

async fn enqueue(
    queue: &mpsc::Sender<PlannerJob>,
    member: String,
    request: PlannerRequest,
) -> PlannerResponse {
    // Any reader can request the status, and must not displace reports and commands.
    if matches!(request, PlannerRequest::Status(_)) && queue.capacity() < MAX_PLANNER_REQUESTS / 2 {
        return PlannerResponse::Declined;
    }
    let (respond, response) = oneshot::channel();
    // A job that is dropped, here or by the driver, has not been started.
    let _ = queue.try_send(PlannerJob { member, request, arrived: Instant::now(), respond });
    response.await.unwrap_or(PlannerResponse::Declined)
}
