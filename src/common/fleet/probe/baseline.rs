//! What worked before a change, and is still meant to work after it.
//!
//! A *target* is one SMTP session: an endpoint and the checks to run there. The *rules* are the `probe` stanza of the
//! settings. A *relay check* (`Reject` or `Relay`) verifies that a recipient is not accepted.

use std::net::SocketAddr;
use std::time::Duration;

use ecconfigd_api::{ProbeRules, SmtpListener};
use serde::{Deserialize, Serialize};

use super::target::{SMTP_PORT, inbound_port, is_internal, listener_at, reachable, targets};
use super::{CheckOutcome, CheckResult, MIN_REPLY_TIMEOUT, ProbeCheck, ProbeRound, ProbeTarget};

/// A reply may take this many times as long as the slowest one of the baseline.
const SLOWDOWN: u32 = 3;

/// The checks that passed before a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeBaseline {
    /// The sessions, with only those checks.
    pub targets: Vec<ProbeTarget>,
    /// How long to wait for each reply.
    pub reply_timeout: Duration,
    /// Whether the site's own probe command passed.
    pub has_command: bool,
    /// The listeners that other hosts could reach before the change.
    public: Vec<SocketAddr>,
    /// A port for inbound mail that the new configuration keeps only on loopback addresses. No session from this node
    /// can show that.
    pub hidden_port: Option<u16>,
    /// What they name is checked even if the new configuration drops it.
    rules: ProbeRules,
}

impl ProbeBaseline {
    /// Keeps the checks that passed in `round`, and the relay checks that were not tested, which can still find an open
    /// relay later.
    pub fn new(rules: &ProbeRules, mut targets: Vec<ProbeTarget>, round: &ProbeRound) -> Self {
        let is_kept = |result: &&CheckResult| match result.outcome {
            CheckOutcome::Passed => true,
            // A mail server that trusts all of the node's addresses will accept them once nothing else is in the way.
            CheckOutcome::NotTested(_) if result.check == ProbeCheck::Relay => !round.is_trusted(),
            CheckOutcome::NotTested(_) => result.check.expects_rejection(),
            CheckOutcome::Failed(_) => false,
        };
        for target in &mut targets {
            let results = round.results.iter().filter(|result| result.endpoint == target.endpoint);
            target.checks = results.filter(is_kept).map(|result| result.check.clone()).collect();
            let is_valid = target.checks.contains(&ProbeCheck::Certificate);
            target.certificate =
                round.certificates.get(&target.endpoint).filter(|_| is_valid).cloned();
        }
        // An endpoint that did not even greet has nothing that a change could break.
        targets.retain(|target| target.checks.contains(&ProbeCheck::Greeting));
        let reply_timeout = (round.slowest_reply * SLOWDOWN).max(MIN_REPLY_TIMEOUT);
        Self {
            targets,
            reply_timeout,
            has_command: false,
            public: Vec::new(),
            hidden_port: None,
            rules: rules.clone(),
        }
    }

    /// Notes which of the listeners from before the change other hosts can reach.
    pub fn note_public(&mut self, listeners: &[SmtpListener]) {
        let endpoints = listeners.iter().map(|listener| listener.endpoint);
        self.public = endpoints.filter(|endpoint| !endpoint.ip().is_loopback()).collect();
    }

    /// Lets the change trust all of the node's addresses.
    pub fn drop_relay_check(&mut self) {
        for target in &mut self.targets {
            target.checks.retain(|check| *check != ProbeCheck::Relay);
        }
    }

    /// Whether this result counts against a change: its check is part of the baseline, and it is not the permanent
    /// rejection with which any port but that for inbound mail may demand a login.
    pub fn covers(&self, result: &CheckResult) -> bool {
        if matches!(result.check, ProbeCheck::Accept(_) | ProbeCheck::Outside(_))
            && result.cause().is_some_and(|reply| reply.starts_with('5'))
            && inbound_port(&self.targets, &result.check) != Some(result.endpoint.port())
        {
            return false;
        }
        let mut targets = self.targets.iter();
        targets.any(|target| {
            target.endpoint == result.endpoint && target.checks.contains(&result.check)
        })
    }

    /// Drops the checks that have been removed from the settings since. New checks, and a new source, name or sender,
    /// have no baseline, and so apply from the next change.
    pub fn follow_rules(&mut self, rules: &ProbeRules) {
        if !rules.endpoints.is_empty() {
            let endpoints = Vec::from_iter(rules.endpoints.iter().copied().map(reachable));
            self.targets.retain(|target| endpoints.contains(&target.endpoint));
        }
        for target in &mut self.targets {
            target.checks.retain(|check| match check {
                ProbeCheck::Accept(to) => rules.accept.contains(to),
                ProbeCheck::Reject(to) => rules.reject.contains(to),
                _ => true,
            });
        }
    }

