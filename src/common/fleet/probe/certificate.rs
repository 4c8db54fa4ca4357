//! Whether a mail server's certificate is valid, and whether clients that accepted its predecessor will accept it.
//!
//! The node knows neither the names that clients connect to nor the authorities that they trust, so it compares.

use ecconfigd_base::time::format_utc;
use serde::{Deserialize, Serialize};

/// What the probe keeps of the certificates that a listener presents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerCertificate {
    /// The DNS names, or else the common name, in lower case.
    pub names: Vec<String>,
    /// The issuer's distinguished name.
    pub issuer: String,
    /// Whether the issuer is the subject.
    pub is_self_signed: bool,
    /// Whether the issuer's certificate was sent too.
    pub has_chain: bool,
    /// In Unix seconds.
    pub not_before: i64,
    /// In Unix seconds.
    pub not_after: i64,
}

impl ServerCertificate {
    /// Why the certificate is invalid at `now`, in Unix seconds, or cannot replace the one from `before` a change.
    pub fn defect(&self, before: Option<&Self>, now: i64) -> Option<String> {
        if now > self.not_after {
            return Some(format!("it expired on {}", format_utc("%F", self.not_after)));
        }
        if now < self.not_before {
            return Some(format!(
                "it is not valid until {}",
                format_utc("%F %R UTC", self.not_before)
            ));
        }
        let before = before?;
        // Packages generate a self-signed certificate, which is meant to be replaced by one for the public name.
        let is_first_real_one = before.is_self_signed && !self.is_self_signed;
        if self.is_self_signed && !before.is_self_signed {
            Some("it is self-signed, unlike the previous one".to_owned())
        } else if before.has_chain && !self.has_chain && self.issuer == before.issuer {
            Some("the intermediate certificate is missing".to_owned())
        } else if !is_first_real_one && !self.shares_name_with(before) {
            Some(format!("it has none of the previous names, such as {}", before.names.first()?))
        } else {
            None
        }
    }

    fn shares_name_with(&self, other: &Self) -> bool {
        self.names.iter().any(|name| other.covers(name))
            || other.names.iter().any(|name| self.covers(name))
    }

    fn covers(&self, name: &str) -> bool {
        let wildcard = name.split_once('.').map(|(_, domain)| format!("*.{domain}"));
        self.names.iter().any(|own| own == name || Some(own) == wildcard.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400;

    fn issued(name: &str) -> ServerCertificate {
        ServerCertificate {
            names: vec![name.to_owned()],
            issuer: "CN=Example CA".to_owned(),
            is_self_signed: false,
            has_chain: true,
            not_before: DAY,
            not_after: 3 * DAY,
        }
    }

    fn self_signed(name: &str) -> ServerCertificate {
        ServerCertificate { is_self_signed: true, has_chain: false, ..issued(name) }
    }

    #[test]
    fn certificate_is_valid_only_between_its_dates() {
        let defect = |day| issued("mx.example.com").defect(None, day * DAY);
        assert_eq!(defect(0).unwrap(), "it is not valid until 1970-01-02 00:00 UTC");
        assert_eq!(defect(2), None);
        assert_eq!(defect(4).unwrap(), "it expired on 1970-01-04");
    }

    #[test]
    fn replacement_must_work_for_the_same_clients() {
        let before = issued("mx.example.com");
        let defect = |new: ServerCertificate| new.defect(Some(&before), 2 * DAY);
        assert_eq!(defect(before.clone()), None);
        assert_eq!(defect(issued("*.example.com")), None);
        assert!(defect(issued("www.example.com")).unwrap().ends_with("such as mx.example.com"));
        assert!(defect(self_signed("mx.example.com")).unwrap().contains("self-signed"));
        let bare = ServerCertificate { has_chain: false, ..before.clone() };
        assert!(defect(bare.clone()).unwrap().contains("intermediate"));
        assert_eq!(defect(ServerCertificate { issuer: "CN=Other root".into(), ..bare }), None);
    }

    #[test]
    fn self_signed_certificate_can_be_replaced_by_a_real_one_for_another_name() {
        let defect = |new: ServerCertificate| new.defect(Some(&self_signed("mta1")), 2 * DAY);
        assert_eq!(defect(issued("mx.example.com")), None);
        assert!(defect(self_signed("mx.example.com")).is_some());
    }
}
