//! The wire types shared by the server and its clients: requests, responses, reports, events and errors.
//!
//! Invariant: the crate is pure, and each version reads what the previous one wrote. `golden/` pins the formats.
//! Readers of responses, reports and events ignore unknown fields and accept unknown codes and states. Request bodies
//! reject unknown fields, so that a server never executes a request that it only partly understands.

#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod accounts;
mod assignment;
mod effective_diff;
mod evaluation;
mod event;
mod failure;
mod gate_text;
mod inspection;
mod members;
mod nodes;
pub mod output;
mod probe;
mod problem;
mod push;
pub mod query;
mod report;
mod rollout;
mod secrets;
mod subclusters;
#[cfg(test)]
mod tests;
mod traffic;

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

pub use accounts::{AccessExplanation, AccessVerdict, DecidingRule};
pub use accounts::{AccountRoleRequest, AccountStatus, AccountUpdate, NewAccountRequest};
pub use accounts::{AuditAction, AuditPage, AuditQuery, AuditRecord, MAX_AUDIT_PAGE};
pub use accounts::{
    CreatedJoinToken, CreatedToken, JoinTokenRequest, JoinTokenStatus, MAX_JOIN_TOKEN_DAYS,
    MAX_TOKEN_DAYS, MAX_TOKEN_NAME, OWN_TOKEN, TokenPermission, TokenRequest, TokenRevocation,
    TokenStatus, is_api_token,
};
pub use accounts::{PasswordResetRequest, REVOKE_NODES, ReadableSecrets, RevocationImpact};
pub use assignment::{
    AgentReport, AssignedSettings, Assignment, HandledAssignment, NodeHealth, NumberedCommit,
    Obstacle, PullWait, Release, ReleaseId, RevisionRange, UpdateMethod, WithdrawnRevisions,
};
pub use effective_diff::{
    AffectedNames, ComparedValue, DiffNote, EffectiveDiff, StanzaChange, ValueChange,
};
pub use evaluation::{
    EffectiveValue, Evaluation, EvaluationNote, EvaluationNoteKind, LimitSharing, ValueOrigin,
};
pub use event::Event;
pub use failure::{FailureStage, NodeFailure, SubclusterRevision};
pub use inspection::{
    FileList, Inspection, InspectionResult, ListedFile, SearchMatch, SearchResults, UnusedPath,
};
pub use members::{
    AdmitRequest, Admitted, CertificateDates, CertificateNotice, Impairment, MAX_CLOCK_SKEW,
    MemberList, MemberRole, MemberStatus, PasswordRequest, SelfReportedStatus,
};
pub use nodes::{
    ANY_KEY, NodeHold, NodeMachine, NodeRemoval, NodeRevision, NodeRevocation, NodeState,
    NodeStatus, RegisteredKey, X_SILENT_MEMBERS,
};
pub use probe::{ProbeRules, SmtpListener};
pub use problem::{ErrorCode, PROBLEM_JSON, Problem};
pub use push::undo::{ChangeSelector, RevisionEffect, UndoTarget};
pub use push::{
    BLOCKED_WARNING, BLOCKS_WARNING, CommitDiagnostic, CommitOutcome, CommitPreview, CommitRequest,
    CommitResponse, ContentEncoding, DELAYED_NOTICE, FileOperation, HELD_BACK_NOTICE,
    PreviewedFile, PreviewedSubcluster, PushNotice, ROLLOUT_NOTICE, is_held_back, stopped_source,
};
pub use report::{NodeReport, Timestamp};
pub use rollout::{
    FailedNode, IncludedRevision, NodeSample, RolloutAction, RolloutOutcome, RolloutPhase,
    RolloutRecord, RolloutRequest, RolloutStatus, RolloutStop, RolloutWait, StoppedRange,
    WaitReason, WaveRecord, WaveState, WaveStatus, WaveVerdict, WindowStatus,
};
pub use secrets::{
    SecretComparison, SecretComparisonRequest, SecretKeyRequest, SecretKeyStatus, SecretsRequest,
    SecretsResponse,
};
pub use subclusters::{
    AcceptedCommits, ApprovalRequest, ChangeList, ChangeState, ChangeWait, CopyRequest, Followers,
    IndexEntry, IndexKind, LapsedApproval, Leader, ListedChange, OverrideRequest, PatchWarning,
    ProposalStatus, RevisionSpan, SCHEDULED_NOTICE, SavedCommit, ScheduleCancellation,
    ScheduleStatus, SubclusterDeletion, SubclusterHead, attribution,
};
pub use traffic::{
    GateFigures, GateMetric, GateResult, GateVerdict, TrafficCounts, TrafficInterval, TrafficPoint,
    TrafficReport,
};

/// The empty `{}` body of a successful response.
#[derive(Debug, serde::Serialize, serde::Deserialize, JsonSchema)]
pub struct Done {}

/// The schema of [`ecconfigd_git::protocol::Id`], whose crate does not depend on schemars.
pub struct ObjectIdSchema;

impl JsonSchema for ObjectIdSchema {
    fn schema_name() -> Cow<'static, str> {
        "ObjectId".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "description": "A git object ID.", "type": "string", "pattern": "^[0-9a-f]{40}$" })
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
