//! `GET /audit`: who changed what, and when.

use std::fmt;
use std::str::FromStr;

use ecconfigd_base::time::utc;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use crate::query::{encode, parameter};
use crate::{ErrorCode, Problem};

/// Maximum number of records in one response.
pub const MAX_AUDIT_PAGE: usize = 10_000;
const DEFAULT_COUNT: usize = 100;

/// What an audit record is about.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    IntoStaticStr,
    VariantArray,
    JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum AuditAction {
    /// New revisions of a subcluster.
    Commit,
    /// Other branches and tags, including the files that nodes save.
    Push,
    /// A proposal was created, updated, approved or rejected.
    Proposal,
    /// A change was scheduled, deployed or cancelled.
    Schedule,
    /// A rollout command, a hold, or the rollout options of a commit.
    Rollout,
    /// A subcluster was created, deleted, locked or pinned.
    Subcluster,
    /// Secrets were read, or a key for them was created or destroyed.
    Secret,
    /// An account was created, changed or deleted.
    Account,
    /// An API token was created or revoked.
    Token,
    /// A node's key or join token.
    Node,
    /// A server was admitted or removed.
    Member,
    /// Maintenance on a server's host, such as a restore or a new certificate.
    Host,
}

impl AuditAction {
    /// The names of all actions.
    pub fn names() -> impl Iterator<Item = &'static str> {
        Self::VARIANTS.iter().map(<&str>::from)
    }
}

impl FromStr for AuditAction {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::VARIANTS.iter().find(|action| <&str>::from(*action) == text);
        found.copied().ok_or_else(|| {
            format!(
                "unknown action {text:?} (expected one of {})",
                Vec::from_iter(Self::names()).join(", ")
            )
        })
    }
}

/// A record of the audit log. Its JSON is also a line in the files in `/var/ecconfigd/audit`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditRecord {
    /// Counts the records from 1, without gaps. It is the same on every member.
    pub serial: u64,
    /// The time in Unix seconds.
    pub when: i64,
    /// An account, `token ACCOUNT/NAME`, `node NAME`, a Unix user with the login name, or `ecconfigd`.
    pub who: String,
    /// The account whose password or API token was used, if any.
    pub account: Option<String>,
    /// `password`, `token ID`, `node key ID`, `join token`, `host` for a command on a server, or `server`.
    pub credential: String,
    /// The client's address, or the host on which the command ran.
    pub from: String,
    /// The kind of action.
    // Text, so that eccfg can list the records of a later version.
    #[schemars(with = "AuditAction")]
    pub action: String,
    /// The affected subcluster, if there is one.
    pub subcluster: Option<String>,
    /// A sentence without a subject, such as `deleted account postmaster`. Its wording may change.
    pub what: String,
}

impl fmt::Display for AuditRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { when, who, from, what, .. } = self;
        let text = format!("{}  {who} {what} from {from}", utc(*when));
        f.write_str(&text.replace(char::is_control, " "))
    }
}

/// Selects the newest records that match every filter that is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditQuery {
    /// The earliest time, in Unix seconds.
    pub since: Option<i64>,
    /// The latest time, in Unix seconds.
    pub until: Option<i64>,
    /// An account, including its tokens, or a Unix user.
    pub account: Option<String>,
    /// The name of a subcluster.
    pub subcluster: Option<String>,
    /// The kind of action.
    pub action: Option<AuditAction>,
    /// Selects only lower serial numbers, to continue after a full page.
    pub before: Option<u64>,
    /// Maximum number of records.
    pub count: usize,
}

impl AuditQuery {
    /// Parses the query of a URL.
    ///
    /// # Errors
    /// `invalid-request` if a value is malformed.
    pub fn parse(query: Option<&str>) -> Result<Self, Problem> {
        fn value<T: FromStr<Err: fmt::Display>>(
            query: Option<&str>,
            key: &str,
        ) -> Result<Option<T>, Problem> {
            let parsed = parameter(query, key)?.map(|text| text.parse()).transpose();
            parsed.map_err(|error| {
                Problem::new(
                    ErrorCode::InvalidRequest,
                    format!("invalid {key}= parameter: {error}"),
                )
            })
        }
        Ok(Self {
            since: value(query, "since")?,
            until: value(query, "until")?,
            account: value(query, "account")?,
            subcluster: value(query, "subcluster")?,
            action: value(query, "action")?,
            before: value(query, "before")?,
            count: value(query, "count")?.unwrap_or(DEFAULT_COUNT),
        })
    }

    /// The path and query of the request.
    pub fn url(&self) -> String {
        let filters = [
            ("since", self.since.map(|time| time.to_string())),
            ("until", self.until.map(|time| time.to_string())),
            ("account", self.account.clone()),
            ("subcluster", self.subcluster.clone()),
            ("action", self.action.map(|action| <&str>::from(action).to_owned())),
            ("before", self.before.map(|serial| serial.to_string())),
        ];
        let mut url = format!("/audit?count={}", self.count);
        for (key, value) in filters {
            if let Some(value) = value {
                url += &format!("&{key}={}", encode(&value));
            }
        }
        url
    }

    /// Whether the time filters allow any moment from `earliest` to `latest`.
    pub fn overlaps(&self, earliest: i64, latest: i64) -> bool {
        self.since.is_none_or(|since| since <= latest)
            && self.until.is_none_or(|until| earliest <= until)
    }

    /// Whether the record passes all filters.
    pub fn matches(&self, record: &AuditRecord) -> bool {
        // The name of a Unix user may be followed by the login name.
        let actor = record.account.as_deref().or(record.who.split(" (").next());
        self.overlaps(record.when, record.when)
            && self.before.is_none_or(|before| record.serial < before)
            && self.action.is_none_or(|action| <&str>::from(action) == record.action)
            && (self.subcluster.is_none() || self.subcluster == record.subcluster)
            && (self.account.is_none() || self.account.as_deref() == actor)
    }
}

/// The response to `GET /audit`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AuditPage {
    /// The records, oldest first.
    pub records: Vec<AuditRecord>,
    /// Reasons why records may be missing or wrong, such as a damaged file or a lost quorum.
    pub warnings: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record() -> AuditRecord {
        AuditRecord {
            serial: 7,
            when: 100,
            who: "token postmaster/ci".into(),
            account: Some("postmaster".into()),
            credential: "token 0123".into(),
            from: "192.0.2.1".into(),
            action: "commit".into(),
            subcluster: Some("west".into()),
            what: "did\nthis".into(),
        }
    }

    fn parse(query: &str) -> AuditQuery {
        AuditQuery::parse(Some(query)).unwrap()
    }

    #[test]
    fn every_filter_must_match() {
        let all =
            parse("since=100&until=100&account=postmaster&subcluster=west&action=commit&before=8");
        assert!(all.matches(&record()));
        assert_eq!(parse(all.url().trim_start_matches("/audit?")), all);
        for other in
            ["since=101", "until=99", "account=post", "subcluster=east", "action=push", "before=7"]
        {
            assert!(!parse(other).matches(&record()), "{other}");
        }
        let by_root = AuditRecord { who: "root (login netops)".into(), account: None, ..record() };
        assert!(parse("account=root").matches(&by_root));
    }

    #[test]
    fn record_is_displayed_on_one_line() {
        assert_eq!(
            record().to_string(),
            "1970-01-01 00:01:40 UTC  token postmaster/ci did this from 192.0.2.1"
        );
    }
}
