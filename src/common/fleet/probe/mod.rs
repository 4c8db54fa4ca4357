//! Decides what the SMTP probe checks, and whether its results fail a release.
//!
//! A [`ProbeBaseline`] holds the checks that passed before a change. Only those can fail the release, and only after
//! [`STRIKES`] failures in a row.
//!
//! | file | content |
//! |---|---|
//! | `target` | where to connect, and what to check there |
//! | `round` | the results of one session with each target |
//! | `refusal` | what a reply means |
//! | `certificate` | whether a certificate is valid, and can replace another |
//! | `baseline` | what worked before a change |
//! | `strikes` | when repeated failures revert the change |

mod baseline;
mod certificate;
mod refusal;
mod round;
mod strikes;
mod target;

use std::time::Duration;

use ecconfigd_api::ProbeRules;
use ecconfigd_settings::Settings;

pub use baseline::ProbeBaseline;
pub use certificate::ServerCertificate;
pub use refusal::{Refusal, RefusalTopic};
pub use round::{CheckOutcome, CheckResult, ProbeRound, TIMED_OUT};
pub use strikes::{ProbeStrikes, ProbeVerdict, STRIKES};
pub use target::{InvalidListener, ProbeCheck, ProbeTarget, parse_listeners, targets};

/// The time from the start of one round of checks to the start of the next.
pub const ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout for a reply while the mail server's usual speed is unknown. It allows for a deliberate greeting delay.
pub const MAX_REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// The shortest timeout for a reply. Three of these must fit into the five seconds within which a node reverts.
pub const MIN_REPLY_TIMEOUT: Duration = Duration::from_millis(1500);

/// The rules by which the nodes of a subcluster revert, or `None` if their probe only reports. Until the cluster
/// `has_safe_defaults`, that takes a stanza, so that all members send the same assignment.
pub fn rules_for(
    settings: &Settings,
    subcluster: &str,
    has_safe_defaults: bool,
) -> Option<ProbeRules> {
    let stanza = settings.probe.of(subcluster);
    let applies = has_safe_defaults || settings.probe.explicit_for(subcluster).is_some();
    (applies && stanza.reverts).then(|| ProbeRules {
        endpoints: stanza.endpoints.to_vec(),
        source: stanza.source,
        helo: stanza.helo.clone(),
        sender: stanza.sender.clone(),
        starttls: stanza.starttls,
        accept: stanza.accept.to_vec(),
        reject: stanza.reject.to_vec(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    pub fn rules(options: &str) -> ProbeRules {
        let settings = Settings::parse(format!("probe {{ {options} }}").as_bytes()).unwrap();
        rules_for(&settings, "west", true).unwrap()
    }

    /// A round at 127.0.0.1:25, with each check and whether it has passed.
    pub fn round(results: &[(ProbeCheck, bool)]) -> ProbeRound {
        let mut round = ProbeRound::default();
        for (check, has_passed) in results {
            let failure = CheckOutcome::Failed("554 no".to_owned());
            round.results.push(CheckResult {
                endpoint: ([127, 0, 0, 1], 25).into(),
                check: check.clone(),
                outcome: if *has_passed { CheckOutcome::Passed } else { failure },
                refusal: Refusal::default(),
            });
        }
        round
    }

    #[test]
    fn older_cluster_needs_a_stanza_for_the_subcluster() {
        let settings = Settings::parse(b"probe \"west\" { }").unwrap();
        assert_eq!(rules_for(&settings, "west", false), Some(ProbeRules::default()));
        assert_eq!(rules_for(&settings, "east", false), None);
    }

    #[test]
    fn probe_reverts_unless_a_stanza_turns_that_off() {
        assert_eq!(rules_for(&Settings::default(), "east", true), Some(ProbeRules::default()));
        let text = b"probe { revert = no } probe \"west\" { revert = yes }";
        let settings = Settings::parse(text).unwrap();
        assert_eq!(rules_for(&settings, "west", true), Some(ProbeRules::default()));
        assert_eq!(rules_for(&settings, "east", true), None);
    }
}