    /// Drops the listeners and the extensions that the new configuration no longer has, and adds its new listeners.
    pub fn follow_listeners(&mut self, listeners: &[SmtpListener]) {
        if !listeners.is_empty() {
            self.hidden_port = self.find_hidden_port(listeners);
        }
        let before = self.targets.clone();
        // Endpoints that the rules name always stay. Otherwise, removing a listener is taken as deliberate, but losing
        // all of them is not.
        if self.rules.endpoints.is_empty() && !listeners.is_empty() {
            self.targets.retain(|target| listener_at(listeners, target.endpoint).is_some());
        }
        for new in targets(&self.rules, listeners) {
            if before.iter().all(|known| known.endpoint != new.endpoint) {
                let new = self.with_inherited_checks(new, &before, listeners);
                self.targets.extend(Some(new).filter(|new| !new.checks.is_empty()));
            }
        }
        for target in &mut self.targets {
            let Some(listener) = listener_at(listeners, target.endpoint) else { continue };
            target.is_tls = listener.is_tls;
            target.checks.retain(|check| match check {
                ProbeCheck::StartTls => {
                    !listener.is_tls && (listener.has_starttls || self.rules.starttls)
                }
                ProbeCheck::Auth => listener.has_auth,
                _ => true,
            });
        }
        for old in before {
            if self.targets.iter().all(|kept| kept.endpoint != old.endpoint) {
                self.keep_recipients(old, listeners);
            }
        }
    }

    /// A public port that has become loopback-only, if it is the one for SMTP or no public listener is left.
    fn find_hidden_port(&self, listeners: &[SmtpListener]) -> Option<u16> {
        let is_loopback = |listener: &SmtpListener| listener.endpoint.ip().is_loopback();
        let hidden = self.public.iter().find(|public| {
            let is_on_loopback = listeners
                .iter()
                .any(|listener| is_loopback(listener) && listener.endpoint.port() == public.port());
            let is_still_public = listeners.iter().any(|listener| {
                !is_loopback(listener) && serves_clients_of(listener.endpoint, **public)
            });
            let is_hidden = is_on_loopback && !is_still_public;
            is_hidden && (public.port() == SMTP_PORT || listeners.iter().all(is_loopback))
        });
        hidden.map(SocketAddr::port)
    }

    /// Gives the target for a `new` listener the checks that are known to have passed `before`.
    fn with_inherited_checks(
        &self,
        mut new: ProbeTarget,
        before: &[ProbeTarget],
        listeners: &[SmtpListener],
    ) -> ProbeTarget {
        let is_predecessor = |old: &&ProbeTarget| {
            let was_wildcard = self
                .public
                .iter()
                .any(|public| public.ip().is_unspecified() && reachable(*public) == old.endpoint);
            is_same_service(old.endpoint, new.endpoint)
                && (was_wildcard || listener_at(listeners, old.endpoint).is_none())
        };
        let predecessor = before.iter().find(is_predecessor);
        // A closed port did not relay, so it must not begin to.
        new.checks.retain(|check| {
            check.expects_rejection() && before.iter().any(|known| known.checks.contains(check))
        });
        let Some(old) = predecessor else { return new };

        let mut checks = old.checks.clone();
        checks.retain(|check| !check.expects_rejection());
        checks.append(&mut new.checks);
        // The mail server may treat another client address differently.
        let old_client = Some(old.endpoint.ip()).filter(|address| address.is_loopback());
        ProbeTarget {
            endpoint: new.endpoint,
            source: old.source.or(old_client),
            checks,
            ..old.clone()
        }
    }

    /// Keeps checking the recipients that no other listener accepts in place of the `removed` one, which then fails.
    fn keep_recipients(&mut self, mut removed: ProbeTarget, listeners: &[SmtpListener]) {
        let endpoint = removed.endpoint;
        let can_stand_in = |other: &&ProbeTarget| {
            if endpoint.port() == SMTP_PORT {
                return serves_clients_of(other.endpoint, endpoint);
            }
            listener_at(listeners, other.endpoint)
                .is_none_or(|listener| !is_internal(listener, listeners))
        };
        removed.checks.retain(|check| {
            let mut others = self.targets.iter().filter(can_stand_in);
            matches!(check, ProbeCheck::Accept(_))
                && !others.any(|other| other.checks.contains(check))
        });
        if !removed.checks.is_empty() {
            removed.checks.insert(0, ProbeCheck::Greeting);
            self.targets.push(removed);
        }
    }

