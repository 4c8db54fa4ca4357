//! The result of a gate in plain figures. The command line, the console, the log and notifications share this text.

use std::fmt;

use crate::{GateFigures, GateMetric, GateResult};

/// For example, `deferred: 21.4 % on 2 updated nodes, 2.1 % on 38 others (1,204 and 22,310 messages)`.
impl fmt::Display for GateResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { metric, updated, .. } = self;
        let estimated = if self.is_estimate { " (estimated)" } else { "" };
        write!(f, "{}{estimated}: ", <&str>::from(metric))?;
        if updated.nodes == 0 {
            return f.write_str("no counters from the updated nodes");
        }
        match metric {
            GateMetric::Received | GateMetric::Delivered => self.write_counts(f),
            _ => self.write_shares(f),
        }
    }
}

impl GateResult {
    fn write_counts(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { updated, others, baseline, .. } = self;
        let on_updated = counted(updated.nodes as u64, "updated node");
        let on_others = counted(others.nodes as u64, "other");
        let messages = counted(updated.events, "message");
        write!(f, "{messages} in {} s on {on_updated}, ", updated.seconds)?;
        if others.nodes == 0 {
            f.write_str(NO_OTHERS)?;
        } else {
            write!(f, "{} on {on_others}", grouped(others.events))?;
        }
        if baseline.seconds > 0 {
            write!(
                f,
                " ({} in {} s before the change)",
                grouped(baseline.events),
                baseline.seconds
            )?;
        }
        Ok(())
    }

    fn write_shares(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { updated, others, baseline, .. } = self;
        let on_updated = counted(updated.nodes as u64, "updated node");
        let on_others = counted(others.nodes as u64, "other");
        write!(f, "{} on {on_updated}, ", share(updated))?;
        let compared = if others.nodes > 0 {
            write!(f, "{} on {on_others}", share(others))?;
            others
        } else if baseline.messages > 0 {
            write!(f, "{} before the change, {NO_OTHERS}", share(baseline))?;
            baseline
        } else {
            return write!(f, "{NO_OTHERS} ({})", counted(updated.messages, "message"));
        };

        write!(f, " ({} and {} messages", grouped(updated.messages), grouped(compared.messages))?;
        if let Some(before) = percent(baseline)
            && let Some(reference) = percent(compared)
            && (before - reference).abs() >= NOTABLE_BASELINE_POINTS
        {
            write!(f, "; the updated nodes had {} before", share(baseline))?;
        }
        f.write_str(")")
    }

    /// The line that quotes [`Self::reply`].
    pub fn example(&self) -> Option<String> {
        self.reply.as_ref().map(|reply| format!("for example \"{reply}\""))
    }
}

impl GateFigures {
    /// The figures for a cell of a table, such as `2.1 % of 22,310` or `1,204 in 60 s`.
    pub fn summary_of(&self, metric: GateMetric) -> String {
        if self.nodes == 0 {
            return "no data".to_owned();
        }
        match metric {
            GateMetric::Received | GateMetric::Delivered => {
                format!("{} in {} s", grouped(self.events), self.seconds)
            }
            _ if self.messages == 0 => share(self),
            _ => format!("{} of {}", share(self), grouped(self.messages)),
        }
    }
}

const NO_OTHERS: &str = "no other nodes to compare with";
/// A baseline that differs from the other nodes by this many percentage points is shown. Otherwise the verdict could
/// seem to contradict the two shares.
const NOTABLE_BASELINE_POINTS: f64 = 5.0;

/// Without messages there is no share, and `0.0 %` would look like a good result.
fn share(figures: &GateFigures) -> String {
    percent(figures).map_or_else(|| "no mail".to_owned(), |percent| format!("{percent:.1} %"))
}

fn percent(figures: &GateFigures) -> Option<f64> {
    (figures.messages > 0).then(|| 100.0 * figures.events as f64 / figures.messages as f64)
}

pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", grouped(count), if count == 1 { "" } else { "s" })
}

/// A number with commas between the thousands.
fn grouped(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::GateVerdict;

    /// The nodes, events and messages of the updated nodes, of the others, and of the baseline.
    fn result(metric: GateMetric, groups: [(usize, u64, u64); 3]) -> GateResult {
        let [updated, others, baseline] = groups.map(|(nodes, events, messages)| GateFigures {
            nodes,
            events,
            messages,
            seconds: if nodes == 0 { 0 } else { 40 },
        });
        let verdict = GateVerdict::Failed;
        GateResult { metric, verdict, updated, others, baseline, is_estimate: false, reply: None }
    }

    #[test]
    fn gate_result_is_shown_in_plain_figures() {
        use GateMetric::{Deferred, Delivered, Failed, Received, Rejected};
        const NONE: (usize, u64, u64) = (0, 0, 0);
        let deferred = result(Deferred, [(2, 258, 1204), (38, 469, 22_310), (2, 20, 1000)]);
        let cases = [
            (
                deferred.clone(),
                "deferred: 21.4 % on 2 updated nodes, 2.1 % on 38 others (1,204 and 22,310 messages)",
            ),
            (
                GateResult { is_estimate: true, others: GateFigures::default(), ..deferred },
                "deferred (estimated): 21.4 % on 2 updated nodes, 2.0 % before the change, no other nodes to \
                 compare with (1,204 and 1,000 messages)",
            ),
            (
                result(Rejected, [(1, 0, 0), (1, 0, 1_002_003), NONE]),
                "rejected: no mail on 1 updated node, 0.0 % on 1 other (0 and 1,002,003 messages)",
            ),
            (
                result(Failed, [(1, 1, 1), NONE, NONE]),
                "failed: 100.0 % on 1 updated node, no other nodes to compare with (1 message)",
            ),
            (
                result(Deferred, [(1, 20, 100), (4, 100, 400), (1, 2, 100)]),
                "deferred: 20.0 % on 1 updated node, 25.0 % on 4 others (100 and 400 messages; the updated nodes \
                 had 2.0 % before)",
            ),
            (result(Failed, [NONE, (4, 1, 9), NONE]), "failed: no counters from the updated nodes"),
            (
                result(Received, [(1, 0, 0), (4, 320, 320), (1, 78, 78)]),
                "received: 0 messages in 40 s on 1 updated node, 320 on 4 others (78 in 40 s before the change)",
            ),
            (
                result(Delivered, [(1, 1, 1), NONE, NONE]),
                "delivered: 1 message in 40 s on 1 updated node, no other nodes to compare with",
            ),
        ];
        cases.iter().for_each(|(result, text)| assert_eq!(result.to_string(), *text));
    }
}
