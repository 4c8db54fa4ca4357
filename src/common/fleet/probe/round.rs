//! The results of the probe's sessions.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use super::target::inbound_port;
use super::{ProbeCheck, ProbeTarget, Refusal, RefusalTopic, ServerCertificate};

/// The cause of a failure if no reply has arrived in time.
pub const TIMED_OUT: &str = "timed out";

/// How a check has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CheckOutcome {
    /// It works.
    Passed,
    /// Holds the reply or the error.
    Failed(String),
    /// The probe could not find out. Holds the reply or the error that was in the way.
    NotTested(String),
}

impl ProbeCheck {
    /// The outcome of a check with a recipient. `code`, `reply` and `refusal` are the response to RCPT if the session
    /// `has_reached_rcpt`, and otherwise the rejection of MAIL.
    pub fn outcome(
        &self,
        code: u16,
        reply: &str,
        refusal: Refusal,
        has_reached_rcpt: bool,
    ) -> CheckOutcome {
        let is_accepted = (200..300).contains(&code);
        match self {
            Self::Reject(_) | Self::Relay if is_accepted => CheckOutcome::Failed(reply.to_owned()),
            // Any other rule, such as one against unknown domains, may reject the probe although the relay is open.
            Self::Relay if refusal.topic == RefusalTopic::Relaying => CheckOutcome::Passed,
            Self::Relay => CheckOutcome::NotTested(reply.to_owned()),
            // The sender or the EHLO name was rejected, not the recipient. Another client may still be able to relay.
            Self::Reject(_) if !has_reached_rcpt || refusal.topic == RefusalTopic::Helo => {
                CheckOutcome::NotTested(reply.to_owned())
            }
            // Any rejection of the recipient will do, even a temporary one.
            Self::Reject(_) => CheckOutcome::Passed,
            _ if is_accepted => CheckOutcome::Passed,
            _ => CheckOutcome::Failed(reply.to_owned()),
        }
    }
}

/// The result of one check. A check that was not reached has none. Displays as one line that names the endpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckResult {
    /// Where it ran.
    pub endpoint: SocketAddr,
    /// What was checked.
    pub check: ProbeCheck,
    /// How that has ended.
    pub outcome: CheckOutcome,
    /// What the whole reply means. The outcome has only its first line.
    pub refusal: Refusal,
}

impl CheckResult {
    /// False also for a check that was not tested.
    pub fn has_failed(&self) -> bool {
        matches!(self.outcome, CheckOutcome::Failed(_))
    }

    /// What this result of a session from an untrusted address shows about the recipient `to`. It fails if any outside
    /// client would be refused: as relaying, by a final rule, with an error of the mail system (RFC 3463), or by silence.
    /// Greylisting and DNS rules concern only the probe's address. `None` on a submission port.
    pub fn for_outsiders(&self, to: &str) -> Option<Self> {
        let is_refused = self.refusal.is_general || self.has_timed_out();
        let outcome = if is_refused { self.outcome.clone() } else { CheckOutcome::Passed };
        let check = ProbeCheck::Outside(to.to_owned());
        let is_submission = matches!(self.endpoint.port(), 465 | 587);
        (!is_submission).then_some(Self { check, outcome, ..*self })
    }

    /// Whether a mail server that is stopping or starting could fail in this way: it does not greet, or it defers a
    /// recipient or does not reply to it.
    pub fn may_be_restart(&self) -> bool {
        let is_about_service = matches!(
            self.check,
            ProbeCheck::Greeting | ProbeCheck::Accept(_) | ProbeCheck::Outside(_)
        );
        is_about_service && self.cause().is_some_and(|cause| !cause.starts_with('5'))
    }

    /// Whether no reply has arrived in time.
    pub fn has_timed_out(&self) -> bool {
        self.cause() == Some(TIMED_OUT)
    }

    /// The reply or the error, unless the check has passed.
    pub fn cause(&self) -> Option<&str> {
        match &self.outcome {
            CheckOutcome::Passed => None,
            CheckOutcome::Failed(cause) | CheckOutcome::NotTested(cause) => Some(cause),
        }
    }
}

