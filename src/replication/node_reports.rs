//! What nodes have reported to the members. It is no part of the log: each member keeps what it has been told
//! itself, and the others ask for it. Questions and answers are those of the floor that keeps the reports.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use hyper::StatusCode;
use serde_json::Value;
use tokio::task;

use super::facade::Log;
use super::member::Member;
use super::transport::{ErrorResponse, FORGET_NODE, LinkPurpose, NODE_REPORTS, unavailable};

/// Time limit for the answers of all members.
const ASK_TIME: Duration = Duration::from_secs(1);
/// The same to and from a member without a vote, which may be far away.
const FAR_ASK_TIME: Duration = Duration::from_secs(5);
/// Time limit for a member to forget a node.
const FORGET_TIME: Duration = Duration::from_secs(2);

/// Answers a member's question for what nodes have reported here. Returns none if it is of another version.
/// May block.
pub type NodeReportSource = Box<dyn Fn(Value) -> Option<Vec<u8>> + Send + Sync>;

/// What the other members have answered.
#[derive(Default)]
pub struct NodeReportAnswers {
    /// One for each member that has answered, and when it came: the times in it are by that member's clock.
    pub answers: Vec<(SystemTime, Bytes)>,
    /// The names of the others: they are away, or have more to tell than an answer can
    /// hold.
    pub silent: Vec<String>,
}

impl Log {
    /// Asks all other members at once what nodes have reported to them. `question` is for the source that
    /// each of them has given to [`Log::share_node_reports`].
    pub async fn node_reports(&self, question: &Value) -> NodeReportAnswers {
        let local = &self.member;
        let others = local.members().into_iter().filter(|(id, _)| *id != local.id);
        let requests: Vec<_> = others
            .map(|(_, (member, votes))| {
                let limit =
                    if votes && !local.leadership.only_follows { ASK_TIME } else { FAR_ASK_TIME };
                let link = local.machine.peers.link(&member, LinkPurpose::Control);
                let question = question.to_string().into_bytes();
                let asked = async move {
                    let answer = link.ask(NODE_REPORTS, question, limit).await;
                    answer.map(|answer| (SystemTime::now(), answer))
                };
                (member.name, tokio::spawn(asked))
            })
            .collect();
        let mut all = NodeReportAnswers::default();
        for (name, request) in requests {
            match request.await {
                Ok(Ok(answer)) => all.answers.push(answer),
                _ => all.silent.push(name),
            }
        }
        all.silent.sort();
        all
    }

    /// Has all other members forget what a node has reported. Returns the names of those that could not be told.
    pub async fn forget_node(&self, node: &str) -> Vec<String> {
        let local = &self.member;
        let mut missed = Vec::new();
        let others = local.members().into_iter().filter(|(id, _)| *id != local.id);
        for (_, (member, _)) in others {
            let link = local.machine.peers.link(&member, LinkPurpose::Control);
            let request = serde_json::json!(node).to_string().into_bytes();
            if link.ask(FORGET_NODE, request, FORGET_TIME).await.is_err() {
                missed.push(member.name);
            }
        }
        missed
    }

    /// Answers other members from now on that ask what nodes have reported here. Only the first source counts.
    pub fn share_node_reports(&self, source: NodeReportSource) {
        let _ = self.member.node_reports.set(source);
    }
}

/// The answer to another member.
pub(super) async fn own_node_reports(
    local: &Member,
    question: Value,
) -> Result<Vec<u8>, ErrorResponse> {
    // The source is set before this server serves, and never taken away.
    let this = local.node_reports.clone();
    let answer = task::spawn_blocking(move || this.get().map(|source| source(question)));
    match answer.await.map_err(unavailable)? {
        Some(Some(answer)) => Ok(answer),
        Some(None) => Err((StatusCode::BAD_REQUEST, "the question is of another version".into())),
        None => Err(unavailable("this server does not serve yet")),
    }
}
