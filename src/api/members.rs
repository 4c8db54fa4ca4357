//! `/members` and `/password`: the servers of the cluster, and accounts.

use std::fmt;

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

/// The response to `GET /members`. Both lists are empty on a standalone server.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct MemberList {
    /// Sorted by name.
    pub members: Vec<MemberStatus>,
    /// The servers that may join and have not.
    pub admitted: Vec<Admitted>,
}

/// One member, as another one sees it. It displays as a line of `ecconfigd members`.
#[derive(Debug, Serialize, Deserialize)]
pub struct MemberStatus {
    /// Its host name.
    pub name: String,
    /// `HOST:PORT`, where the others reach it.
    pub address: String,
    /// `sha256//BASE64`.
    pub key: String,
    /// Its part in elections.
    pub role: MemberRole,
    /// Its address in `msgc_server.conf`, if that is another one and it has not responded there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listed: Option<String>,
    /// `None` if it does not respond.
    #[serde(rename = "standing")]
    pub own: Option<OwnStatus>,
    /// How many log entries it lacks, if it responds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behind: Option<u64>,
}

/// The role of a member in raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum MemberRole {
    /// It appends to the log.
    Leader,
    /// It votes.
    Follower,
    /// It has no vote: a read replica, or a member that is still catching up.
    Learner,
    /// A role of a later version.
    #[serde(other)]
    Unknown,
}

/// What a member reports about itself.
#[derive(Debug, Serialize, Deserialize)]
pub struct OwnStatus {
    /// Such as `4.1.0+7db2718`.
    pub version: String,
    /// The index of the last entry of its log.
    pub log: u64,
    /// The index of the last entry that it has applied.
    pub applied: u64,
    /// Whether it votes and serves no clients.
    #[serde(alias = "only_votes")]
    pub witness: bool,
    /// Whether it serves clients and never votes.
    #[serde(alias = "only_follows")]
    pub read_replica: bool,
    /// What keeps it from serving its clients as it should.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impairment: Option<Impairment>,
}

impl MemberStatus {
    /// `None` if it is healthy or does not respond.
    pub fn impairment(&self) -> Option<Impairment> {
        self.own.as_ref()?.impairment
    }

    /// What is wrong with it; `None` if it responds and is healthy.
    pub fn trouble(&self) -> Option<String> {
        match &self.own {
            Some(own) => own.impairment.map(|impairment| impairment.to_string()),
            None => Some("does not answer".to_owned()),
        }
    }
}

impl fmt::Display for MemberStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, address, role, listed, own, .. } = self;
        let behind = self.behind.unwrap_or_default();
        write!(f, "{name:<24} {address:<24} {:<9} ", <&str>::from(role))?;
        match own {
            Some(OwnStatus { version, log, witness, read_replica, impairment, .. }) => {
                let witness = if *witness { ", serves nobody" } else { "" };
                let replica = if *read_replica { ", follows only" } else { "" };
                write!(f, "log at {log}, {behind} behind, ecconfigd {version}{witness}{replica}")?;
                if let Some(impairment) = impairment {
                    write!(f, "; {impairment}")?;
                }
            }
            None => f.write_str("DOES NOT ANSWER")?,
        }
        match listed {
            Some(listed) => write!(f, "; LISTED AT {listed}, where it has not answered"),
            None => Ok(()),
        }
    }
}

/// A server that has been admitted and is not a member yet. It displays as a line of `ecconfigd members`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Admitted {
    /// Its host name.
    pub name: String,
    /// `sha256//BASE64`.
    pub key: String,
    /// Whether it has contacted the cluster.
    #[serde(alias = "came")]
    pub announced: bool,
    /// Its address in `msgc_server.conf`, if it is there.
    pub listed: Option<String>,
}

impl fmt::Display for Admitted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, announced, listed, .. } = self;
        let why = match (announced, listed) {
            (_, None) => "not listed".to_owned(),
            (false, _) => "has not come".to_owned(),
            (true, Some(listed)) => format!("has not answered at {listed}, where it is listed"),
        };
        write!(f, "{name:<24} ADMITTED, NO MEMBER: {why} (to end that: --put-out {name})")
    }
}

/// What is wrong with a server. The word of each, before the colon, stays the same: monitoring looks for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Impairment {
    /// It has been admitted and has no repositories yet.
    Joining,
    /// The other members say that it is none any more.
    Removed,
    /// Its key is another one than the members know.
    UnknownKey,
    /// A committed entry cannot be applied on its host.
    Stuck,
    /// Its disk has no room for a change.
    DiskFull,
    /// It knows no leader, or leads and no majority answers.
    NoLeader,
    /// It lacks changes that were committed some time ago.
    Behind,
    /// One that a later version has added.
    #[serde(other)]
    Other,
}

impl fmt::Display for Impairment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Joining => "joining: this server waits to become a member of the cluster",
            Self::Removed => {
                "removed: this server is no member of the cluster any more, and what it has is old"
            }
            Self::UnknownKey => {
                "unknown-key: the members do not know this server's key; let it in again (eccfg join HOST)"
            }
            Self::Stuck => {
                "stuck: a committed change cannot be applied on this server, its log says why"
            }
            Self::DiskFull => "disk-full: this server's disk has no room for a change",
            Self::NoLeader => "no-leader: fewer than half of the cluster's servers can be reached",
            Self::Behind => "behind: this server lacks changes that the cluster has",
            Self::Other => "impaired: a later version of ecconfigd says why",
        })
    }
}

/// The body of `POST /members`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with \"name\" and \"key\"")]
pub struct AdmitRequest {
    /// The host name by which the cluster's files list the server.
    pub name: String,
    /// The key of the server's certificate, `sha256//BASE64`.
    pub key: String,
}

/// The body of `PUT /password`. It is not `Debug`, so that it cannot be logged.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PasswordRequest {
    /// The new password, in clear text.
    pub password: String,
}
