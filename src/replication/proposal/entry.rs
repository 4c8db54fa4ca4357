//! What the cluster's log holds, in the form in which it is kept: an entry that one version has
//! written must be read by the next.

use std::collections::BTreeMap;

use ecconfigd_accounts as accounts;
use ecconfigd_base::audit::AuditRecord;
use ecconfigd_git::protocol::Id;
use ecconfigd_repository::{
    Applied, Error, InlinePack, Overrides, SubclusterChange, SubclusterName,
};
use serde::{Deserialize, Serialize};

use crate::state_machine::node_keys::NodeKeyChange;
use crate::state_machine::outbox::OutboxChange;

/// An entry of the log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Proposal {
    /// The first form.
    V1(StateChange),
}

/// A change that all members apply.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum StateChange {
    /// A change of a subcluster.
    Subcluster {
        /// What changes.
        entry: SubclusterChange,
        /// The host name of the member that submits it.
        through: String,
        /// Its pack, if that is small. A large one is sent to the members before the entry.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        small: Option<InlinePack>,
        /// The request on that member that waits for the outcome (`pending`); 0 for none.
        #[serde(default, skip_serializing_if = "is_zero")]
        ticket: u64,
    },
    /// Somebody has changed the repository of a subcluster by hand, on a server that stands alone, or an
    /// administrator has deleted a subcluster.
    Adopt {
        /// Its name.
        subcluster: String,
        /// All references that it has now; none if it is gone. Members that still have its repository
        /// take it out of service.
        refs: Option<BTreeMap<String, Id>>,
        /// Its overrides.
        overrides: Overrides,
    },
    /// An account is created, changed or removed, if it still has the value `from`: a repeated request
    /// does not undo a later change.
    Account {
        /// Its name.
        name: String,
        /// What it was.
        from: Option<accounts::StoredAccount>,
        /// What it becomes.
        account: Option<accounts::StoredAccount>,
        /// Only in an entry without a name, which changes no account: a record of something that was changed
        /// elsewhere. Earlier versions read such an entry, too, and do nothing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        record: Option<AuditRecord>,
        /// Likewise: a change of the notifications, which must not keep an earlier version from following the log.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        outbox: Option<OutboxChange>,
    },
    /// An administrator admits a server, or revokes that.
    #[serde(rename = "LetIn")]
    Admit {
        /// Its host name.
        name: String,
        /// Its key; empty when the admission is revoked. Every version reads that as a key that no
        /// server has, so members that cannot be asked for their version need not be asked.
        key: String,
    },
    /// An admitted server has announced itself, for the first time or with an empty disk.
    #[serde(rename = "Came")]
    Announce {
        /// Its key.
        key: String,
        /// The number of its new log.
        id: u64,
    },
    /// A change of the nodes' keys. Earlier versions cannot read it, and do not follow the log until they
    /// are upgraded: a member that passed it over would let in whoever was revoked.
    NodeKey(NodeKeyChange),
}

impl StateChange {
    /// A change of an account.
    pub(crate) fn account(change: accounts::AccountChange) -> Self {
        let accounts::AccountChange { name, from, account } = change;
        Self::Account { name, from, account, record: None, outbox: None }
    }

    /// The deletion of a subcluster.
    pub(crate) fn remove(subcluster: &str) -> Self {
        let (subcluster, overrides) = (subcluster.to_owned(), Overrides::default());
        Self::Adopt { subcluster, refs: None, overrides }
    }

    /// A record of something that was changed elsewhere.
    pub(crate) fn record(record: AuditRecord) -> Self {
        Self::Account {
            name: String::new(),
            from: None,
            account: None,
            record: Some(record),
            outbox: None,
        }
    }

    /// A change of the notifications.
    pub(crate) fn outbox(change: OutboxChange) -> Self {
        Self::Account {
            name: String::new(),
            from: None,
            account: None,
            record: None,
            outbox: Some(change),
        }
    }
}

fn is_zero(ticket: &u64) -> bool {
    *ticket == 0
}

/// The outcome of an entry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    /// Applied, with nothing to report.
    Done,
    /// A subcluster has been changed.
    Applied(Applied),
    /// Refused, on every member alike.
    Refused(Refusal),
}

