//! The servers that administrators have admitted to the cluster: a part of the replicated state.

use ecconfigd_momentum::is_same_node;
use serde::{Deserialize, Serialize};

use crate::StateTable;

/// The admitted servers, by host name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admissions(pub(crate) StateTable<Admission>);

/// One of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    /// The server's key, by which the members know it. Empty when the admission has been revoked: no
    /// server has such a key.
    pub key: String,
    /// The number of its log, once it has announced itself.
    pub id: Option<u64>,
}

impl Admissions {
    /// Admits a server, or revokes its admission when the key is empty. Nothing changes for one that has
    /// been admitted with this key.
    ///
    /// A short host name and one in full may mean one machine. Its newest admission replaces the others,
    /// or a machine that comes back with a longer name and another key would be a member twice.
    pub fn admit(&mut self, name: String, key: String) {
        if self.0.get(&name).is_some_and(|admission| admission.key == key) {
            return;
        }
        let mut id = None;
        if !key.is_empty() {
            let same = self.0.iter().filter(|(other, _)| is_same_node(other, &name));
            let same: Vec<(String, Admission)> =
                same.map(|(n, old)| (n.clone(), old.clone())).collect();
            for (other, old) in same {
                // The same server with another form of its name goes on with its log.
                id = id.or(old.id.filter(|_| old.key == key));
                self.0.remove(&other);
            }
        }
        self.0.insert(name, Admission { key, id });
    }

    /// The servers whose admission has not been revoked.
    pub fn admitted(&self) -> impl Iterator<Item = (&String, &Admission)> {
        self.0.iter().filter(|(_, admission)| !admission.key.is_empty())
    }

    /// Whether the server of this name and key is none any more: its admission has been revoked, or its
    /// name has been admitted with another key.
    pub fn has_other_key(&self, name: &str, key: &str) -> bool {
        let mut same = self.0.iter().filter(|(other, _)| is_same_node(other, name));
        self.by_key(key).is_none() && same.next().is_some()
    }

    /// Whether nobody has ever been admitted.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a server has a log of this number.
    pub fn has_id(&self, id: u64) -> bool {
        self.0.iter().any(|(_, admission)| admission.id == Some(id))
    }

    /// Notes that the server with this key has a log of this number, if it has been admitted.
    pub fn announced(&mut self, key: &str, id: u64) {
        let known = self.by_key(key).map(|(name, admission)| (name.clone(), admission.key.clone()));
        if let Some((name, key)) = known {
            self.0.insert(name, Admission { key, id: Some(id) });
        }
    }

    /// The server with this key.
    pub fn by_key(&self, key: &str) -> Option<(&String, &Admission)> {
        self.0.iter().find(|(_, admission)| admission.key == key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
    fn a_machine_that_comes_back_with_its_long_name_and_another_key_replaces_the_short_one() {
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
    fn a_server_with_another_form_of_its_name_goes_on_with_its_log() {
        let mut admissions = admissions(&[("m1", "key")]);
        admissions.admit("m1.example.com".into(), "key".into());
        assert_eq!(names(&admissions), ["m1.example.com"]);
        assert!(admissions.has_id(1));
    }

    #[test]
    fn servers_of_two_domains_are_two_and_revoking_one_leaves_the_other() {
        let mut admissions = admissions(&[("m1.a.example", "a"), ("m1.b.example", "b")]);
        assert_eq!(names(&admissions), ["m1.a.example", "m1.b.example"]);
        admissions.admit("m1.a.example".into(), String::new());
        assert_eq!(names(&admissions), ["m1.b.example"]);
        assert!(admissions.has_other_key("m1.a.example", "a"));
        assert!(!admissions.has_other_key("m1.b.example", "b"));
    }
}
