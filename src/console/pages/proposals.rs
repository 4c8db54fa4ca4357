//! The proposals and scheduled changes of all subclusters.

use ecconfigd_api::{ProposalStatus, ScheduleStatus};
use ecconfigd_base::time::{unix_now, utc};
use ecconfigd_control::{Error, approval, scheduled};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::masking::mask;
use ecconfigd_policy::access::Action;

use super::phrases::ago;
use super::proposal::{discard_url, url_of};
use crate::html::{ButtonStyle, Card, HtmlTable, Notice, Page, Phrase, Tone};
use crate::visit::Visit;

/// Proposals per page.
const PROPOSALS: usize = 100;
/// Maximum number of pending scheduled changes that are listed.
const MAX_PENDING: usize = 200;
/// Maximum number of cancelled changes that are listed.
const MAX_CANCELLED: usize = 10;

pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    let (app, caller) = (&visit.app, &visit.visitor.caller);
    let mut page = Page::new("Proposals");
    page.subtitle = "Changes that are waiting for approval or for their scheduled time.".into();
    let (mut open, mut changes) = (Vec::new(), Vec::new());
    for name in app.store.names().iter().map(|name| name.as_str()) {
        if !caller.may(app, Action::ReadFiles(name)) {
            continue;
        }
        match approval::list(app, name).and_then(|it| Ok((it, scheduled::list(app, name)?))) {
            Ok((proposals, scheduled)) => {
                // A joint proposal is also listed by `global`.
                let is_own = |it: &ProposalStatus| name != GLOBAL || it.subcluster == GLOBAL;
                open.extend(proposals.into_iter().filter(is_own));
                changes.extend(scheduled.into_iter().filter(is_own));
            }
            Err(error) => {
                let text = format!("Cannot list the proposals of {name}: {}", error.public());
                page.add(Notice::new(Tone::Bad, text));
            }
        }
    }
    open.retain(|status| status.approved_by.len() < status.required || status.schedule.is_none());
    let (shown, links) = visit.paged(open.len(), PROPOSALS);
    let row = |status: &ProposalStatus| {
        let review = url_of(&status.subcluster, &status.name);
        [
            summary(status),
            status.proposed_by.join(", ").into(),
            badge(status),
            approvals(status).into(),
            Phrase::button(ButtonStyle::Plain, "Review", review),
        ]
    };
    let head = ["Change", "Author", "Status", "Approvals", "Action"];
    let next = Phrase::from("To propose a change, run ") + Phrase::typed("eccfg commit --propose");
    let table = HtmlTable::new(head, open[shown].iter().map(row))
        .or_empty("No proposals await approval", next);
    page.add(Card::new("Awaiting approval").with(table).with(links));
    add_scheduled(visit, &mut page, &changes);
    Ok(page)
}

fn add_scheduled(visit: &Visit, page: &mut Page, changes: &[ProposalStatus]) {
    let mut all = Vec::from_iter(changes.iter().filter_map(|it| Some((it, it.schedule.as_ref()?))));
    all.sort_by_key(|(_, it)| (it.cancelled.as_ref().map(|end| -end.time), it.at));
    let (pending, cancelled) = all.split_at(all.partition_point(|(_, it)| it.cancelled.is_none()));
    let row = |&(status, schedule): &(&ProposalStatus, &ScheduleStatus)| {
        let cancel = may_discard(visit, status)
            .then(|| Phrase::button(ButtonStyle::Risky, "Cancel", discard_url(status)));
        let by = status.proposed_by.join(", ").into();
        [summary(status), by, badge(status), due(schedule.at), cancel.unwrap_or_default()]
    };
    let head = ["Change", "Author", "Status", "Due", "Action"];
    let next = Phrase::from("To schedule one, run ") + Phrase::typed("eccfg commit --at 02:00");
    let table = HtmlTable::new(head, pending.iter().take(MAX_PENDING).map(row));
    page.section("Scheduled", table.or_empty("No changes are scheduled", next));
    if let rest @ 1.. = pending.len().saturating_sub(MAX_PENDING) {
        let text = format!("Later changes that are not listed: {rest}. To list all, run ");
        page.add(Notice::new(Tone::Neutral, Phrase::from(text) + Phrase::typed("eccfg scheduled")));
    }
    let rows = cancelled.iter().take(MAX_CANCELLED).filter_map(|(status, schedule)| {
        let (end, by) = (schedule.cancelled.as_ref()?, status.proposed_by.join(", "));
        Some([summary(status), by.into(), (&*mask(&end.reason)).into(), ago(end.time)])
    });
    if !cancelled.is_empty() {
        let table = HtmlTable::new(["Change", "Author", "Reason", "When"], rows);
        page.section("Recently cancelled", table);
    }
}

fn summary(status: &ProposalStatus) -> Phrase {
    Phrase::link(subject(status), url_of(&status.subcluster, &status.name))
        + Phrase::marked("detail", &format!("{} · {}", status.target(), status.name))
}

/// The first line of the message, or the name if there is none.
pub(super) fn subject(status: &ProposalStatus) -> String {
    mask(&status.message).lines().next().unwrap_or(&status.name).to_owned()
}

pub(super) fn badge(status: &ProposalStatus) -> Phrase {
    match &status.schedule {
        _ if is_cancelled(status) => Phrase::badge(Tone::Neutral, "Cancelled"),
        _ if status.problem.is_some() => Phrase::badge(Tone::Bad, "Blocked"),
        Some(_) if status.approved_by.len() >= status.required => {
            Phrase::badge(Tone::Pending, "Scheduled")
        }
        _ => Phrase::badge(Tone::Warning, "Needs approval"),
    }
}

/// Such as `1 of 2`.
pub(super) fn approvals(status: &ProposalStatus) -> String {
    format!("{} of {}", status.approved_by.len(), status.required)
}

pub(super) fn is_cancelled(status: &ProposalStatus) -> bool {
    status.cancellation().is_some()
}

/// Whether the visitor may reject the proposal, or cancel the scheduled change.
pub(super) fn may_discard(visit: &Visit, status: &ProposalStatus) -> bool {
    let may = |action| visit.visitor.caller.may(&visit.app, action);
    !is_cancelled(status)
        && may(Action::ReviewProposal)
        && may(Action::Push(&status.subcluster))
        && (status.global_commit.is_none() || may(Action::Push(GLOBAL)))
}

/// Formats a Unix timestamp that is usually in the future.
pub(super) fn due(time: i64) -> Phrase {
    let text = match time.saturating_sub(unix_now()) {
        ..0 => return ago(time),
        0..60 => "in less than a minute".to_owned(),
        seconds @ 60..7200 => format!("in {} min", seconds / 60),
        seconds @ 7200..172_800 => format!("in {} h", seconds / 3600),
        seconds => format!("in {} days", seconds / 86_400),
    };
    Phrase::time(&text, &utc(time))
}
