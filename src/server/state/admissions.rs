//! The servers that administrators have admitted to the cluster.

use std::collections::BTreeSet;

use ecconfigd_momentum::is_same_node;
use serde::{Deserialize, Serialize};

use crate::{Credential, Rejection, State, StateTable};

/// The admitted servers, by host name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admissions(pub(crate) StateTable<Admission>);

/// The admission of one server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    /// The key that identifies the server to the members. Empty if the admission has been revoked.
    pub key: String,
    /// The server's log ID, once it has announced itself.
    pub id: Option<u64>,
    /// The credential that has admitted the server. Until the server announces itself, the admission ends with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<Credential>,
    /// The accounts that have led to the admission, as in [`crate::Creator::accounts`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub admitted_by: BTreeSet<String>,
}

/// Applies [`crate::Command::AdmitMember`].
pub(crate) fn admit_member(
    state: &mut State,
    name: &str,
    key: &str,
    sender: &Credential,
) -> Result<(), Rejection> {
    // Members find each other by key, so two servers with one key would take each other's place.
    if let Some((owner, _)) = state.admissions.admitted().find(|(_, other)| other.key == key)
        && !is_same_node(owner, name)
    {
        return Err(Rejection::KeyInUse(owner.clone()));
    }
    state.admissions.admit(name.to_owned(), key.to_owned());
    let is_unused = state.admissions.0.get(name).is_some_and(|admission| admission.id.is_none());
    if is_unused {
        let admission = Admission {
            key: key.to_owned(),
            id: None,
            parent: Some(sender.clone()),
            admitted_by: state.creator_of(sender).accounts,
        };
        state.admissions.0.insert(name.to_owned(), admission);
    }
    Ok(())
}

impl Admissions {
    /// Admits a server, or revokes its admission if the key is empty. Does nothing if it is already admitted with
    /// this key.
    ///
    /// A short and a fully qualified host name may refer to the same machine. The newest admission replaces the
    /// others; otherwise a machine that rejoins with a longer name and a new key would count as two members.
    pub fn admit(&mut self, name: String, key: String) {
        if self.0.get(&name).is_some_and(|admission| admission.key == key) {
            return;
        }
        let mut id = None;
        let mut admitted_by = BTreeSet::new();
        if !key.is_empty() {
            let before = self.0.clone();
            for (other, old) in before.iter().filter(|(other, _)| is_same_node(other, &name)) {
                // A server that only changed the form of its name keeps its log.
                if id.is_none() && old.key == key {
                    id = old.id;
                    admitted_by.clone_from(&old.admitted_by);
                }
                self.0.remove(other);
            }
        }
        self.0.insert(name, Admission { key, id, parent: None, admitted_by });
    }

    /// Revokes the unused admissions whose parent could no longer create them.
    pub(crate) fn revoke_orphans(&mut self, may_admit: impl Fn(Credential) -> bool) {
        for (name, admission) in self.clone().admitted() {
            if !admission.parent.clone().is_none_or(&may_admit) {
                self.admit(name.clone(), String::new());
            }
        }
    }

    /// The servers whose admission has not been revoked.
    pub fn admitted(&self) -> impl Iterator<Item = (&String, &Admission)> {
        self.0.iter().filter(|(_, admission)| !admission.key.is_empty())
    }

    /// Whether this key has been revoked, or replaced by another key for the same name.
    pub fn has_other_key(&self, name: &str, key: &str) -> bool {
        self.by_key(key).is_none() && self.0.iter().any(|(other, _)| is_same_node(other, name))
    }

    /// Whether no server has ever been admitted.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether any server has announced this log ID.
    pub fn has_id(&self, id: u64) -> bool {
        self.0.iter().any(|(_, admission)| admission.id == Some(id))
    }

    /// Records the log ID of the server with this key. Does nothing if it has not been admitted.
    pub fn announced(&mut self, key: &str, id: u64) {
        if let Some((name, admission)) = self.by_key(key) {
            self.0.insert(
                name.clone(),
                Admission { id: Some(id), parent: None, ..admission.clone() },
            );
        }
    }