impl fmt::Display for CheckResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.endpoint)?;
        let Some(cause) = self.cause() else { return f.write_str("passed") };
        match &self.check {
            ProbeCheck::Greeting => write!(f, "no SMTP service"),
            ProbeCheck::StartTls if self.has_failed() => write!(f, "STARTTLS failed"),
            ProbeCheck::StartTls => write!(f, "STARTTLS not tested"),
            ProbeCheck::Certificate => write!(f, "invalid certificate"),
            ProbeCheck::Auth => write!(f, "AUTH failed"),
            ProbeCheck::Accept(to) => write!(f, "recipient {to} was not accepted"),
            ProbeCheck::Outside(to) => write!(f, "recipient {to} was not accepted from outside"),
            ProbeCheck::Reject(to) if self.has_failed() => {
                write!(f, "recipient {to} was accepted, but must be rejected")
            }
            ProbeCheck::Reject(to) => write!(f, "relaying to {to} not tested"),
            ProbeCheck::Relay => write!(f, "open relay for all of this node's addresses"),
        }?;
        write!(f, ": {cause}")?;
        let lowercase = cause.to_ascii_lowercase();
        let limit_words = ["too many", "too much", "limit", "throttl"];
        if cause.starts_with('4') && limit_words.iter().any(|word| lowercase.contains(word)) {
            f.write_str(" (is the probe exempt from rate limits?)")?;
        } else if self.refusal.topic == RefusalTopic::Helo {
            f.write_str(" (to use another name, set helo in the probe stanza)")?;
        }
        Ok(())
    }
}

/// The results of one session with each target.
#[derive(Clone, Debug, Default)]
pub struct ProbeRound {
    /// In the order of the targets and their checks.
    pub results: Vec<CheckResult>,
    /// The certificate that each endpoint has presented.
    pub certificates: BTreeMap<SocketAddr, ServerCertificate>,
    /// The longest wait for a reply that arrived.
    pub slowest_reply: Duration,
    /// How many names, senders, recipients and TLS handshakes the mail server has refused.
    pub rejections: u64,
}

impl ProbeRound {
    /// Adds the results of another session.
    pub fn merge(&mut self, other: Self) {
        self.results.extend(other.results);
        self.certificates.extend(other.certificates);
        self.slowest_reply = self.slowest_reply.max(other.slowest_reply);
        self.rejections += other.rejections;
    }

    /// Whether some endpoint relays for all of the node's addresses.
    pub(super) fn is_trusted(&self) -> bool {
        self.results.iter().any(|result| result.check == ProbeCheck::Relay && result.has_failed())
    }

    /// What the administrator has to do before the probe can detect an open relay. `None` if it can.
    pub fn relay_fix(&self, targets: &[ProbeTarget]) -> Option<String> {
        if self.is_trusted() {
            return Some("stop trusting 127.0.0.2, or another address of this node".to_owned());
        }
        let port = inbound_port(targets, &ProbeCheck::Relay);
        let mut results = self.results.iter().filter(|result| result.check == ProbeCheck::Relay);
        let Some(result) = results.find(|result| Some(result.endpoint.port()) == port) else {
            return Some("let the probe connect to an IPv4 listener from 127.0.0.2".to_owned());
        };
        result.cause().map(|reply| format!("exempt the probe from the rule that replies: {reply}"))
    }

