//! Errors as RFC 9457 problem details. Programs decide by the code; the sentence is for people and may change.

use std::fmt;

use serde::{Deserialize, Serialize};
use strum::{EnumString, IntoStaticStr, VariantArray};

/// The media type of a [`Problem`].
pub const PROBLEM_JSON: &str = "application/problem+json";

macro_rules! error_codes {
    ($($code:ident $status:literal $title:literal,)*) => {
        /// The kind of an error. Its name in kebab case is stable, and docs/http.md lists them all.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[derive(EnumString, IntoStaticStr, VariantArray)]
        #[serde(rename_all = "kebab-case")]
        #[strum(serialize_all = "kebab-case")]
        pub enum ErrorCode {
            $(#[doc = $title] $code,)*
            /// A code of a later version, or none. Decide by [`Problem::status`].
            #[default]
            #[serde(other)]
            Unknown,
        }

        impl ErrorCode {
            /// The HTTP status that the server sends with it.
            pub fn status(self) -> u16 {
                match self {
                    $(Self::$code => $status,)*
                    Self::Unknown => 500,
                }
            }

            pub(crate) fn title(self) -> &'static str {
                match self {
                    $(Self::$code => $title,)*
                    Self::Unknown => "Unknown error",
                }
            }
        }
    };
}

error_codes! {
    InvalidRequest 400 "The request is invalid",
    Unauthenticated 401 "A valid account name and password are required",
    UnknownKey 401 "No node is registered with this key",
    Forbidden 403 "The account or node may not do this",
    WrongSubcluster 403 "The node's key is for another subcluster",
    NoSuchRoute 404 "The server has no such URL",
    NoSuchSubcluster 404 "The subcluster does not exist",
    NotFound 404 "The file, revision, proposal or node does not exist",
    MethodNotAllowed 405 "The URL does not support this method",
    RequestTimeout 408 "The request arrived too slowly",
    AlreadyExists 409 "The subcluster already exists",
    ApprovalRequired 409 "The change must be proposed and approved",
    InvalidConfiguration 409 "The configuration failed validation",
    Locked 409 "Another program has locked the repository",
    NoSuchMember 409 "The server is not a member of the cluster",
    Rejected 409 "The change breaks a rule or contradicts the current state",
    RepositoryDamaged 409 "The repository is damaged",
    Stale 409 "The branch has moved",
    SubclusterInConflict 409 "The subcluster is in CONFLICT",
    TooLarge 413 "The request is too large",
    UnsupportedMediaType 415 "The request has the wrong content type",
    RangeNotSatisfiable 416 "The range is outside the file",
    TooManyLogins 429 "Too many failed logins from this address",
    Internal 500 "The server failed",
    UnknownMethod 501 "The method is unknown",
    Busy 503 "The server is busy",
    Joining 503 "The server is still joining the cluster",
    OutcomeUnknown 503 "The change may or may not have been committed",
    Removed 503 "The server was removed from the cluster",
    RepositoryUnreadable 503 "The repository cannot be read",
    Unavailable 503 "The cluster cannot do this now",
    Witness 503 "The server is a witness and serves no clients",
    DiskFull 507 "The server's disk is full",
    DiskReadOnly 507 "The server's disk is read-only",
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.into())
    }
}

/// Why a request or a push failed. It displays as its [`detail`](Self::detail).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{detail}")]
#[serde(default)]
pub struct Problem {
    /// What programs decide by.
    pub code: ErrorCode,
    /// The HTTP status; 0 for a reason in git's protocol that has no known code.
    pub status: u16,
    /// One sentence for people. Text from the network is not yet safe for a terminal.
    pub detail: String,
    /// The subcluster that is missing, exists already, is in CONFLICT or cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subcluster: Option<String>,
    /// With `too-large`: the maximum size in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
}

impl Problem {
    /// A problem with the status of its code and no further fields.
    pub fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        Self { code, status: code.status(), detail: detail.into(), ..Self::default() }
    }

    /// The response body: these fields, and the `type` and `title` that follow from the code.
    pub fn document(&self) -> impl Serialize {
        #[derive(Serialize)]
        struct Document<'a> {
            r#type: String,
            title: &'static str,
            #[serde(flatten)]
            problem: &'a Problem,
        }
        let r#type = format!("urn:ecconfigd:error:{}", self.code);
        Document { r#type, title: self.code.title(), problem: self }
    }

    /// Decodes the body of an error response. It never fails: a proxy or an earlier server sends plain text, and
    /// with any other body the status is all that is known.
    pub fn from_response(status: u16, media_type: &str, body: &[u8]) -> Self {
        let problem = match media_type {
            PROBLEM_JSON => serde_json::from_slice(body).unwrap_or_default(),
            "text/plain" => {
                Self { detail: String::from_utf8_lossy(body).into(), ..Self::default() }
            }
            _ => Self::default(),
        };
        Self { status, ..problem }
    }
}