    /// The name and admission of the server with this key.
    pub fn by_key(&self, key: &str) -> Option<(&String, &Admission)> {
        self.0.iter().find(|(_, admission)| admission.key == key)
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_accounts::{AccountChange, AccountEdit, Role};

    use super::*;
    use crate::Command;
    use crate::tests::fixtures::{password, send, with_accounts};

    fn admissions(admitted: &[(&str, &str)]) -> Admissions {
        let mut admissions = Admissions::default();
        for (id, (name, key)) in (1..).zip(admitted) {
            admissions.admit((*name).into(), (*key).into());
            admissions.announced(key, id);
        }
        admissions
    }

    fn names(admissions: &Admissions) -> Vec<&str> {
        admissions.admitted().map(|(name, _)| name.as_str()).collect()
    }

    #[test]
    fn new_key_under_another_form_of_the_name_replaces_the_admission() {
        for [before, after] in [["m1", "m1.example.com"], ["m1.example.com", "m1"]] {
            let mut admissions = admissions(&[(before, "old"), ("m2", "other")]);
            admissions.admit(after.into(), "new".into());
            assert_eq!(names(&admissions), [after, "m2"]);
            assert!(admissions.by_key("old").is_none());
            assert!(admissions.has_other_key(before, "old"));
            assert!(!admissions.has_other_key(after, "new"));
            assert_eq!(admissions.by_key("new").unwrap().1.id, None);
        }
    }

    #[test]
    fn same_key_under_another_form_of_the_name_keeps_the_log_id() {
        let mut admissions = admissions(&[("m1", "key")]);
        admissions.admit("m1.example.com".into(), "key".into());
        assert_eq!(names(&admissions), ["m1.example.com"]);
        assert!(admissions.has_id(1));
    }

    #[test]
    fn same_host_name_in_two_domains_is_two_servers() {
        let mut admissions = admissions(&[("m1.a.example", "a"), ("m1.b.example", "b")]);
        assert_eq!(names(&admissions), ["m1.a.example", "m1.b.example"]);
        admissions.admit("m1.a.example".into(), String::new());
        assert_eq!(names(&admissions), ["m1.b.example"]);
        assert!(admissions.has_other_key("m1.a.example", "a"));
        assert!(!admissions.has_other_key("m1.b.example", "b"));
    }

    #[test]
    fn key_of_a_member_is_not_admitted_under_another_name() {
        let mut state = State::default();
        let mut admit = |name| admit_member(&mut state, name, "key", &Credential::Host);
        assert_eq!(admit("m1"), Ok(()));
        assert_eq!(admit("m2"), Err(Rejection::KeyInUse("m1".into())));
        assert_eq!(admit("m1.example.com"), Ok(()));
    }

    #[test]
    fn unused_admission_ends_with_its_account() {
        let mut state = with_accounts(&["postmaster", "netops", "delivery"]);
        for (name, account) in
            [("m1", "netops"), ("m2", "netops"), ("m3", "postmaster"), ("m4", "delivery")]
        {
            let sender = password(&state, account);
            let admit = Command::AdmitMember { name: name.into(), key: format!("key of {name}") };
            send(&mut state, &sender, admit, 0).unwrap();
        }
        state.admissions.announced("key of m1", 1);

        let mut demoted = state.accounts.get("delivery").cloned().unwrap();
        demoted.rights.role = Role::Reader;
        state.accounts.insert("delivery".into(), demoted);
        let removal = AccountChange {
            name: "netops".into(),
            from: state.accounts.get("netops").cloned(),
            edit: AccountEdit::Delete { revokes_nodes: false },
        };
        send(&mut state, &Credential::Host, Command::ChangeAccount(removal), 0).unwrap();

        assert_eq!(names(&state.admissions), ["m1", "m3"]);
    }
}
