//! The exchange of node reports between members. Reports are not in the log: each member stores the reports that it
//! receives and answers the others' queries. The layer that stores them defines the request and response formats.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use hyper::StatusCode;
use serde_json::Value;
use tokio::task;

use super::facade::Log;
use super::member::Member;
use super::transport::{ErrorResponse, LinkPurpose, NODE_REPORTS, REMOVE_NODE, unavailable};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for requests to or from a non-voter, which may be at a remote site.
const REMOTE_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const REMOVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Handles another member's query for the local node reports. Returns `None` for an unsupported query. May block.
pub type NodeReportSource = Box<dyn Fn(Value) -> Option<Vec<u8>> + Send + Sync>;

/// The other members' responses to a query for node reports.
#[derive(Default)]
pub struct NodeReportResponses {
    /// Each response with its time of arrival, because its timestamps use the sender's clock.
    pub responses: Vec<(SystemTime, Bytes)>,
    /// The members that were unreachable, or whose response exceeded the size limit.
    pub silent: Vec<String>,
}

impl Log {
    /// Queries all other members in parallel for their node reports. Each passes `query` to the source that it
    /// registered with [`Log::share_node_reports`].
    pub async fn node_reports(&self, query: &Value) -> NodeReportResponses {
        let local = &self.member;
        let mut requests = Vec::new();
        for member in local.members_except_self() {
            let may_be_remote = !member.is_voter || local.leadership.is_read_replica;
            let limit = if may_be_remote { REMOTE_REQUEST_TIMEOUT } else { REQUEST_TIMEOUT };
            let link = local.machine.peers.link(&member.info, LinkPurpose::Control);
            let query = query.to_string().into_bytes();
            let call = async move {
                let response = link.call(NODE_REPORTS, query, limit).await;
                response.map(|response| (SystemTime::now(), response))
            };
            requests.push((member.info.name, tokio::spawn(call)));
        }

        let mut all = NodeReportResponses::default();
        for (name, request) in requests {
            match request.await {
                Ok(Ok(response)) => all.responses.push(response),
                _ => all.silent.push(name),
            }
        }
        all.silent.sort();
        all
    }

    /// Removes a node's reports from all other members. Returns the names of the unreachable members.
    pub async fn remove_node_reports(&self, node: &str) -> Vec<String> {
        let local = &self.member;
        let mut missed = Vec::new();
        for member in local.members_except_self() {
            let link = local.machine.peers.link(&member.info, LinkPurpose::Control);
            let request = serde_json::json!(node).to_string().into_bytes();
            if link.call(REMOVE_NODE, request, REMOVE_TIMEOUT).await.is_err() {
                missed.push(member.info.name);
            }
        }
        missed
    }

    /// Starts serving the local node reports to other members. Only the first call has an effect.
    pub fn share_node_reports(&self, source: NodeReportSource) {
        let _ = self.member.node_reports.set(source);
    }
}

/// Handles another member's query.
pub(super) async fn own_node_reports(
    local: &Member,
    query: Value,
) -> Result<Vec<u8>, ErrorResponse> {
    // The source is set before this server starts serving, and is never unset.
    let source = local.node_reports.clone();
    let respond = move || {
        let source = source.get().ok_or_else(|| unavailable("this server is still starting"))?;
        source(query).ok_or_else(|| (StatusCode::BAD_REQUEST, "unsupported request format".into()))
    };
    task::spawn_blocking(respond).await.map_err(unavailable)?
}