/// Why a change of a subcluster was refused: the same on every member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Refusal {
    NoSubcluster(String),
    Exists(String),
    Stale(String),
    InConflict(String),
    /// Commits go through this member only.
    Pinned {
        subcluster: String,
        to: String,
    },
    /// A change of the nodes' keys.
    NodeKey(String),
    Other(String),
}

impl Proposal {
    pub(crate) fn new(change: StateChange) -> Self {
        Self::V1(change)
    }

    /// The subcluster that this entry removes, if it does.
    pub(crate) fn removed(&self) -> Option<&str> {
        match self {
            Self::V1(StateChange::Adopt { subcluster, refs: None, .. }) => Some(subcluster),
            Self::V1(_) => None,
        }
    }

    /// Its pack, if that is small.
    pub(crate) fn small(&self) -> Option<&InlinePack> {
        match self {
            Self::V1(StateChange::Subcluster { small, .. }) => small.as_ref(),
            Self::V1(_) => None,
        }
    }

    /// The pack that the entry names.
    pub(crate) fn pack(&self) -> Option<&str> {
        use ecconfigd_repository::Operation::{Create, Move};
        let Self::V1(StateChange::Subcluster { entry, .. }) = self else { return None };
        match &entry.change {
            Move(change) | Create(change) => change.pack.as_deref(),
            _ => None,
        }
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        match error {
            Error::NoSubcluster(name) => Self::NoSubcluster(name),
            Error::Exists(name) => Self::Exists(name.to_string()),
            Error::Stale { name } => Self::Stale(name),
            Error::InConflict(name) => Self::InConflict(name.to_string()),
            other => Self::Other(other.to_string()),
        }
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        let named = |name: &str, error: fn(SubclusterName) -> Self| {
            SubclusterName::new(name).map_or_else(|| Self::NoSubcluster(name.to_owned()), error)
        };
        match refusal {
            Refusal::NoSubcluster(name) => Self::NoSubcluster(name),
            Refusal::Exists(name) => named(&name, Self::Exists),
            Refusal::Stale(name) => Self::Stale { name },
            Refusal::InConflict(name) => named(&name, Self::InConflict),
            Refusal::Pinned { subcluster, to } => Self::Unreplicated(format!(
                "commits to {subcluster} are accepted through {to} only (eccfg subcluster override), and {to} cannot be reached; commit when it is back, or end the override: eccfg subcluster resume {subcluster} NODE"
            )),
            Refusal::NodeKey(text) => Self::BadRef(text),
            // Members of earlier versions could not read a variant for these.
            Refusal::Other(text) => [Self::DiskFull, Self::DiskReadOnly]
                .into_iter()
                .find(|error| error.to_string() == text)
                .unwrap_or(Self::BadRef(text)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_still_one_for_the_member_that_was_asked() {
        let again = |error: Error| Error::from(Refusal::from(error));
        assert!(matches!(again(Error::DiskFull), Error::DiskFull));
        assert!(matches!(again(Error::DiskReadOnly), Error::DiskReadOnly));
        assert!(matches!(again(Error::BadRef("a".into())), Error::BadRef(text) if text == "a"));
    }

    /// As version 4.0.0 writes them: these must be read for ever.
    const WRITTEN: &[&str] = &[
        r#"{"V1":{"Subcluster":{"entry":{"subcluster":"default","change":{"Move":{"updates":[{"name":"refs/heads/boot","old":"0000000000000000000000000000000000000000","new":"86c149105d4a2b0fa0a4a01fe85c5e5a7e1c5b11"}],"pack":"0123456789abcdef0123456789abcdef01234567"}},"author":{"who":"admin","from":"192.0.2.1","when":1795400000}},"through":"m1"}}}"#,
        r#"{"V1":{"Subcluster":{"entry":{"subcluster":"west","change":{"Create":{"updates":[],"pack":null}},"author":{"who":"admin","from":"192.0.2.1","when":1795400000}},"through":"m1"}}}"#,
        r#"{"V1":{"Subcluster":{"entry":{"subcluster":"west","change":"BeginConflict","author":{"who":"admin","from":"192.0.2.1","when":1795400000}},"through":"m1"}}}"#,
        r#"{"V1":{"Subcluster":{"entry":{"subcluster":"west","change":"EndConflict","author":{"who":"admin","from":"192.0.2.1","when":1795400000}},"through":"m1"}}}"#,
        r#"{"V1":{"Subcluster":{"entry":{"subcluster":"west","change":{"Pin":{"node":"m2"}},"author":{"who":"admin","from":"192.0.2.1","when":1795400000}},"through":"m1"}}}"#,
        r#"{"V1":{"Subcluster":{"entry":{"subcluster":"west","change":{"Resume":{"node":"m2"}},"author":{"who":"admin","from":"192.0.2.1","when":1795400000}},"through":"m1"}}}"#,
        r#"{"V1":{"Subcluster":{"entry":{"subcluster":"default","change":{"Move":{"updates":[],"pack":"0123456789abcdef0123456789abcdef01234567"}},"author":{"who":"admin","from":"192.0.2.1","when":1795400000}},"through":"m1","small":{"objects":3,"length":700,"pack":"UEFDSw==","index":"/3RPYw=="},"ticket":18446744073709551615}}}"#,
        r#"{"V1":{"Subcluster":{"entry":{"subcluster":"default","change":{"Move":{"updates":[],"pack":null,"origin":{"Pushed":["86c149105d4a2b0fa0a4a01fe85c5e5a7e1c5b11"]}}},"author":{"who":"admin","from":"192.0.2.1","when":1795400000}},"through":"m1"}}}"#,
        r#"{"V1":{"Subcluster":{"entry":{"subcluster":"default","change":{"Move":{"updates":[],"pack":null,"forced":"the new module needs it"}},"author":{"who":"admin","from":"192.0.2.1","when":1795400000}},"through":"m1"}}}"#,
        r#"{"V1":{"Subcluster":{"entry":{"subcluster":"west","change":{"Create":{"updates":[],"pack":null,"origin":{"CopiedFrom":"default"}}},"author":{"who":"admin","from":"192.0.2.1","when":1795400000}},"through":"m1"}}}"#,
        r#"{"V1":{"Account":{"name":"jane","from":null,"account":{"role":"reader","hash":"$argon2id$v=19$m=19456,t=2,p=1$c2FsdA$aGFzaA"}}}}"#,
        r#"{"V1":{"Account":{"name":"jane","from":{"role":"reader","hash":"$argon2id$v=19$m=19456,t=2,p=1$c2FsdA$aGFzaA"},"account":null}}}"#,
        r#"{"V1":{"Account":{"name":"","from":null,"account":null,"record":{"when":1795400000,"who":"root (login jane)","from":"m1","what":"set the password of joe"}}}}"#,
        r#"{"V1":{"LetIn":{"name":"m2","key":"sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="}}}"#,
        r#"{"V1":{"Adopt":{"subcluster":"west","refs":{"refs/heads/boot":"86c149105d4a2b0fa0a4a01fe85c5e5a7e1c5b11"},"overrides":{"conflict":null,"master":null}}}}"#,
        r#"{"V1":{"NodeKey":{"Register":{"key":"sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=","of":{"node":"mta7","subcluster":"default","by":"admin","when":1795400000},"replaces":"any"}}}}"#,
        r#"{"V1":{"NodeKey":{"Register":{"key":"sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=","of":{"node":"mta7","by":"","when":1795400000},"token":"0123abcd"}}}}"#,
        r#"{"V1":{"NodeKey":{"Revoke":{"node":"mta7","when":1795400000}}}}"#,
        r#"{"V1":{"NodeKey":{"AddToken":{"hash":"0123abcd","node":"mta7","by":"root","when":1795400000,"until":1795403600}}}}"#,
        r#"{"V1":{"Came":{"key":"sha256//AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=","id":18446744073709551615}}}"#,
    ];

    #[test]
    fn entries_that_were_written_by_this_version_can_be_read_and_are_written_the_same() {
        for written in WRITTEN {
            let read: Proposal = serde_json::from_str(written).expect(written);
            assert_eq!(serde_json::to_string(&read).unwrap(), *written);
        }
    }

    #[test]
    fn entries_name_the_pack_that_they_bring() {
        let packs = WRITTEN.iter().map(|written| {
            let read: Proposal = serde_json::from_str(written).unwrap();
            read.pack().map(str::to_owned)
        });
        let packs: Vec<String> = packs.flatten().collect();
        assert_eq!(packs, ["0123456789abcdef0123456789abcdef01234567"; 2]);
    }
}