    /// Makes `target` expect the extensions and the certificate that its endpoint has in this baseline.
    pub fn expect_at(&self, target: &mut ProbeTarget) {
        let mut targets = self.targets.iter();
        let Some(before) = targets.find(|own| own.endpoint == target.endpoint) else { return };
        let extensions = [ProbeCheck::StartTls, ProbeCheck::Auth].into_iter();
        target.checks.extend(extensions.filter(|check| before.checks.contains(check)));
        target.certificate.clone_from(&before.certificate);
    }
}

/// Whether the clients of `old` can use `new` instead. They fall back from IPv6 to IPv4, but many have nothing else.
fn serves_clients_of(new: SocketAddr, old: SocketAddr) -> bool {
    new.port() == old.port() && (new.is_ipv4() || old.is_ipv6())
}

/// Whether two endpoints have the same port and address family.
fn is_same_service(one: SocketAddr, other: SocketAddr) -> bool {
    one.port() == other.port() && one.is_ipv4() == other.is_ipv4()
}

#[cfg(test)]
mod tests {
    use super::ProbeCheck::{Accept, Auth, Greeting, Reject, Relay, StartTls};
    use super::*;
    use crate::probe::tests::{round, rules};
    use crate::probe::{Refusal, parse_listeners};

    fn baseline(options: &str, round: &ProbeRound) -> ProbeBaseline {
        let listeners = parse_listeners("0.0.0.0:25\n127.0.0.1:587").unwrap();
        let mut baseline =
            ProbeBaseline::new(&rules(options), targets(&rules(options), &listeners), round);
        baseline.note_public(&listeners);
        baseline
    }

    fn checks(baseline: &ProbeBaseline) -> Vec<ProbeCheck> {
        baseline.targets.iter().flat_map(|target| target.checks.clone()).collect()
    }

