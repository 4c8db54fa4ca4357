//! What has happened during a rollout, and the time until what comes next.

use ecconfigd_api::{AuditAction, AuditQuery, MAX_AUDIT_PAGE, RolloutAction};
use ecconfigd_base::time::{duration, unix_now};
use ecconfigd_control::AuditLog;
use ecconfigd_control::rollouts::describe_action;
use ecconfigd_policy::access::Action;

use super::badges::outcome_label;
use super::shown::ShownRollout;
use crate::html::{Card, Phrase, Timeline, Tone};
use crate::pages::phrases::ago;
use crate::visit::Visit;

/// Maximum number of administrators' commands in a timeline.
const MAX_COMMANDS: usize = 20;

struct Event {
    /// In Unix seconds.
    time: u64,
    tone: Tone,
    text: String,
}

/// `None` until the rollout has started.
pub(super) fn card(visit: &Visit, shown: &ShownRollout) -> Option<Card> {
    let status = &shown.status;
    let started = status.started?;

    let mut events = Vec::new();
    for (index, &time) in shown.wave_starts.iter().enumerate() {
        let name = status.plan.get(index).map(|wave| format!(" ({})", wave.name));
        let text = format!("Wave {}{} started", index + 1, name.unwrap_or_default());
        events.push(Event { time, tone: Tone::Active, text });
    }
    events.extend(commands(visit, shown, started));
    events.sort_by_key(|event| event.time);
    if let Some(record) = &shown.record {
        let (tone, word) = outcome_label(record.outcome);
        events.push(Event { time: record.ended, tone, text: word.to_owned() });
    }
    if let Some(time) = status.expected_end {
        events.push(Event { time, tone: Tone::Pending, text: "Expected to finish".to_owned() });
    }

    let mut rows = vec![(Tone::Active, ago(started.cast_signed()), "Rollout started".into())];
    for Event { time, tone, text } in events {
        let offset = format!("+{}", precise(time.saturating_sub(started)));
        rows.push((tone, moment(&offset, time), text.into()));
    }
    Some(Card::new("Timeline").with(Timeline { events: rows }))
}

/// The pauses and resumptions. Only the audit log has them, so only those who may read it see them.
fn commands(visit: &Visit, shown: &ShownRollout, started: u64) -> Vec<Event> {
    if !visit.visitor.caller.may(&visit.app, Action::ReadAudit) {
        return Vec::new();
    }
    let query = AuditQuery {
        since: Some(started.cast_signed()),
        until: shown.record.as_ref().map(|record| record.ended.cast_signed()),
        subcluster: Some(shown.status.subcluster.clone()),
        action: Some(AuditAction::Rollout),
        count: MAX_AUDIT_PAGE,
        ..AuditQuery::default()
    };
    let pause = describe_action(RolloutAction::Pause, &shown.status.subcluster);
    let resume = describe_action(RolloutAction::Resume, &shown.status.subcluster);
    let records = AuditLog::of(&visit.app.log).query_applied(&query).records.into_iter().rev();
    let events = records.filter_map(|record| {
        let (tone, word) = if record.what == pause {
            (Tone::Warning, "Paused")
        } else if record.what == resume {
            (Tone::Active, "Resumed")
        } else {
            return None;
        };
        let text = format!("{word} by {}", record.who);
        Some(Event { time: record.when.cast_unsigned(), tone, text })
    });
    let mut events = Vec::from_iter(events.take(MAX_COMMANDS));
    events.reverse();
    events
}

/// A future time, such as `in 3 min 10 s`.
pub(super) fn soon(time: u64) -> Phrase {
    moment(&format!("in {}", remaining(time)), time)
}

/// A future time, such as `3 min 10 s left`.
pub(super) fn time_left(time: u64) -> Phrase {
    moment(&format!("{} left", remaining(time)), time)
}

fn remaining(time: u64) -> String {
    precise(time.saturating_sub(unix_now().cast_unsigned()))
}

fn moment(text: &str, time: u64) -> Phrase {
    Phrase::relative_time(text, time.cast_signed())
}

/// A duration that has its seconds as long as somebody may be watching them.
fn precise(seconds: u64) -> String {
    match seconds {
        120..600 if !seconds.is_multiple_of(60) => {
            format!("{} {}", duration(seconds), duration(seconds % 60))
        }
        _ => duration(seconds),
    }
}