    /// The checks that have failed or were not tested, as far as an administrator should look at them.
    ///
    /// A recipient that some endpoint accepts is left out, because a submission port accepts none without a login.
    pub fn problems(&self) -> impl Iterator<Item = &CheckResult> {
        let has_passed_somewhere = |check: &ProbeCheck| {
            self.results.iter().any(|result| result.check == *check && result.cause().is_none())
        };
        self.results.iter().filter(move |result| match result.check {
            ProbeCheck::Accept(_) | ProbeCheck::Outside(_) => !has_passed_somewhere(&result.check),
            ProbeCheck::Relay => false,
            _ => result.cause().is_some(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::CheckOutcome::{Failed, NotTested, Passed};
    use super::ProbeCheck::{Accept, Greeting, Reject, Relay};
    use super::*;
    use crate::probe::tests::{round, rules};
    use crate::probe::{parse_listeners, targets};

    /// The result of `check` at `port`, with this reply to RCPT.
    fn result(port: u16, check: ProbeCheck, reply: &str) -> CheckResult {
        let code = reply[..3].parse().unwrap_or(0);
        let refusal = Refusal::of(code, &reply[4..], "mta1");
        let outcome = check.outcome(code, reply, refusal, true);
        CheckResult { endpoint: ([127, 0, 0, 1], port).into(), check, outcome, refusal }
    }

    #[test]
    fn temporary_error_is_neither_an_open_relay_nor_an_acceptance() {
        let passes = |check: ProbeCheck| {
            [250, 251, 450, 554]
                .map(|code| check.outcome(code, "text", Refusal::default(), true) == Passed)
        };
        assert_eq!(passes(Accept("a@b".into())), [true, true, false, false]);
        assert_eq!(passes(Reject("a@b".into())), [false, false, true, true]);
    }

    #[test]
    fn relay_is_not_tested_if_the_sender_or_the_helo_name_is_rejected() {
        let relay = Reject("helo@example.net".into());
        let helo = "450 4.7.1 <mta1>: Helo command rejected: Host not found";
        assert_eq!(result(25, relay.clone(), helo).outcome, NotTested(helo.into()));
        assert_eq!(
            relay.outcome(550, "550 no", Refusal::default(), false),
            NotTested("550 no".into())
        );
        assert_eq!(
            result(25, relay, "554 <helo@example.net>: Relay access denied").outcome,
            Passed
        );
    }

    #[test]
    fn relaying_is_checked_only_if_the_port_for_inbound_mail_denies_it() {
        let targets = targets(&rules(""), &parse_listeners("0.0.0.0:587\n0.0.0.0:25").unwrap());
        let denied = "454 4.7.1 Relay access denied";
        for (replies, expected) in [
            (&["554 Access denied", denied][..], None),
            (&["250 ok", denied], Some("stop")),
            (&[denied, "450 Domain not found"], Some("exempt")),
            (&[denied], Some("let")),
        ] {
            let mut round = ProbeRound::default();
            for (target, reply) in targets.iter().zip(replies) {
                round.results.push(result(target.endpoint.port(), Relay, reply));
            }
            let fix = round.relay_fix(&targets);
            assert_eq!(fix.as_ref().and_then(|fix| fix.split(' ').next()), expected, "{replies:?}");
            assert_eq!(round.problems().count(), 0);
        }
    }

    #[test]
    fn rate_limit_is_pointed_out() {
        let mut result = round(&[(Greeting, false)]).results.remove(0);
        result.outcome = Failed("421 4.7.0 mta1 Error: too many connections".into());
        assert!(
            result.to_string().ends_with("connections (is the probe exempt from rate limits?)")
        );
    }

    #[test]
    fn recipient_is_a_problem_only_if_no_endpoint_accepts_it() {
        let mut both = round(&[(Accept("a@b".into()), false)]);
        assert_eq!(both.problems().count(), 1);
        both.merge(round(&[(Accept("a@b".into()), true)]));
        assert_eq!(both.problems().count(), 0);
    }

    #[test]
    fn only_refusals_that_any_outside_client_would_get_count() {
        for (port, reply, expected) in [
            (25, "454 4.7.1 <relay@b>: Relay access denied", true),
            (25, "451 4.3.5 Server configuration error", true),
            (25, "554 5.7.1 <relay@b>: Recipient address rejected: Access denied", true),
            (25, TIMED_OUT, true),
            (587, "554 5.7.1 <relay@b>: Recipient address rejected: Access denied", false),
            (25, "450 4.2.0 <relay@b>: Recipient address rejected: Greylisted", false),
            (25, "450 4.7.25 Client host rejected: cannot find your hostname", false),
        ] {
            let result = result(port, Accept("relay@b".into()), reply);
            let is_refused =
                result.for_outsiders("relay@b").is_some_and(|outside| outside.has_failed());
            assert_eq!(is_refused, expected, "{port} {reply}");
        }
    }
}