    #[test]
    fn baseline_has_only_what_passed_and_is_still_wanted() {
        let kept = Accept("a@b".into());
        let removed = Accept("c@d".into());
        let round = round(&[
            (Greeting, true),
            (StartTls, false),
            (kept.clone(), true),
            (removed.clone(), true),
        ]);
        let options = r#"starttls = yes accept = ( "a@b" "c@d" ) reject = ( "not@reached" )"#;
        let mut baseline = baseline(options, &round);
        assert_eq!(checks(&baseline), [Greeting, kept.clone(), removed]);
        baseline.follow_rules(&rules(r#"accept = ( "a@b" "new@b" )"#));
        assert_eq!(checks(&baseline), [Greeting, kept]);
        baseline.follow_rules(&rules(r#"endpoints = ( "127.0.0.1:587" )"#));
        assert_eq!(baseline.targets, []);
    }

    #[test]
    fn relay_check_that_was_not_tested_can_still_fail() {
        let mut before = round(&[(Greeting, true), (Reject("a@b".into()), true)]);
        before.results[1].outcome = CheckOutcome::NotTested("550 sender".into());
        assert!(baseline(r#"reject = ( "a@b" )"#, &before).covers(&before.results[1]));

        before.results[1].check = Relay;
        assert_eq!(checks(&baseline("", &before)), [Greeting, Relay]);
        before.merge(round(&[(Relay, false)]));
        assert_eq!(checks(&baseline("", &before)), [Greeting], "the node is trusted");
    }

    #[test]
    fn what_the_new_configuration_no_longer_has_is_checked_only_if_the_stanza_names_it() {
        let after = |options, listeners| {
            let mut baseline =
                baseline(options, &round(&[(Greeting, true), (StartTls, true), (Auth, true)]));
            baseline.follow_listeners(&parse_listeners(listeners).unwrap());
            checks(&baseline)
        };
        assert_eq!(after("", "0.0.0.0:25 starttls auth"), [Greeting, StartTls, Auth]);
        assert_eq!(after("", "0.0.0.0:25"), [Greeting]);
        assert_eq!(after("starttls = yes", "0.0.0.0:25"), [Greeting, StartTls]);
        assert_eq!(after("", "0.0.0.0:587"), []);
        assert_eq!(
            after(r#"endpoints = ( "127.0.0.1:25" )"#, "0.0.0.0:587"),
            [Greeting, StartTls, Auth]
        );
        assert_eq!(after("", ""), [Greeting, StartTls, Auth]);
    }

    #[test]
    fn new_listener_must_not_relay() {
        let relay = Reject("a@b".into());
        let after = |has_passed| {
            let before = round(&[(Greeting, true), (relay.clone(), has_passed)]);
            let mut baseline = baseline(r#"accept = ( "c@d" ) reject = ( "a@b" )"#, &before);
            baseline.follow_listeners(&parse_listeners("0.0.0.0:25\n0.0.0.0:2525").unwrap());
            checks(&baseline)
        };
        assert_eq!(after(true), [Greeting, relay.clone(), relay.clone()]);
        assert_eq!(after(false), [Greeting], "the source may relay anyway");
    }

    #[test]
    fn only_the_port_for_inbound_mail_must_accept_mail_without_a_login() {
        let rules = rules(r#"accept = ( "a@b" )"#);
        for (ports, reply, expected) in [
            (&[2525, 25, 587][..], "554 no", &[25][..]),
            (&[587, 4025, 2587], "530 log in", &[4025]),
            (&[587], "554 no", &[587]),
            (&[25, 587], "451 filter is down", &[25, 587]),
        ] {
            let listeners: String = ports.iter().map(|port| format!("0.0.0.0:{port}\n")).collect();
            let targets = targets(&rules, &parse_listeners(&listeners).unwrap());
            let baseline = ProbeBaseline { targets, ..baseline("", &round(&[])) };
            let mut covered = ports.to_vec();
            covered.retain(|port| {
                baseline.covers(&CheckResult {
                    endpoint: ([127, 0, 0, 1], *port).into(),
                    check: Accept("a@b".into()),
                    outcome: CheckOutcome::Failed(reply.into()),
                    refusal: Refusal::default(),
                })
            });
            assert_eq!(covered, expected, "{ports:?}");
        }
    }

    #[test]
    fn slow_mail_server_gets_a_longer_timeout() {
        let timeout = |millis| {
            let round = ProbeRound { slowest_reply: Duration::from_millis(millis), ..round(&[]) };
            baseline("", &round).reply_timeout.as_millis()
        };
        assert_eq!([2, 6000].map(timeout), [1500, 18_000]);
    }

    #[test]
    fn recipients_follow_a_moved_listener_and_outlive_a_removed_one() {
        let accept = Accept("c@d".into());
        let relay = Reject("a@b".into());
        let after = |listeners| {
            let before = round(&[
                (Greeting, true),
                (Auth, true),
                (accept.clone(), true),
                (relay.clone(), true),
            ]);
            let mut baseline = baseline(r#"accept = ( "c@d" ) reject = ( "a@b" )"#, &before);
            baseline.follow_listeners(&parse_listeners(listeners).unwrap());
            baseline.targets.pop().unwrap()
        };

        for listeners in ["192.0.2.1:25 auth", "127.0.0.1:25\n192.0.2.1:25 auth"] {
            let moved = after(listeners);
            assert_eq!(moved.endpoint.to_string(), "192.0.2.1:25");
            assert_eq!(moved.source.unwrap().to_string(), "127.0.0.1");
            assert_eq!(moved.checks, [Greeting, Auth, accept.clone(), relay.clone()]);
        }
        for listeners in ["0.0.0.0:587", "[::]:25"] {
            let removed = after(listeners);
            assert_eq!(removed.endpoint.to_string(), "127.0.0.1:25");
            assert_eq!(removed.checks, [Greeting, accept.clone()]);
        }
    }

    #[test]
    fn port_25_must_not_become_loopback_only() {
        for (listeners, hidden) in [
            ("127.0.0.1:25\n0.0.0.0:587", Some(25)),
            ("127.0.0.1:25\n192.0.2.1:25", None),
            ("127.0.0.1:25\n[2001:db8::1]:25", Some(25)),
            ("127.0.0.1:10025", None),
        ] {
            let mut baseline = baseline("", &round(&[(Greeting, true)]));
            baseline.follow_listeners(&parse_listeners(listeners).unwrap());
            assert_eq!(baseline.hidden_port, hidden, "{listeners}");
        }
    }

    #[test]
    fn listener_may_switch_to_implicit_tls() {
        let mut baseline =
            baseline("starttls = yes", &round(&[(Greeting, true), (StartTls, true)]));
        baseline.follow_listeners(&parse_listeners("0.0.0.0:25 tls").unwrap());
        assert!(baseline.targets[0].is_tls);
        assert_eq!(checks(&baseline), [Greeting]);
    }
}
