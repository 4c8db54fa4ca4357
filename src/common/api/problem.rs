//! Errors as RFC 9457 problem details. Programs match on the code, because the text may change.

use std::fmt;

use ecconfigd_base::message::{Label, Message, ToMessage, shorten};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::{EnumString, IntoStaticStr, VariantArray};

/// The media type of a [`Problem`].
pub const PROBLEM_JSON: &str = "application/problem+json";
/// The maximum number of hints in a [`Problem`].
const MAX_HINTS: usize = 2;
/// The maximum length of a hint, in characters.
const MAX_HINT_LENGTH: usize = 500;

macro_rules! error_codes {
    ($($code:ident $status:literal $title:literal,)*) => {
        /// The kind of error. The kebab-case names are stable, and docs/http.md lists them all.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[derive(EnumString, IntoStaticStr, VariantArray)]
        #[derive(JsonSchema)]
        #[serde(rename_all = "kebab-case")]
        #[strum(serialize_all = "kebab-case")]
        pub enum ErrorCode {
            $(#[doc = $title] $code,)*
            /// A code from a later version, or no code. Fall back to [`Problem::status`].
            #[default]
            #[serde(other)]
            Unknown,
        }

        impl ErrorCode {
            /// The HTTP status for this code.
            pub fn status(self) -> u16 {
                match self {
                    $(Self::$code => $status,)*
                    Self::Unknown => 500,
                }
            }

            /// What the code means, as a sentence without a full stop.
            pub fn title(self) -> &'static str {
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
    PasswordRequired 403 "The request requires a password instead of an API token",
    WrongSubcluster 403 "The node's key is for another subcluster",
    NoSuchRoute 404 "The server has no such URL",
    NoSuchSubcluster 404 "The subcluster does not exist",
    NotFound 404 "The file, revision, proposal, node or account does not exist",
    MethodNotAllowed 405 "The URL does not support this method",
    RequestTimeout 408 "The request arrived too slowly",
    AlreadyExists 409 "The subcluster, account or token already exists",
    ApprovalRequired 409 "The change must be proposed and approved",
    InvalidConfiguration 409 "The configuration failed validation",
    InvalidSecret 409 "A secret cannot be decrypted or has an invalid name",
    Locked 409 "Another program has locked the repository",
    NoSecretKey 409 "The subcluster has no key for secrets",
    NoSuchMember 409 "The server is not a member of the cluster",
    Rejected 409 "The change breaks a rule or contradicts the current state",
    RepositoryDamaged 409 "The repository is damaged",
    RolloutChanged 409 "The rollout is no longer at the release that the request names",
    SecretKeyChanged 409 "The subcluster's keys for secrets were changed concurrently",
    SecretKeyInUse 409 "The key is current, or a secret still needs it",
    Stale 409 "The branch has moved",
    SubclusterInConflict 409 "The subcluster is in CONFLICT",
    UnacknowledgedRisk 409 "The change has a risk that its author has not acknowledged",
    TooLarge 413 "The request is too large",
    UnsupportedMediaType 415 "The request has the wrong content type",
    RangeNotSatisfiable 416 "The range is outside the file",
    TooManyLogins 429 "Too many failed logins from this address",
    TooManyRequests 429 "Too many audited requests by this account or token",
    Internal 500 "The server failed",
    UnknownMethod 501 "The method is unknown",
    Busy 503 "The server is busy",
    Impaired 503 "The server is behind or unhealthy, and another one may not be",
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

/// Why a request or a push failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Problem {
    /// The stable identifier that programs match on.
    pub code: ErrorCode,
    /// The HTTP status; 0 for a reason in git's protocol that has no known code.
    pub status: u16,
    /// A one-line description. Sanitize it before printing if it came from the network.
    pub detail: String,
    /// With `rejected`: the same on several lines, for people. Absent if that would be one line too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub text: Option<String>,
    /// Suggested next steps, without the `hint:` label.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hints: Vec<String>,
    /// The subcluster that is missing, already exists, is in CONFLICT or cannot be read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subcluster: Option<String>,
    /// With `too-large`: the maximum size in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u64>,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_message().fmt(f)
    }
}

impl ToMessage for Problem {
    fn to_message(&self) -> Message {
        Message::new(&self.detail).hints(&self.hints)
    }
}

impl std::error::Error for Problem {}

impl Problem {
    /// The detail is the error's summary, details and notes on one line.
    pub fn new(code: ErrorCode, error: impl ToMessage) -> Self {
        let message = error.to_message();
        let detail = message.one_line();
        let hints = bounded(&message.all_hints());
        let text = Some(message.to_cause().text())
            .filter(|text| code == ErrorCode::Rejected && text.contains('\n'));
        Self { code, status: code.status(), detail, text, hints, ..Self::default() }
    }

    /// The `error:` and `hint:` lines for git's side-band, without a final line break.
    pub fn render(&self) -> String {
        self.to_message().render(Label::Error, false)
    }

    /// The response body: these fields, and the `type` and `title` derived from the code.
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

    /// Decodes the body of an error response. This never fails: proxies send plain text, and for any
    /// other body only the status is known.
    pub fn from_response(status: u16, media_type: &str, body: &[u8]) -> Self {
        let problem = match media_type {
            PROBLEM_JSON => serde_json::from_slice(body).unwrap_or_default(),
            "text/plain" => {
                let text = String::from_utf8_lossy(body);
                match Label::Error.strip(&text) {
                    Some(message) => Self::new(ErrorCode::Unknown, Message::decode(message)),
                    None => Self { detail: text.into_owned(), ..Self::default() },
                }
            }
            _ => Self::default(),
        };
        Self { status, hints: bounded(&problem.hints), ..problem }
    }
}

/// Limits the number and length of hints, and keeps each on one line.
fn bounded(hints: &[String]) -> Vec<String> {
    let bound = |hint: &String| shorten(&Message::new(hint).summary(), MAX_HINT_LENGTH);
    hints.iter().take(MAX_HINTS).map(bound).collect()
}
