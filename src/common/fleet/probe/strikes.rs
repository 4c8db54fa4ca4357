//! When repeated failures revert a change.

use super::{CheckResult, ProbeRound};

/// How many failures in a row of one check fail a release.
pub const STRIKES: u32 = 3;

/// What to do after a round of the baseline's checks.
#[derive(Debug, PartialEq, Eq)]
pub enum ProbeVerdict {
    /// No check is failing.
    Passed,
    /// Run another round.
    Repeat,
    /// The release has failed. Holds one line for each failing check.
    Failed(Vec<String>),
    /// The same, but a mail server that is restarting would fail these checks too.
    Unavailable(Vec<String>),
}

/// Counts each check's failures in a row.
#[derive(Debug, Default)]
pub struct ProbeStrikes {
    failing: Vec<FailingCheck>,
    rounds: u32,
}

#[derive(Debug)]
struct FailingCheck {
    last: CheckResult,
    strikes: u32,
}

impl ProbeStrikes {
    /// Checks that fail in turns would otherwise repeat forever.
    const MAX_ROUNDS: u32 = 3 * STRIKES;

    /// Decides what follows a round. A check that was not reached keeps its count.
    pub fn observe(&mut self, round: &ProbeRound) -> ProbeVerdict {
        self.rounds += 1;
        for result in &round.results {
            let index = self.failing.iter().position(|FailingCheck { last, .. }| {
                last.endpoint == result.endpoint && last.check == result.check
            });
            // The entry is put back only if the check has failed again, so any other outcome resets its count.
            let earlier_strikes = match index {
                Some(index) => self.failing.remove(index).strikes,
                None => 0,
            };
            if result.has_failed() {
                self.failing
                    .push(FailingCheck { last: result.clone(), strikes: earlier_strikes + 1 });
            }
        }
        if self.failing.iter().any(|check| check.strikes >= STRIKES) {
            let failures = round.results.iter().filter(|result| result.has_failed());
            let lines = failures.clone().map(ToString::to_string).collect();
            if failures.into_iter().all(CheckResult::may_be_restart) {
                ProbeVerdict::Unavailable(lines)
            } else {
                ProbeVerdict::Failed(lines)
            }
        } else if self.failing.is_empty() || self.rounds >= Self::MAX_ROUNDS {
            ProbeVerdict::Passed
        } else {
            ProbeVerdict::Repeat
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ProbeVerdict::{Failed, Passed, Repeat, Unavailable};
    use super::*;
    use crate::probe::CheckOutcome;
    use crate::probe::ProbeCheck::{Accept, Greeting, Reject, StartTls};
    use crate::probe::tests::round;

    #[test]
    fn only_three_failures_in_a_row_fail_the_release() {
        let mut strikes = ProbeStrikes::default();
        let verdicts = [false, false, true, false, false, false]
            .map(|passes| strikes.observe(&round(&[(Greeting, passes)])));
        let failed = Failed(vec!["127.0.0.1:25: no SMTP service: 554 no".into()]);
        assert_eq!(verdicts, [Repeat, Repeat, Passed, Repeat, Repeat, failed]);
    }

    #[test]
    fn only_what_a_restart_cannot_cause_fails_at_once() {
        let accept = Accept("a@b".into());
        let relay = Reject("a@b".into());
        for (failures, may_be_restart) in [
            (&[(Greeting, "connection refused")][..], true),
            (&[(Greeting, "421 shutting down"), (accept.clone(), "451 no filter")], true),
            (&[(accept, "550 unknown")], false),
            (&[(StartTls, "not advertised")], false),
            (&[(Greeting, "connection refused"), (relay, "250 ok")], false),
        ] {
            let mut failed = ProbeRound::default();
            for (check, cause) in failures {
                let mut result = round(&[(check.clone(), false)]).results.remove(0);
                result.outcome = CheckOutcome::Failed((*cause).into());
                failed.results.push(result);
            }
            let mut strikes = ProbeStrikes::default();
            let [.., verdict] = [(); 3].map(|()| strikes.observe(&failed));
            assert!(matches!(verdict, Failed(_) | Unavailable(_)), "{failures:?}");
            assert_eq!(matches!(verdict, Unavailable(_)), may_be_restart, "{failures:?}");
        }
    }

    #[test]
    fn lost_connection_does_not_reset_the_count_of_a_recipient() {
        let open = round(&[(Greeting, true), (Reject("a@b".into()), false)]);
        let mut strikes = ProbeStrikes::default();
        for round in [&open, &round(&[(Greeting, false)]), &open] {
            assert_eq!(strikes.observe(round), Repeat);
        }
        assert!(matches!(strikes.observe(&open), Failed(_)));
    }

    #[test]
    fn checks_that_fail_in_turns_do_not_repeat_forever() {
        let mut strikes = ProbeStrikes::default();
        let turn = |number: u32| {
            let is_even = number.is_multiple_of(2);
            round(&[(StartTls, is_even), (Accept("a@b".into()), !is_even)])
        };
        let mut verdicts = (0..20).map(|number| strikes.observe(&turn(number)));
        assert_eq!(verdicts.find(|verdict| *verdict != Repeat), Some(Passed));
    }
}
