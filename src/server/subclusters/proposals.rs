//! `GET /subclusters/NAME/proposals…`: the changes that wait for approval.

use std::sync::Arc;

use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{self as repository, ChangeProposal, Review, Snapshot, Subcluster};
use ecconfigd_validation::CommitRules;
use hyper::{Response, StatusCode};
use serde::Serialize;

use crate::app::App;
use crate::caller::Caller;
use crate::error::Error;
use crate::response::Body;
use crate::{json, node_identity};

/// Maximum number of proposals of one subcluster that are listed.
const MAX_LISTED: usize = 200;

/// A proposal, as clients are told.
#[derive(Serialize)]
pub(super) struct ProposalStatus {
    subcluster: String,
    name: String,
    commit: Id,
    pub(super) author: String,
    message: String,
    /// How many files it changes.
    pub(super) files: usize,
    proposed_by: Vec<String>,
    pub(super) approved_by: Vec<String>,
    /// How many approvals it needs in all.
    pub(super) required: usize,
    /// The revision that it has just become.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) revision: Option<u64>,
    /// Its changed lines, if it alone was asked for.
    #[serde(flatten)]
    patch: Option<ProposalPatch>,
}

#[derive(Serialize)]
struct ProposalPatch {
    patch: String,
    /// Whether nothing is left out, such as binary files.
    patch_is_whole: bool,
}

impl ProposalStatus {
    /// Blocks.
    pub(super) fn read(
        app: &App,
        subcluster: &Subcluster,
        snapshot: &Snapshot,
        proposal: &ChangeProposal,
    ) -> Result<Self, Error> {
        let Review { author, message, paths } = subcluster.review(snapshot, proposal)?;
        let subcluster = subcluster.name().to_string();
        let rules = CommitRules::read(&app.store.settings()?, &subcluster);
        let required = paths.iter().map(|path| rules.approvals_for(path)).fold(1, usize::max);
        let ChangeProposal { name, commit, proposed_by, approved_by } = proposal.clone();
        let (files, revision, patch) = (paths.len(), None, None);
        Ok(Self {
            subcluster,
            name,
            commit,
            author,
            message,
            files,
            proposed_by,
            approved_by,
            required,
            revision,
            patch,
        })
    }
}

/// The proposal with this name.
///
/// # Errors
/// If there is none.
pub(super) fn find(snapshot: &Snapshot, name: &str) -> Result<ChangeProposal, Error> {
    let missing =
        || format!("there is no proposal {}: eccfg proposals lists all", name.escape_debug());
    Ok(snapshot.proposal(name).ok_or_else(|| repository::Error::NotFound(missing()))?)
}

/// Lists the proposals of a subcluster.
///
/// # Errors
/// If there is no such subcluster, or it cannot be read.
pub(super) async fn list(
    app: &Arc<App>,
    caller: &Caller,
    subcluster: String,
) -> Result<Response<Body>, Error> {
    let (subcluster, worker) = (app.subcluster(caller, subcluster).await?, app.clone());
    let read = move || {
        let snapshot = subcluster.snapshot();
        let proposals = snapshot.proposals().take(MAX_LISTED);
        proposals
            .map(|it| ProposalStatus::read(&worker, &subcluster, &snapshot, &it))
            .collect::<Result<Vec<_>, _>>()
    };
    Ok(json::respond(StatusCode::OK, &app.reads.run_for(caller, read).await??))
}

/// Answers with one proposal and its patch.
///
/// # Errors
/// If there is no such proposal, or it cannot be read.
pub(super) async fn get(
    app: &Arc<App>,
    caller: &Caller,
    subcluster: String,
    name: String,
) -> Result<Response<Body>, Error> {
    let (subcluster, worker) = (app.subcluster(caller, subcluster).await?, app.clone());
    let snapshot = subcluster.snapshot();
    let proposal = find(&snapshot, &name)?;
    node_identity::require_access(app, caller, subcluster.name().as_str())?;
    let read = move || {
        let (patch, patch_is_whole) = subcluster.patch(&snapshot, &proposal)?;
        let status = ProposalStatus::read(&worker, &subcluster, &snapshot, &proposal);
        status.map(|status| ProposalStatus {
            patch: Some(ProposalPatch { patch, patch_is_whole }),
            ..status
        })
    };
    Ok(json::respond(StatusCode::OK, &app.reads.run_for(caller, read).await??))
}
